"""A checkpoint file may have any size. A worker compares all its notes with the journal, but verifies few of them."""

import sqlite3
from contextlib import closing
from dataclasses import replace
from unittest import mock

import pytest

from execution.integrity import checkpoint
from server.app import open_installation
from server.configuration.loader import load_config
from server.doctor.checkpoints import check_checkpoints
from server.jobs.journal.checkpoints import (
    CheckpointExporter,
    JournalMismatch,
    export_file,
    signing_key,
    write_checkpoint,
)

MANY = 6_000
"""More notes than Remit reads at once."""


@pytest.fixture
async def installation(office):
    office.rewrite("[site.blog]\n", '[checkpoints]\nfile = "journal.notes"\n[site.blog]\n')
    async with open_installation(load_config(office.home)) as at:
        yield at


def append(installation, note, times=1):
    with export_file(installation.config).open("a", encoding="utf-8") as file:
        file.write(f"{note}\n" * times)


def forged(note):
    return note.replace("\n", "\n1", 1)


def rewrite_last_event(world):
    with closing(sqlite3.connect(world.database)) as conn, conn:
        conn.execute("UPDATE events SET hash = prev_hash WHERE position = (SELECT max(position) FROM events)")


async def test_a_start_does_not_verify_every_note_but_verify_does(world, office, installation):
    command_id = await world.accepted()
    _, first = await write_checkpoint(installation)
    append(installation, forged(first))
    append(installation, first, MANY)
    await world.settle(command_id)
    before = export_file(installation.config).read_bytes()

    with mock.patch.object(checkpoint, "open_note", wraps=checkpoint.open_note) as verify_signature:
        assert await CheckpointExporter(installation).export_new() is not None
        await write_checkpoint(installation)
        assert verify_signature.call_count < 100
        await check_checkpoints(installation)
        assert verify_signature.call_count < MANY / 10
    assert export_file(installation.config).read_bytes().startswith(before)
    verified = (await office.asks("verify")).document["checkpoints"]
    assert (verified["count"], verified["unreadable"], verified["findings"]) == (MANY + 3, 1, [])


async def test_notes_beyond_256_mib_are_written_and_checked(world, office, installation):
    with export_file(installation.config).open("wb") as file:
        file.truncate(257 * 2**20)  # a hole, which counts as one unreadable note
    await world.accepted()
    assert await CheckpointExporter(installation).export_new() is not None
    rewrite_last_event(world)
    with pytest.raises(JournalMismatch):
        await CheckpointExporter(installation).export_new()
    verified = (await office.asks("verify")).document["checkpoints"]
    assert (verified["count"], verified["unreadable"], len(verified["findings"])) == (1, 1, 1)


@pytest.mark.parametrize("cover", ["older notes", "older restart", "forged restart", "forged notes"])
async def test_nothing_that_is_appended_hides_a_contradicted_note(world, office, installation, cover):
    _, restart = await write_checkpoint(installation, restart=True)
    _, older = await write_checkpoint(installation)
    await world.accepted()
    await write_checkpoint(installation)
    rewrite_last_event(world)
    covers = {
        "older notes": older,
        "older restart": restart,
        "forged restart": forged(restart),
        "forged notes": forged(older),
    }
    append(installation, covers[cover], 50)
    before = export_file(installation.config).read_bytes()

    with pytest.raises(JournalMismatch):
        await CheckpointExporter(installation).export_new()
    assert (await office.asks("checkpoint")).error == "journal_contradicts"
    assert export_file(installation.config).read_bytes() == before
    assert (await office.asks("verify")).document["checkpoints"]["findings"]

    made, _ = await write_checkpoint(installation, restart=True)
    assert made.size > 0
    assert await CheckpointExporter(installation).export_new() is None


async def test_a_note_that_is_far_out_of_order_is_compared_too(world, installation):
    command_id = await world.accepted()
    first, first_note = await write_checkpoint(installation)
    await world.settle(command_id)
    _, newest_note = await write_checkpoint(installation)
    append(installation, newest_note, MANY)
    append(installation, first_note)
    assert await CheckpointExporter(installation).export_new() is not None

    of_a_fork = replace(first, root=bytes(32))
    append(installation, of_a_fork.signed(signing_key(installation.config)))
    append(installation, newest_note)
    with pytest.raises(JournalMismatch):
        await CheckpointExporter(installation).export_new()


async def test_a_note_that_could_not_be_written_is_no_contradiction(world, installation):
    exporter = CheckpointExporter(installation)
    await exporter.export_new()
    await world.accepted()
    full_disk = OSError("No space left on device")
    with (
        mock.patch("server.jobs.journal.checkpoints._append_note", side_effect=full_disk),
        pytest.raises(OSError, match="space"),
    ):
        await exporter.export_new()
    assert await exporter.export_new() is not None
