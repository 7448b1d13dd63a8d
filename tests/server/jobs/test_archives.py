"""Archived commands can still be queried, proven, read and restored."""

import asyncio
import hashlib
import shutil
import sqlite3
import subprocess
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from sqlalchemy import Connection

from execution.admin.retention import PAGE, archive_finished_commands
from execution.core.command import SagaState
from execution.core.transitions import Trigger
from execution.core.unit_of_work import CommitUnit
from execution.store import schema
from execution.store.access import refusals
from execution.store.access.refusals import RefusedProposal
from execution.store.commands import artifacts
from execution.store.commands.units import apply_unit
from execution.store.fleet import periodic_jobs
from execution.store.maintenance import archives, counters
from execution.store.opening import open_store
from server.app import Installation
from server.app import open_installation as opened_home
from server.configuration.loader import child_environment, load_config, own_command
from server.jobs.journal.archive import archive_periodically
from tests.execution.store.building import draft_of, opened
from tests.support.desk import Desk
from tests.system.integration.world import World, eventually, proposal

COMMANDS = 120
KILLED_AFTER = 5
DAY_MS = 86_400_000
CHECKPOINTS = '[checkpoints]\nfile = "elsewhere/journal.notes"\npublic_file = "elsewhere/journal.pub"\n[site.blog]\n'


async def filled(database: Path, commands: int = COMMANDS) -> None:
    """One command that is open since long, and many that were given up after it."""

    def write(conn: Connection) -> None:
        for number in range(commands + 1):
            unit, saga = opened(f"cmd_{number:04}", workflow_id=f"wf_{number}", object_id=f"article-{number}")
            apply_unit(conn, unit)
            if number:
                apply_unit(conn, given_up(saga))

    store = open_store(database)
    await store.transact(write)
    await store.close()


def given_up(saga: SagaState) -> CommitUnit:
    draft = draft_of(saga)
    for row in (*saga.members, saga.root):
        draft.move(row.command_id, Trigger.GIVEN_UP)
    draft.set(saga.root.command_id, next_check_at_ms=None)
    return draft.unit()


def positions(database: Path) -> list[int]:
    """Of the events that a journal holds."""
    with closing(sqlite3.connect(database)) as conn:
        return [position for (position,) in conn.execute("SELECT position FROM events ORDER BY position")]


def left(database: Path) -> int:
    """How many commands have left by now."""
    with closing(sqlite3.connect(database)) as conn:
        held = conn.execute("SELECT count(*) FROM archived JOIN commands USING (command_id) WHERE parent_id IS NULL")
        return int(held.fetchone()[0])


@pytest.mark.behaviour("journal.archived-whole")
def test_killed_archive_run_loses_nothing_and_the_next_run_completes_it(desk: Desk) -> None:
    database = desk.home / "remit.db"
    asyncio.run(filled(database))
    everything, size = positions(database), database.stat().st_size
    assert desk.remit("checkpoint").document["size"] == len(everything)
    words = [*own_command(), "archive", "--older-than", "1d", "--home", str(desk.home)]
    process = subprocess.Popen(words, env=child_environment())
    while left(database) < KILLED_AFTER:
        assert process.poll() is None
    process.kill()
    process.wait()
    assert KILLED_AFTER <= left(database) < COMMANDS - 1

    (archive,) = (desk.home / "archives").glob("*.db")
    assert sorted({*positions(database), *positions(archive)}) == everything
    half = desk.remit("verify")
    assert (half.code, half.document["ok"]) == (0, True), half.stdout
    done = desk.remit("archive", "--older-than", "1d", "--shrink")
    assert (done.code, left(database)) == (0, COMMANDS - 1), done.stdout  # the newest event stays, and its command
    assert sorted([*positions(database), *positions(archive)]) == everything
    assert {event["command_id"][:8] for event in desk.remit("journal", "cmd_0000").document["events"]} == {"cmd_0000"}
    whole = desk.remit("verify").document
    assert (whole["ok"], whole["archives"][0]["ok"], whole["checkpoints"]["findings"]) == (True, True, [])
    assert done.document["freed_bytes"] > 0
    assert database.stat().st_size < size


@pytest.mark.behaviour("incident.87")
@pytest.mark.behaviour("journal.archived")
async def test_archived_publication_can_be_queried_proven_read_and_restored(world: World, office: Desk) -> None:
    office.rewrite("[site.blog]\n", CHECKPOINTS)
    picture = await world.stored(b"\x89PNG\r\n\x1a\n" + b"picture" * 50)
    open_id = await world.until_approval(proposal(article="open-for-a-year", title="Tea"))
    offered = proposal(content="# First", featured_image=picture)
    first = await world.published(offered)
    live = await world.published(proposal(version=2, content="# Second", featured_image=picture))
    assert (await office.asks("checkpoint")).code == 0
    before = (await office.asks("journal", first)).document["events"]
    told = (await office.asks("status", first)).document
    looked_at = partial(archives.archivable_roots, before_ms=world.clock.now_ms(), after="", limit=9)
    assert await world.store.read(looked_at) == (first,)  # and not what is live
    assert (await office.asks("archive", "--older-than", "0s")).document["commands"] == 1

    text = f"artifact://sha256/{hashlib.sha256(offered.content or b'').hexdigest()}"
    assert (await here(world, text), await here(world, picture)) == (False, True)
    after = (await office.asks("status", first)).document
    file = after.pop("archive")
    assert after == told
    assert [(await office.asks("status", one)).document.get("archive") for one in (live, open_id)] == [None, None]
    assert (await office.asks("journal", first)).document["events"] == before
    for again in (offered, replace(offered, content=None, payload_ref=text)):
        answer = await world.propose(again)
        assert (answer.command_id, answer.deduplicated) == (first, True)
    verified = await office.asks("verify")
    assert (verified.code, verified.document["archives"][0]["ok"]) == (0, True), verified.stdout
    proof = office.home / "proof.json"
    assert (await office.asks("checkpoint", "prove", first, "--out", str(proof))).document["events"] >= len(before)
    assert office.checks(proof, office.home / "elsewhere/journal.pub").code == 0

    await without(office, first, office.home / "archives" / file)
    await erased(office, text, office.home / "archives" / file, offered.content or b"")
    assert (await office.asks("archive", "restore", first)).document["restored"]
    assert "archive" not in (await office.asks("status", first)).document
    assert (await office.asks("artifact", "get", text)).error == "artifact_erased"
    assert (await office.asks("verify")).code == 0


