"""Erased content is absent from all journal files and archives, including restored ones."""

import hashlib
import json
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from execution.admin.erasure import erase
from execution.admin.retention import archive_finished_commands
from execution.store.commands import artifacts
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.maintenance import archives
from execution.store.migrate import upgrade
from execution.store.opening import REVISIONS, open_store
from execution.store.writer import Store
from tests.support.desk import Desk
from tests.support.engine.backups import put_back, saved
from tests.system.integration.world import MovableClock, World, proposal

CANARY = "canary-content-7d02-that-somebody-wants-forgotten"


async def ended(world: World) -> tuple[str, list[str]]:
    """A publication that may be archived, and the references of its text."""
    command_id = await world.published(proposal(content=f"# Tea\n\n{CANARY}"))
    await world.published(proposal(version=2, content="# Tea"))
    plan = json.loads((await world.saga(command_id)).root.params)["plan"]
    return command_id, [f"artifact://sha256/{plan[name]}" for name in ("source_sha256", "content_sha256")]


def anywhere(home: Path) -> list[str]:
    """Files of the journal and archives in which the canary's bytes stand."""
    return [path.name for path in (*home.glob("remit.db*"), *home.glob("archives/*")) if CANARY in text_of(path)]


def text_of(path: Path) -> str:
    return path.read_bytes().decode("latin-1")


async def archived(office: Desk) -> None:
    assert (await office.asks("archive", "--older-than", "0s")).document["commands"] == 1


async def erased(office: Desk, refs: list[str]) -> None:
    for ref in refs:
        assert (await office.asks("artifact", "erase", ref, "--yes", "--reason", "asked for")).code == 0


@pytest.mark.behaviour("content.erased-in-archives")
async def test_erasing_restored_content_also_erases_the_archived_copy(world: World, office: Desk) -> None:
    command_id, refs = await ended(world)
    await archived(office)
    assert (await office.asks("archive", "restore", command_id)).document["restored"]
    await erased(office, refs)
    assert anywhere(office.home) == []


@pytest.mark.behaviour("content.erased-in-archives")
async def test_erasure_covers_archives_unknown_to_a_restored_journal(world: World, office: Desk) -> None:
    _, refs = await ended(world)
    await world.store.close()
    saved(office.home)
    await archived(office)
    put_back(office.home)
    await erased(office, refs)
    assert anywhere(office.home) == []


@pytest.mark.behaviour("content.erased-in-archives")
async def test_content_is_erased_again_after_journal_and_archives_are_restored(world: World, office: Desk) -> None:
    _, refs = await ended(world)
    await world.store.close()
    await archived(office)
    saved(office.home)
    await erased(office, refs)
    put_back(office.home)
    assert anywhere(office.home) != []
    assert (await office.asks("ls")).code == 0
    assert anywhere(office.home) == []
    assert (await office.asks("artifact", "get", refs[0])).error == "artifact_erased"


@pytest.mark.behaviour("content.erased-in-archives")
async def test_erasure_reports_a_damaged_archive_and_processes_the_others(world: World, office: Desk) -> None:
    _, refs = await ended(world)
    await archived(office)
    damaged = office.home / "archives" / "0000-damaged.db"
    damaged.write_bytes(b"no database " * 1_000)
    for _ in range(2):
        said = (await office.asks("artifact", "erase", refs[0], "--yes")).document
        assert said["absent_archives"] == [str(damaged)]
    damaged.unlink()
    await erased(office, refs[1:])
    assert anywhere(office.home) == []


class Interrupted:
    """An archive right before which something happens."""

    def __init__(self, archive: Store, before: Callable[[], Awaitable[Any]]) -> None:
        self._archive, self._before = archive, [before]

    async def transact(self, work: Callable[[Any], Any]) -> Any:
        while self._before:
            await self._before.pop()()
        return await self._archive.transact(work)


@pytest.mark.behaviour("content.erased-in-archives")
async def test_content_erased_during_archiving_is_not_kept_in_the_archive(world: World) -> None:
    text = f"# Tea\n\n{CANARY}"
    await ended(world)
    sha256, clock = hashlib.sha256(text.encode()).hexdigest(), MovableClock()
    kept = open_store(world.path / "kept.db", readers=False)
    erasing = partial(erase, world.store, clock, sha256, operator="operator:olivia", reason="asked for")
    archive: Any = Interrupted(kept, erasing)
    await archive_finished_commands(world.store, archive, file="kept.db", before_ms=clock.now_ms())
    held = await kept.read(partial(artifacts.get, sha256=sha256))
    assert held is not None
    assert held.content is None
    assert await kept.read(partial(archives.artifacts_by_saga, after=""))
    await kept.close()


@pytest.mark.parametrize("version", ["0013", REVISIONS[-2]])
async def test_an_archive_with_an_earlier_schema_accepts_commands_and_erasures(world, office, version):
    """If this fails after a migration has changed a table, `_OLDER_ARCHIVES` must end before that migration."""
    command_id, refs = await ended(world)
    assert (await office.asks("archive", "--older-than", "1d")).document["commands"] == 0
    (file,) = office.home.glob("archives/*.db")
    for part in file.parent.iterdir():
        part.unlink()
    engine = writer_engine(database_url(file))
    with engine.begin() as conn:
        upgrade(conn, version)
    engine.dispose()
    await archived(office)
    assert (await office.asks("archive", "restore", command_id)).document["restored"]
    assert file.name in anywhere(office.home)
    await erased(office, refs)
    assert anywhere(office.home) == []
