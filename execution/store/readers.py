"""Runs read-only functions on a few threads, each function in one snapshot.

The whole function runs on the thread. An asynchronous driver would switch threads several times for every query.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final, TypeVar

from sqlalchemy import URL, Connection
from sqlalchemy.exc import DBAPIError

from execution.store.driver_errors import damaged, failure
from execution.store.engine import READERS_MAX, snapshot_engine
from execution.store.errors import StoreClosed, StoreUnavailable

T = TypeVar("T")
QUEUED_MAX_S: Final = 30.0


class Readers:
    """Reader threads and their connections, both created on demand."""

    def __init__(self, url: URL) -> None:
        self.engine = snapshot_engine(url)
        self._threads = ThreadPoolExecutor(READERS_MAX, "remit-reader")
        self._idle: list[Connection] = []
        self._closed = False

    async def read(self, work: Callable[[Connection], T]) -> T:
        """Return the function's result. Once started, it runs to completion even if the caller is cancelled."""
        if self._closed:
            raise StoreClosed("the store is closed")
        loop = asyncio.get_running_loop()
        start_by_s = loop.time() + QUEUED_MAX_S
        try:
            return await loop.run_in_executor(self._threads, self._run, work, lambda: loop.time() > start_by_s)
        except DBAPIError as error:
            raise failure(error) from error
        except UnicodeDecodeError as error:
            raise damaged("the database", "it contains invalid UTF-8") from error

    async def close(self) -> None:
        """Finish the submitted reads, then close the connections."""
        self._closed = True
        await asyncio.to_thread(self._threads.shutdown)
        while self._idle:
            self._idle.pop().close()
        self.engine.dispose()

    def _run(self, work: Callable[[Connection], T], is_overdue: Callable[[], bool]) -> T:
        if is_overdue():
            raise StoreUnavailable("all connections for reading the journal are busy")
        conn = self._begin()
        try:
            result = work(conn)
            conn.commit()  # a rollback would drop PostgreSQL's prepared statements
        except BaseException:
            _discard(conn)
            raise
        self._idle.append(conn)
        return result

    def _begin(self) -> Connection:
        """Begin a snapshot on an idle connection, or on a new one if there is none or the server has closed it."""
        try:
            return _begun(self._idle.pop())
        except (IndexError, DBAPIError):
            return _begun(self.engine.connect())


def _begun(conn: Connection) -> Connection:
    try:
        conn.begin()
    except BaseException:
        _discard(conn)
        raise
    return conn


def _discard(conn: Connection) -> None:
    conn.invalidate()
    conn.close()