async def test_old_refusals_are_pruned_and_new_ones_are_still_counted(
    tmp_path: Path,
) -> None:
    store, kept = (open_store(tmp_path / name) for name in ("remit.db", "archive.db"))
    refused = RefusedProposal(tenant="acme", who="agent:writer", intent="publish", target="", code="no_token", at_ms=0)

    def refuse(conn: Connection) -> None:
        for number in range(PAGE + 2):
            refusals.record(conn, replace(refused, at_ms=number))

    try:
        await store.transact(refuse)
        counted = await store.read(counters.current_position)
        await archive_finished_commands(store, kept, file="archive.db", before_ms=DAY_MS)
        assert len(await store.read(lambda conn: conn.execute(schema.REFUSALS.select()).all())) == 1
        await store.transact(partial(refusals.record, refused=refused))
        assert (await store.read(partial(counters.counts_since, position=counted))).refusals == {"no_token": 1}
    finally:
        await store.close()
        await kept.close()


async def here(world: World, ref: str) -> bool:
    """Whether the journal itself holds that content."""
    found = await world.store.read(lambda conn: artifacts.get(conn, ref.rpartition("/")[2]))
    return found is not None and found.content is not None


async def without(office: Desk, command_id: str, archive: Path) -> None:
    """While the archive is somewhere else that is said, and nothing is guessed."""
    away = shutil.move(archive, office.home / "elsewhere")
    assert (await office.asks("journal", command_id)).document["absent_archive"] == archive.name
    assert (await office.asks("verify")).document["archives"][0]["ok"] is None
    assert (await office.asks("archive", "restore", command_id)).error == "store_unusable"
    shutil.move(away, archive)


@pytest.mark.behaviour("journal.archived")
async def test_damaged_archive_is_reported_while_status_and_verify_still_work(world: World, office: Desk) -> None:
    first = await world.published(proposal(content="# First"))
    await world.published(proposal(version=2, content="# Second"))
    assert (await office.asks("archive", "--older-than", "0s")).document["commands"] == 1
    name = (await office.asks("status", first)).document["archive"]
    (office.home / "archives" / name).write_bytes(b"no database " * 1_000)
    verified = await office.asks("verify")
    assert (verified.code, verified.document["findings"], verified.document["archives"][0]["ok"]) == (1, [], False)
    assert (await office.asks("journal", first)).document["absent_archive"] == name
    for words in (("archive", "restore", first), ("archive", "--older-than", "0s")):
        assert (await office.asks(*words)).error == "store_unusable"
    assert (await office.asks("status", first)).document["state"] == "SUCCESS"


async def erased(office: Desk, ref: str, archive: Path, content: bytes) -> None:
    """Erasing reaches what an archive took along, and once more what was somewhere else meanwhile."""
    file = office.home / "back.md"
    assert (await office.asks("artifact", "get", ref, "--out", str(file))).code == 0
    assert holds(file, content)
    assert holds(archive, content)
    away = shutil.move(archive, office.home / "elsewhere")
    assert (await office.asks("artifact", "erase", ref, "--yes")).document["absent_archives"] == [str(archive)]
    shutil.move(away, archive)
    assert holds(archive, content)
    assert (await office.asks("artifact", "erase", ref, "--yes")).document["absent_archives"] == []
    assert not holds(archive, content)
    assert (await office.asks("artifact", "erase", ref, "--yes")).error == "artifact_erased"


def holds(file: Path, content: bytes) -> bool:
    return content in file.read_bytes()


async def test_worker_archives_old_commands_automatically(desk: Desk) -> None:
    await filled(desk.home / "remit.db", 3)
    async with opened_home(load_config(desk.home)) as at:
        task = asyncio.create_task(archive_periodically(at, 1))
        await eventually(lambda: ended(at), "an archiving")
        task.cancel()
        (file,) = (await at.store.read(archives.event_counts_by_file)).items()
    assert (left(desk.home / "remit.db"), file[1]) == (2, 14)


async def ended(at: Installation) -> bool:
    found = await at.store.read(lambda conn: periodic_jobs.last_run(conn, periodic_jobs.RETENTION))
    return found is not None and found.ended_ms is not None
