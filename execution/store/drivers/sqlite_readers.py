"""The aiosqlite connections that read a SQLite journal.

Every switch to aiosqlite's thread costs more than a query does. So a connection stays checked out, and waits for its
next read inside a deferred transaction, which has no snapshot and holds no lock until its first query.
"""

from __future__ import annotations

import asyncio
import sqlite3
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar

from sqlalchemy import URL, Connection
from sqlalchemy.exc import SQLAlchemyError
from sqlalchemy.ext.asyncio import AsyncConnection

from execution.store.drivers.engine import READERS_MAX, reader_engine

T = TypeVar("T")


class SqliteReaders:
    """Runs each function in its own snapshot, on one of `READERS_MAX` connections that are opened on demand."""

    def __init__(self, url: URL) -> None:
        self._engine = reader_engine(url)
        self.engine = self._engine.sync_engine
        self._idle = asyncio.LifoQueue[AsyncConnection | None]()
        self._resetting: set[asyncio.Task[None]] = set()
        for _ in range(READERS_MAX):
            self._idle.put_nowait(None)

    async def read(self, work: Callable[[Connection], T]) -> T:
        """Return the function's result. Its snapshot is released while the caller continues."""
        conn = await self._idle.get()
        try:
            if conn is None:
                conn = await self._engine.connect()
                await conn.begin()
            return await conn.run_sync(work)
        finally:
            task = asyncio.create_task(self._reset(conn), name="end a journal read")
            self._resetting.add(task)
            task.add_done_callback(self._resetting.discard)

    async def close(self) -> None:
        """Close the connections. No read may be running."""
        if self._resetting:
            await asyncio.wait(self._resetting)
        while not self._idle.empty():
            await _discard(self._idle.get_nowait())
        await self._engine.dispose()

    async def _reset(self, conn: AsyncConnection | None) -> None:
        reusable = None
        try:
            if conn is not None and await _begin_next_transaction(conn):
                reusable = conn
            else:
                await _discard(conn)
        except asyncio.CancelledError:  # the event loop is ending without `close`
            await _discard(conn)
            raise
        finally:
            self._idle.put_nowait(reusable)


async def _begin_next_transaction(conn: AsyncConnection) -> bool:
    """Return whether the connection can be used again."""
    if conn.invalidated or not conn.in_transaction():
        return False
    try:
        driver: Any = (await conn.get_raw_connection()).driver_connection
        await driver.executescript("BEGIN")  # a script first ends the open transaction
    except (sqlite3.Error, SQLAlchemyError, ValueError):  # aiosqlite raises ValueError once it is closed
        return False
    return True


async def _discard(conn: AsyncConnection | None) -> None:
    if conn is not None:
        with suppress(SQLAlchemyError):
            await conn.invalidate()
            await conn.close()
