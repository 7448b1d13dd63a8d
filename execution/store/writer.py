"""`Store`, the asynchronous interface to the journal.

`commit` writes a unit of work, and `transact` runs a function in the writer's transaction. `hot` reads in batches, for
the orchestrator. `read` uses separate connections, for status and tools. Each read sees one snapshot. Times, IDs and
random values come from the caller.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection
from typing import Any

from sqlalchemy import Connection, Engine

from execution.core.unit_of_work import CommitUnit
from execution.store.batches.executors import Executor, ThreadExecutor
from execution.store.batches.jobs import StoreJob
from execution.store.batches.outage_log import OutageLog
from execution.store.batches.readers import ReaderPool


class Store:
    """A process's handle on the journal. Without a `reader` every read goes through the writer (simulations)."""

    def __init__(self, engine: Engine, *, executor: Executor, reader: ReaderPool | None = None) -> None:
        self.engine = engine
        self.outage = OutageLog()
        self._executor = self._hot = executor
        self._reader = reader
        executor.open(engine)
        if engine.dialect.name == "postgresql":  # every query costs a round trip, which must not delay a fence
            self._hot = ThreadExecutor("remit-hot-reader")
            self._hot.open(engine)

    def commit(self, unit: CommitUnit) -> Awaitable[None]:
        """Write the unit; returns when it is on disk.

        Raises Stale, FenceRefused, LocksHeld, Duplicate or StoreUnavailable (nothing was written), or UnknownCommit.
        """
        return self._submit(unit, reading=False)

    def transact[T](self, work: Callable[[Connection], T], *, locks: Collection[str] | None = None) -> Awaitable[T]:
        """Run the function in the writer's transaction, and return its value once committed.

        An exception rolls back its writes and is re-raised here. The function must not commit, and must be quick
        because it blocks other jobs. It may be run again after a deadlock or a lost connection.

        By default it runs alone, across all processes. With `locks`, on PostgreSQL, it runs beside units and beside
        functions that name other locks, so it may overtake them or be overtaken.
        """
        return self._submit(work, reading=False, locks=locks)

    def hot[T](self, work: Callable[[Connection], T]) -> Awaitable[T]:
        """Read after every commit that has been acknowledged. On SQLite this uses the writer's thread."""
        return self._submit(work, reading=True)

    async def read[T](self, work: Callable[[Connection], T]) -> T:
        """Read in one snapshot on a separate connection, concurrently with the writer."""
        return await (self.hot(work) if self._reader is None else self._reader.read(work))

    def read_for_fence[T](self, work: Callable[[Connection], T]) -> Awaitable[T]:
        """Like `hot`, but on PostgreSQL it does not queue behind a backlog of sagas being loaded."""
        return self.hot(work) if self._hot is self._executor else self.read(work)

    async def close(self) -> None:
        """Finish the submitted jobs, then close the database."""
        await self._executor.close()
        if self._hot is not self._executor:
            await self._hot.close()
        if self._reader is not None:
            await self._reader.close()
        self.engine.dispose()

    def _submit(
        self, work: CommitUnit | Callable[[Connection], Any], *, reading: bool, locks: Collection[str] | None = None
    ) -> asyncio.Future[Any]:
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        (self._hot if reading else self._executor).submit(StoreJob(work, future, reading=reading, locks=locks))
        return future
