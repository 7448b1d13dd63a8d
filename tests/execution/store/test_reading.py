"""Snapshots beside the writer, and callers who stop waiting for them."""

import asyncio
import sqlite3
import threading
from contextlib import closing
from functools import partial
from pathlib import Path
from unittest.mock import patch

import aiosqlite
import pytest
from sqlalchemy import text

from execution.store import incarnation
from execution.store.batches import readers
from execution.store.errors import StoreError, StoreUnavailable
from execution.store.opening import open_store, read_without_migrating
from execution.store.sql import statements

TURNS: tuple[int, ...] = tuple(range(0, 60, 3))
"""Turns of the event loop after which nobody waits any longer: before, within and after each statement."""


async def test_cancelled_read_leaks_no_tasks(database: Path) -> None:
    store = open_store(database)
    mine = asyncio.all_tasks()
    for turns in TURNS:
        read = asyncio.create_task(store.read(incarnation.stored_identity))
        for _ in range(turns):
            await asyncio.sleep(0)
        while not read.done():  # as a task group does: again and again, until it has ended
            read.cancel()
            await asyncio.sleep(0)
    await store.close()
    assert asyncio.all_tasks() == mine


@pytest.mark.parametrize("way", ["read", "hot", "read_as_it_is"])
async def test_a_commit_between_two_queries_of_one_read_is_invisible(store, database, way):
    def around_a_commit(conn):
        before = statements.fetch(conn, "SELECT revision FROM authority")[0][0]
        with closing(sqlite3.connect(database)) as other, other:
            other.execute("UPDATE authority SET revision = revision + 1")
        return before, statements.fetch(conn, "SELECT revision FROM authority")[0][0]

    read = {"read": store.read, "hot": store.hot, "read_as_it_is": partial(read_without_migrating, database)}[way]
    assert await read(around_a_commit) == (0, 0)
    assert await read(around_a_commit) == (1, 1), "the next read takes a new snapshot"


async def test_idle_readers_hold_no_snapshot(store, database):
    await asyncio.gather(*(store.read(incarnation.stored_identity) for _ in range(2 * readers.READERS_MAX)))
    with closing(sqlite3.connect(database, timeout=60, isolation_level=None)) as other:
        other.execute("UPDATE authority SET revision = 7")
        assert other.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone() == (0, 0, 0)
    reads = (store.read(lambda conn: statements.fetch(conn, "SELECT revision FROM authority")) for _ in range(8))
    assert await asyncio.gather(*reads) == [[(7,)]] * 8


async def test_a_read_that_waited_too_long_for_a_connection_is_a_temporary_failure(database, monkeypatch):
    store = open_store(database)
    monkeypatch.setattr(readers, "QUEUED_MAX_S", -1.0)
    with pytest.raises(StoreUnavailable):
        await store.read(incarnation.stored_identity)
    await store.close()


async def test_readers_cannot_write_and_still_work_after_errors(database):
    store = open_store(database)
    for _ in range(5 * readers.READERS_MAX):
        with pytest.raises(StoreError):
            await store.read(lambda conn: statements.execute_one(conn, "UPDATE authority SET revision = 1"))
    assert await store.read(lambda conn: statements.fetch(conn, "SELECT revision FROM authority")) == [(0,)]
    await store.close()


async def test_a_whole_read_takes_one_switch_to_the_thread_of_aiosqlite(store):
    def five_queries(conn):
        for _ in range(5):
            statements.fetch(conn, "SELECT revision FROM authority")
        return threading.current_thread()

    await store.read(five_queries)
    execute = aiosqlite.Connection._execute
    with patch.object(aiosqlite.Connection, "_execute", autospec=True, side_effect=execute) as switches:
        thread = await store.read(five_queries)
    assert switches.call_count == 1
    assert thread is switches.call_args.args[0]._thread
    assert thread.daemon


async def test_a_partly_fetched_result_does_not_keep_its_snapshot(store, database):
    def first_of_many(conn):
        names = conn.execute(text("SELECT name FROM sqlite_master"))
        names.fetchone()
        return names

    unfinished = await store.read(first_of_many)
    with closing(sqlite3.connect(database)) as other, other:
        other.execute("UPDATE authority SET revision = 7")
    assert await store.read(lambda conn: statements.fetch(conn, "SELECT revision FROM authority")) == [(7,)]
    assert unfinished.fetchall()


async def test_a_read_that_raises_stop_iteration_fails_instead_of_hanging(store):
    with pytest.raises(RuntimeError, match="StopIteration"):
        await store.read(lambda conn: next(iter(())))
