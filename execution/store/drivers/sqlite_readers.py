"""The aiosqlite connections that read a SQLite journal.

A switch to aiosqlite's thread costs more than a query does. So a whole function runs there, with its BEGIN and its
ROLLBACK, just as it runs on a reader's thread on PostgreSQL.
"""

import sqlite3
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from typing import Any

import aiosqlite
from sqlalchemy import URL, Connection, Engine
from sqlalchemy.exc import DBAPIError, SQLAlchemyError

from execution.store.drivers.engine import snapshot_engine


class SqliteReaders:
    """Runs each function in its own snapshot. Connections are opened on demand, and the caller limits their number."""

    def __init__(self, url: URL) -> None:
        self.engine = snapshot_engine(url)
        self._idle: list[_Reader] = []

    async def read[T](self, work: Callable[[Connection], T]) -> T:
        """Return the function's result."""
        reader = self._idle.pop() if self._idle else await _Reader(self.engine).open()
        is_usable = True
        try:
            return await reader.read(work)
        except DBAPIError:
            is_usable = False
            raise
        finally:
            if is_usable:
                self._idle.append(reader)
            else:
                await reader.discard()

    async def close(self) -> None:
        """Close the connections. No read may be running."""
        while self._idle:
            await self._idle.pop().discard()
        self.engine.dispose()


class _Reader(aiosqlite.Connection):
    """An aiosqlite connection that is also a connection of SQLAlchemy's engine.

    aiosqlite has no public way to run a function on its thread, so `pyproject.toml` bounds its version.
    """

    _journal: Connection

    def __init__(self, engine: Engine) -> None:
        super().__init__(self._open_on_thread, iter_chunk_size=64)
        self._thread.daemon = True  # as in SQLAlchemy's dialect, so that an open store cannot keep a process alive
        self._engine = engine

    async def open(self) -> _Reader:
        await self
        return self

    async def read[T](self, work: Callable[[Connection], T]) -> T:
        return await self._on_thread(lambda: self._in_snapshot(work))

    async def discard(self) -> None:
        with suppress(SQLAlchemyError):
            await self._on_thread(self._journal.invalidate)
        await self.close()

    async def _on_thread[T](self, function: Callable[[], T]) -> T:
        result: T = await self._execute(copy_context().run, function)  # type: ignore[no-untyped-call]  # it is untyped
        return result

    def _open_on_thread(self) -> sqlite3.Connection:
        self._journal = self._engine.connect()
        driver: Any = self._journal.connection.dbapi_connection
        assert isinstance(driver, sqlite3.Connection)
        return driver

    def _in_snapshot[T](self, work: Callable[[Connection], T]) -> T:
        try:
            self._journal.begin()
            return work(self._journal)
        except StopIteration as error:  # a future cannot hold it, so the caller would wait forever
            raise RuntimeError("a read raised StopIteration") from error
        finally:
            self._journal.rollback()
