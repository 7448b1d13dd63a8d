"""Requests have time limits and changes have size limits. A slow change gets the time that it needs."""

import asyncio
from contextlib import AsyncExitStack
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from _remit.progress import tracking
from adapters.database.connection.pool import PREVIEWS_MAX
from adapters.database.preview import time_limit
from execution.intents.model import Rejected
from tests.adapters.database.conftest import on_servers
from tests.adapters.database.writing import SHOP, Writer, numbers

SCHEMA = f"""
CREATE TABLE big (id integer PRIMARY KEY, domain text);
CREATE TABLE seed (i integer PRIMARY KEY);
{numbers(150)} INSERT INTO seed SELECT i FROM n;
INSERT INTO big SELECT a.i * 1000 + b.i, NULL FROM seed a, seed b;
"""
BACKFILL = ("UPDATE big SET domain = 'x' WHERE domain IS NULL", 22_500)


async def test_too_many_rows_are_given_up_early(any_db, monkeypatch):
    writer = Writer(any_db, SCHEMA)
    monkeypatch.setattr(time_limit, "COUNTED_ROWS_MAX", 22_000)
    error = await writer.refused(writer.propose(BACKFILL))
    assert error.code == "too_large_to_preview"
    assert all(part in error.message for part in ("too large", "22,500 rows", "22,000"))
    await writer.run("UPDATE big SET domain = 'y' WHERE id = 1001")
    assert any_db.sql("SELECT count(*) FROM big WHERE domain IS NOT NULL")[0][0] == 1


async def test_a_search_that_takes_too_long_is_stopped(any_db):
    writer = Writer(any_db, SCHEMA, write_timeout_s=0.5)
    endless = "SELECT max(a.id % b.id % c.i) FROM big a, big b, seed c"
    error = await writer.refused(writer.propose(f"DELETE FROM seed WHERE i = ({endless})"))
    assert (error.code, "indexed columns" in error.message) == ("too_large_to_preview", True)


async def test_a_large_preview_reports_its_rows(lite):
    with tracking() as activity:
        await Writer(lite, SCHEMA).propose(BACKFILL)
    assert activity.note == "Read 22,000 of 22,500 rows"


@pytest.mark.parametrize(
    ("preview_s", "settings", "transaction_s", "is_warned"),
    [(1, {}, 45, False), (60, {}, 600, False), (900, {}, 1645, True), (60, {"write_timeout_s": 20}, 20, True)],
)
async def test_a_write_and_its_undo_get_time_by_their_previews(
    lite, monkeypatch, preview_s, settings, transaction_s, is_warned
):
    seconds = count(step=preview_s)
    monkeypatch.setattr(time_limit, "get_running_loop", lambda: SimpleNamespace(time=lambda: next(seconds)))
    written = await Writer(lite, SHOP, **settings).run("DELETE FROM ticket")
    for each in (written, await written.propose_undo()):
        call = replace(each.call, timeout_s=max(each.preview.timeout_s, each.operation.timeout_s))
        assert time_limit.transaction_timeout_s(call) == transaction_s < call.timeout_s / 2
        assert ("may need more than" in each.preview.warning) == is_warned


@pytest.mark.parametrize(
    ("preview_s", "settings", "shown"),
    [(1, {}, None), (4, {}, "12 seconds"), (120, {}, "6 minutes"), (120, {"write_timeout_s": 20}, "20 seconds")],
)
async def test_the_page_gives_a_long_lock_time(lite, monkeypatch, steady_notes, preview_s, settings, shown):
    seconds = count(step=preview_s)
    monkeypatch.setattr(time_limit, "_BRIEF_LOCK_S", steady_notes)
    monkeypatch.setattr(time_limit, "get_running_loop", lambda: SimpleNamespace(time=lambda: next(seconds)))
    written = await Writer(lite, SHOP, **settings).run("DELETE FROM ticket")
    for each in (written, await written.propose_undo()):
        notes = [note for note in each.preview.changes.notes if "may lock" in note]
        assert [shown in note for note in notes] == ([True] if shown else [])


async def test_only_a_transaction_that_locks_rows_has_a_limit_in_total(lite, monkeypatch):
    loop = asyncio.get_running_loop()
    client = lite.connect()

    async def work_for_minutes(transaction):
        async with transaction as session:
            for _ in range(20):
                monkeypatch.setattr(loop, "time", lambda earlier=loop.time: earlier() + 10)
                result = await session.run("SELECT 1")
        return result.rows

    assert await work_for_minutes(client.writing()) == [(1,)]
    with pytest.raises(Rejected) as caught:
        await work_for_minutes(client.writing(is_total=True))
    assert caught.value.code == "timeout"


@on_servers
async def test_previews_leave_connections_for_reads(db):
    client = db.connect()
    async with AsyncExitStack() as previews:
        for _ in range(PREVIEWS_MAX):
            await previews.enter_async_context(client.preview_slot())
            await previews.enter_async_context(client.reading())
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0), client.preview_slot():
                pass
        async with client.reading() as session:
            assert (await session.run("SELECT 1")).rows == [("1",)]
