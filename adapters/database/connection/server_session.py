"""What transactions on PostgreSQL and on MySQL share: they start with their first request, and leave no locks."""

import asyncio
from abc import abstractmethod
from collections.abc import Awaitable, Callable, Hashable, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Final

from adapters.database.connection.abandoned import Abandoned
from adapters.database.connection.control import Transaction
from adapters.database.connection.errors import driver_errors, translate
from adapters.database.connection.session import Request, Session, Statement, require_no_nul
from adapters.database.connection.silence import until_silent
from remit import Rejected, Unavailable, timed_request

_FIRST_RESPONSE_TIMEOUT_S: Final = 2.0
"""A reused connection counts as dead if the server does not acknowledge BEGIN within this time."""
_END_TIMEOUT_S: Final = 5.0
_SERVER_TIMEOUT_MARGIN_S: Final = 1.0
IDLE_WITH_LOCKS_S_MAX: Final = 80.0
"""How long the server waits for the next request while rows are locked, however long the whole write may take."""
_SILENT: Final = "A connection to the database went silent, or a pooler had none free."


class ServerSession(Session):
    """A transaction on a pooled connection, which may have died since its last use.

    Attributes:
        transaction: What may be open or running on the server. After `end`, it is None if that has stopped.
        locks_rows: It is a write or an undo, for which the application may be waiting.
        is_rolling_back: `end` has sent the rollback, and the connection's next transaction reads the response.
        loss: What to raise after the connection was lost.
    """

    transaction: Transaction | None = None
    locks_rows = False
    is_rolling_back = False
    loss: Unavailable | None = None
    _abandoned: Abandoned
    _watch: asyncio.Task[None]
    _limit_s = 0.0
    _opening: Sequence[Statement] = ()
    _deferred: Sequence[Statement] = ()
    _is_open = False
    _is_writer = False
    _failure: Rejected | Unavailable | None = None

    def supervise(self, abandoned: Abandoned, timeout_s: float, *, locks_rows: bool) -> None:
        """Watch for silence until `end`. It comes before `begin`."""
        self._abandoned = abandoned
        self.locks_rows = locks_rows
        self._watch = asyncio.create_task(self._disconnect_when_silent(timeout_s), name="remit-silence")

    async def begin(self, timeout_s: float, *, is_writer: bool) -> None:
        """Start the transaction. On a connection that has worked before, that waits for the first statement."""
        self._is_writer = is_writer
        self._is_open = False
        self._limit_s = timeout_s + _SERVER_TIMEOUT_MARGIN_S
        self._opening = self._opening_statements()
        if not self.connection.is_reused:
            await self._run_all([], [])

    async def defer(self, *statements: Statement) -> None:
        """Keep statements for the next request."""
        require_no_nul(statements)
        self._deferred = [*self._deferred, *statements]

    def can_combine(self, request: Request) -> bool:
        """Streams of rows can always share a round trip."""
        return self.combines_all or request.consume is not None

    async def commit(self, *statements: Statement) -> None:
        """Run the statements and commit. The first request may be sent twice, so it never includes the COMMIT."""
        if not self._is_open:
            with self.translating():
                await self._run_all([], [])
        await super().commit(*statements)
        self._note_stopped()

    async def end(self) -> bool:
        """Roll back. If the connection cannot do that, end its session from another one."""
        self._watch.cancel()
        if not (self._is_open or self._failure):
            return True
        has_stopped = False
        try:
            with suppress(*driver_errors(self.settings), OSError):  # TimeoutError is an OSError
                async with timed_request(_END_TIMEOUT_S):
                    has_stopped = self._is_open and not self.loss and await self._roll_back()
        finally:
            if has_stopped:
                self._note_stopped()
            else:
                await self._abandon()
        return has_stopped

    async def is_stalled(self) -> bool:
        """Return whether the server is known not to be working on the request. Opening takes it no time."""
        if not self._is_open:
            return True
        return self.transaction is not None and await self._abandoned.is_stalled(self.transaction)

    def note_response(self) -> None:
        """Record that the connection works."""
        if self.transaction is not None:
            self._abandoned.clear_doubt(self.transaction)

    @property
    def _idle_limit_s(self) -> float:
        return min(self._limit_s, IDLE_WITH_LOCKS_S_MAX) if self.locks_rows else self._limit_s

    def _identify(self, identity: Hashable) -> None:
        self.transaction = Transaction(identity, self._is_writer, self.locks_rows)

    def _note_stopped(self) -> None:
        self.note_response()
        self.transaction = None

    async def _roll_back(self) -> bool:
        if not await self._send_rollback():
            return False
        # Only locked rows are worth the wait for the response.
        return not (self.locks_rows and self.transaction) or await self._previous_has_ended()

    async def _abandon(self) -> None:
        self._disconnect()
        if not self._is_open:
            self._abandon_opening()
        elif self.transaction is None or await self._abandoned.end(self.transaction):
            self.transaction = None
        elif self.locks_rows:
            self.loss = self._abandoned.problem(self.transaction)

    def _abandon_opening(self) -> None:
        """The first request may have arrived. It can lock a marker, but none of the application's rows."""
        if self.transaction is not None:
            self._abandoned.end_soon(replace(self.transaction, locks_rows=False))

    async def _disconnect_when_silent(self, timeout_s: float) -> None:
        while True:  # a connection that is silent in the first request is replaced
            await until_silent(self, timeout_s)
            self.loss = Unavailable(cause=_SILENT)
            self._disconnect()

    async def _open[T](self, send: Callable[[], Awaitable[T]]) -> T:
        """Make the first request. `send` must return as soon as the server has run the opening statements."""
        if self._failure:
            raise self._failure
        self._failure = Unavailable(message="The transaction was interrupted while it started.")
        try:
            response = await self._on_live_connection(send)
        except driver_errors(self.settings) as error:
            self._failure = translate(error, self.settings)
            raise
        except (Rejected, Unavailable) as error:
            self._failure = error
            raise
        self._failure = None
        self._is_open = True
        return response

    async def _on_live_connection[T](self, send: Callable[[], Awaitable[T]]) -> T:
        """Replace a connection that is dead, or whose server has become a standby."""
        if self.connection.is_reused:
            with suppress(*driver_errors(self.settings), OSError, Unavailable):  # TimeoutError is an OSError
                async with timed_request(_FIRST_RESPONSE_TIMEOUT_S):
                    if await self._previous_has_ended():
                        return await send()
            self._disconnect()
            self._abandon_opening()
            self.transaction = None
            await self.connection.replace()
            self.driver = self.connection.driver
            self.loss = None
        return await send()

    @property
    @abstractmethod
    def current_wait(self) -> object:
        """None unless it awaits the server. The value changes whenever data is sent or received."""

    @abstractmethod
    def _disconnect(self) -> None:
        """Break the connection at once, so that whatever waits for it gets the driver's error."""

    @abstractmethod
    async def _send_rollback(self) -> bool:
        """Stop what is running, and send the rollback. Return False if this connection cannot."""

    @abstractmethod
    def _opening_statements(self) -> Sequence[Statement]:
        """Return BEGIN and the settings. The server's timeouts end the transaction if this process dies or freezes."""

    @abstractmethod
    async def _previous_has_ended(self) -> bool:
        """Read the response to the connection's latest rollback, if that is still unread."""
