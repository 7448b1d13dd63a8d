"""The connector's client: bounded transactions as the reader and as the writer.

A transaction leaves nothing in the server's session, so PgBouncer's transaction mode works.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import cached_property, partial
from typing import Final

from adapters.database.connection.abandoned import Abandoned
from adapters.database.connection.errors import driver_errors, missing_marker_table, translate
from adapters.database.connection.pool import PREVIEWS_MAX, Network, PooledConnection
from adapters.database.connection.server_session import ServerSession
from adapters.database.connection.session import Session
from adapters.database.settings import Settings
from adapters.database.verdicts import Verdicts
from remit import ErrorCode, Rejected, Unavailable, timed_request

_CEILING_S: Final = 86_400.0
"""The engine has its own, lower ceiling for work that keeps making progress."""
_FIRST_SWEEPS_S: Final = 900.0
"""Longer than a transaction of the previous process may wait for its client."""
_SWEEP_MARGIN_S: Final = 60.0


class Database:
    """One database. Connections are opened on first use.

    A transaction's `timeout_s` limits each of its requests, and the pause between two of them.

    Attributes:
        configured: The settings in remit.toml, without what `adopt` has changed.
        replica: The client of `read_url`. Previews and writes must not rely on its rows, which can be out of date.
    """

    replica: Database | None = None
    _second: Database | None = None

    def __init__(self, settings: Settings) -> None:
        self.settings = settings
        self.configured = settings
        self.verdicts = Verdicts()
        self.network = Network()
        self.abandoned = Abandoned(settings)
        self._sweep_until_s = time.monotonic() + _FIRST_SWEEPS_S
        self._session_type = Session.of(settings.kind)
        self._reader = self._session_type.engine(settings, is_writer=False)
        self._writer = self._session_type.engine(settings, is_writer=True)
        if settings.read_url:
            self.replica = Database(settings.for_replica())
            self.replica.verdicts = self.verdicts

    def adopt(self, settings: Settings) -> None:
        """Use other decisions about what is left out, from the next transaction on."""
        if settings == self.settings:
            return
        self.settings = settings
        if self.replica is not None:
            self.replica.adopt(settings.for_replica())
        if self._second is not None:
            self._second.adopt(settings)

    def reading(self, timeout_s: float | None = None) -> AbstractAsyncContextManager[Session]:
        """Open a read-only transaction on one snapshot, as the reader. Raises Rejected or Unavailable."""
        return self._transaction(timeout_s or self.settings.read_timeout_s, is_writer=False)

    def writing(
        self, timeout_s: float | None = None, *, is_total: bool = False
    ) -> AbstractAsyncContextManager[Session]:
        """Open a transaction as the writer. It rolls back unless the block calls `commit`.

        Raises Rejected or Unavailable only if nothing was committed. With `is_total`, the timeout is for the whole
        transaction, as it must be for one that locks rows.
        """
        return self._transaction(timeout_s or self.settings.write_timeout_s, is_writer=True, is_total=is_total)

    def describing_writer(self) -> AbstractAsyncContextManager[Session]:
        """Open a transaction in which to ask for the writer's rights. Without a writer, the reader stands for it."""
        return self.reading() if self.settings.read_only else self.writing()

    @asynccontextmanager
    async def reading_markers(self) -> AsyncIterator[Session]:
        """Open a transaction that can read the marker table, without locking the database."""
        async with self._privileged() as session:
            session.reads_markers = True
            yield session

    @asynccontextmanager
    async def reading_hidden(self, timeout_s: float | None = None) -> AsyncIterator[Session]:
        """Open a read-only transaction that sees left-out columns and markers. Run no unchecked statement in it."""
        async with self._privileged(timeout_s) as session:
            await session.read_everything()
            yield session

    def with_own_connections(self) -> Database:
        """Return a second client for use inside a write. With one pool, writes could wait for each other's."""
        if self._second is None:
            self._second = Database(self.settings)
        return self._second

    @asynccontextmanager
    async def preview_slot(self) -> AsyncIterator[None]:
        """Wait until another preview may run."""
        async with timed_request(_CEILING_S), self._preview_slots:
            yield

    @cached_property
    def _preview_slots(self) -> asyncio.Semaphore:
        return asyncio.Semaphore(PREVIEWS_MAX)

    @property
    def is_sweep_due(self) -> bool:
        """Whether a recent transaction, of this process or of one whose work it took over, may have been left open."""
        return time.monotonic() < self._sweep_until_s

    async def aclose(self) -> None:
        """Close the idle connections."""
        await self.abandoned.aclose()
        await self._reader.dispose()
        await self._writer.dispose()
        for other in filter(None, (self.replica, self._second)):
            await other.aclose()

    def _privileged(self, timeout_s: float | None = None) -> AbstractAsyncContextManager[Session]:
        """Without logins, Remit itself limits the reader, and can lift those limits."""
        return self.writing(timeout_s) if Session.of(self.settings.kind).has_logins else self.reading(timeout_s)

    @asynccontextmanager
    async def _transaction(
        self, timeout_s: float, *, is_writer: bool, is_total: bool = False
    ) -> AsyncIterator[Session]:
        if is_total:
            await self.abandoned.require_rows_freed()
        session: Session | None = None
        try:
            async with (
                self._session(timeout_s, is_writer=is_writer, locks_rows=is_total) as session,
                timed_request(_CEILING_S),
                # A query may lift the server's timeout. Cancelling the task cancels it on the server.
                asyncio.timeout(timeout_s) as limit,
            ):
                if not is_total:
                    session.on_progress = partial(_restart, limit, timeout_s)
                await session.begin(timeout_s, is_writer=is_writer)
                yield session
        except Rejected as error:
            # An agent's query can get the same error by naming the table.
            uses_markers = is_writer or (session is not None and session.reads_markers)
            if uses_markers and (condition := missing_marker_table(error, self.settings)):
                raise condition from None
            raise
        except Unavailable as error:
            # The latest failure becomes the system's condition, and a plain outage must not hide the locked rows.
            if error.condition in ("slow", "unreachable") and (alert := self.abandoned.alert()):
                raise alert from None
            raise
        except TimeoutError:
            if session is not None and session.is_commit_sent:
                raise
            may_be_open = isinstance(session, ServerSession) and session.transaction is not None
            outcome = "and Remit could not confirm that it has stopped" if may_be_open else "so it was stopped"
            raise Rejected(
                ErrorCode.TIMEOUT, f"The database did not finish within {timeout_s:g} s, {outcome}."
            ) from None
        except driver_errors(self.settings) as error:
            if session is not None and session.is_commit_sent:
                raise
            raise translate(error, self.settings) from None

    @asynccontextmanager
    async def _session(self, timeout_s: float, *, is_writer: bool, locks_rows: bool) -> AsyncIterator[Session]:
        """Lend a session, and end it. Raises Unavailable in place of the block's error if its connection was lost."""
        try:
            connection = PooledConnection(await (self._writer if is_writer else self._reader).connect(), self.network)
        except driver_errors(self.settings) as error:
            raise Unavailable(message=translate(error, self.settings).message) from None
        session: Session | None = None
        try:
            try:
                await connection.acquire()
                session = self._session_type(self.settings, connection, connection.driver)
                session.verdicts = self.verdicts
                if isinstance(session, ServerSession):
                    session.supervise(self.abandoned, timeout_s, locks_rows=locks_rows)
                yield session
            finally:
                await self._end(session, connection, timeout_s)
        except Exception:
            if isinstance(session, ServerSession) and session.loss and not session.is_commit_sent:
                raise session.loss from None
            raise

    async def _end(self, session: Session | None, connection: PooledConnection, timeout_s: float) -> None:
        is_reusable = False
        try:
            is_reusable = session is not None and await session.end()
        finally:
            await connection.release(is_reusable=is_reusable)
        # A write may have met the marker of a dead worker's transaction, and a rollback may get lost on its way.
        if isinstance(session, ServerSession) and (session.locks_rows or session.is_rolling_back):
            self._sweep_until_s = max(self._sweep_until_s, time.monotonic() + timeout_s + _SWEEP_MARGIN_S)


def _restart(limit: asyncio.Timeout, timeout_s: float) -> None:
    if not limit.expired():
        limit.reschedule(asyncio.get_running_loop().time() + timeout_s)
