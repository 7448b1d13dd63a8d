"""Runs read-only functions beside the writer, each function in one snapshot.

SQLite is read through aiosqlite. PostgreSQL is read on threads, whose connections keep their prepared statements.
"""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from sqlalchemy import URL, Connection, Engine
from sqlalchemy.exc import DBAPIError

from execution.store.batches.batch import BatchWriter
from execution.store.batches.jobs import StoreJob
from execution.store.drivers.engine import READERS_MAX, snapshot_engine
from execution.store.drivers.sqlite_readers import SqliteReaders
from execution.store.errors import StoreClosed, StoreUnavailable
from execution.store.sql.driver_errors import corruption_error, to_store_error

QUEUED_MAX_S: Final = 30.0


class ReaderPool:
    """A bounded set of read connections, created on demand. On PostgreSQL they can share the pool of `engine`."""

    def __init__(self, url: URL, engine: Engine | None = None) -> None:
        self._pool = SqliteReaders(url) if url.get_backend_name() == "sqlite" else _ThreadPool(url, engine)
        self.engine = self._pool.engine
        self._slots = asyncio.Semaphore(READERS_MAX)
        self._running: set[asyncio.Task[object]] = set()
        self._closed = False

    async def read[T](self, work: Callable[[Connection], T]) -> T:
        """Return the function's result. Once started, it runs to completion even if the caller is cancelled."""
        if self._closed:
            raise StoreClosed("the store is closed")
        result: asyncio.Future[T]
        task = asyncio.create_task(self._read(work, lambda: result.cancelled()), name="journal read")
        self._running.add(task)
        task.add_done_callback(self._on_read_finished)
        result = asyncio.shield(task)
        return await result

    async def close(self) -> None:
        """Finish the submitted reads, then close the connections."""
        self._closed = True
        if self._running:
            await asyncio.wait(self._running)
        await self._pool.close()

    async def _read[T](self, work: Callable[[Connection], T], is_abandoned: Callable[[], bool]) -> T:
        now_s = asyncio.get_running_loop().time
        start_by_s = now_s() + QUEUED_MAX_S
        try:
            async with self._slots:
                if is_abandoned():
                    raise asyncio.CancelledError
                if now_s() > start_by_s:
                    raise StoreUnavailable("all connections for reading the journal are busy")
                return await self._pool.read(work)
        except DBAPIError as error:
            raise to_store_error(error) from error
        except UnicodeDecodeError as error:
            raise corruption_error("the database", "it contains invalid UTF-8") from error

    def _on_read_finished(self, task: asyncio.Task[object]) -> None:
        self._running.discard(task)
        if not task.cancelled():
            task.exception()  # a caller that was cancelled does not retrieve it


class _ThreadPool:
    def __init__(self, url: URL, shared: Engine | None) -> None:
        self.engine = shared or snapshot_engine(url)
        self._is_shared = shared is not None
        self._threads = ThreadPoolExecutor(READERS_MAX, "remit-reader")
        self._writer = BatchWriter(self.engine)

    async def read[T](self, work: Callable[[Connection], T]) -> T:
        loop = asyncio.get_running_loop()
        result: asyncio.Future[T] = loop.create_future()
        job = StoreJob(work, result, reading=True)
        await loop.run_in_executor(self._threads, self._writer.read, [job])
        job.deliver()
        return await result

    async def close(self) -> None:
        await asyncio.to_thread(self._threads.shutdown)
        if not self._is_shared:
            self.engine.dispose()
