"""Ends the transactions whose connection is lost, and says which of them may still hold locks.

Closing a socket proves nothing, because the server may never learn of it. A transaction counts as ended only once the
server has said so, on its own connection or on another.
"""

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager, suppress
from contextvars import Context
from dataclasses import dataclass
from functools import partial
from typing import Final

from adapters.database.connection.control import Control, Transaction
from adapters.database.connection.errors import driver_errors, translate
from adapters.database.connection.login import guarded_login
from adapters.database.settings import Settings
from remit import Rejected, Unavailable, timed_request

CONTROL_TIMEOUT_S: Final = 10.0
_POLL_S: Final = 0.05
_RETRY_S: Final = 5.0
_AT_ONCE_MAX: Final = 4
"""Each attempt takes a connection, and a lack of connections may be the cause."""
_ALERT_AFTER_S: Final = 30.0
"""A server that only restarts is usually back by then."""
_NO_CONNECTION: Final = "No second connection could be opened."
_NO_RESPONSE: Final = "A second connection got no confirmation, as when a pooler is full or a rollback takes long."
_CONTINUES: Final = "Remit keeps trying, and continues by itself once the transaction has ended."
_REFUSED: Final = "The server does not let Remit's login examine or end its own sessions."


@dataclass
class _Doubt:
    """Since when the server could not be asked about a transaction, and why."""

    since_s: float
    reason: Unavailable

    @property
    def is_lasting(self) -> bool:
        return _now_s() - self.since_s >= _ALERT_AFTER_S


class Abandoned:
    """The abandoned transactions of one client. It keeps trying to end them until it is closed."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._pending: set[Transaction] = set()
        self._doubts: dict[Transaction, _Doubt] = {}
        self._retrying: asyncio.Task[None] | None = None
        self._logins = {
            is_writer: guarded_login(partial(self._connect, is_writer=is_writer), settings, is_writer=is_writer)
            for is_writer, _ in settings.logins
        }

    async def end(self, transaction: Transaction) -> bool:
        """End a transaction, and return whether the server has confirmed that. Otherwise it is tried again later."""
        self._pending.add(transaction)
        try:
            await self._try_to_end(transaction)
        finally:
            self._keep_trying()
        return transaction not in self._pending

    def end_soon(self, transaction: Transaction) -> None:
        """Like `end`, without waiting."""
        self._pending.add(transaction)
        self._keep_trying()

    async def is_stalled(self, transaction: Transaction) -> bool:
        """Return whether the server says that it is not working on a transaction that awaits its response."""
        with suppress(Unavailable):
            async with self._control(transaction) as control:
                return not await control.may_be_working(transaction.identity)
        return False

    def clear_doubt(self, transaction: Transaction) -> None:
        """Record that the server has responded, for or about this transaction."""
        self._doubts.pop(transaction, None)

    async def require_rows_freed(self) -> None:
        """Raise Unavailable while an abandoned write may hold rows, because another one would only wait for it."""
        for transaction in [each for each in self._pending if each.locks_rows]:
            if not await self.end(transaction):
                raise self.problem(transaction)

    def alert(self) -> Unavailable | None:
        """Return the problem of a write that may hold rows, once it has lasted long enough to tell a person."""
        lasting = (each for each, doubt in self._doubts.items() if each.locks_rows and doubt.is_lasting)
        return next(map(self.problem, lasting), None)

    def problem(self, transaction: Transaction) -> Unavailable:
        """Explain a write about which the server could not be asked."""
        doubt = self._doubts[transaction]
        advice = Control.of(self._settings.kind).ending_advice(transaction.identity)
        if transaction in self._pending:
            event = "A write lost its connection, and Remit cannot confirm that its transaction has ended"
        else:
            event = "A write gets no response, and Remit cannot tell whether its connection still works"
        # An outage ends by itself, however long it lasts. A right that was taken from the login does not come back.
        needs_person = doubt.is_lasting and doubt.reason.cause == _REFUSED
        return Unavailable(
            condition="changed" if needs_person else "unreachable",
            cause=f"{event}. Its rows may still be locked. {doubt.reason.cause}",
            fix=f"{_CONTINUES} To free the rows sooner, have the database's administrator {advice}",
            message=doubt.reason.message,
        )

    async def aclose(self) -> None:
        """Stop trying. The server's timeouts, or the next worker's sweep, end what is left."""
        if self._retrying is not None and self._retrying.cancel():
            await asyncio.wait([self._retrying])

    def _keep_trying(self) -> None:
        if self._pending and (self._retrying is None or self._retrying.done()):
            # In the caller's context, these requests would count as progress of the caller's work.
            self._retrying = asyncio.create_task(self._retry(), name="remit-abandoned", context=Context())

    async def _retry(self) -> None:
        while self._pending:
            urgent_first = sorted(self._pending, key=lambda each: (not each.locks_rows, each in self._doubts))
            await asyncio.gather(*map(self._try_to_end, urgent_first[:_AT_ONCE_MAX]))
            if self._pending:
                await asyncio.sleep(_RETRY_S)

    async def _try_to_end(self, transaction: Transaction) -> None:
        with suppress(Unavailable):
            async with self._control(transaction) as control:
                while not await control.end(transaction.identity):  # noqa: ASYNC110 - the server sends no event
                    await asyncio.sleep(_POLL_S)
                self._pending.discard(transaction)
        if transaction not in self._pending:  # a concurrent attempt may have succeeded while this one failed
            self.clear_doubt(transaction)

    @asynccontextmanager
    async def _control(self, transaction: Transaction) -> AsyncIterator[Control]:
        """Lend a new connection for a limited time. Records a failure, and raises Unavailable."""
        began_s = _now_s()
        failures: tuple[type[Exception], ...] = (*driver_errors(self._settings), Unavailable, OSError)
        try:
            async with timed_request(CONTROL_TIMEOUT_S), aclosing(await self._logins[transaction.is_writer]()) as lent:
                yield lent
        except failures as error:  # TimeoutError is an OSError
            reason = self._reason(error)
            self._doubts.setdefault(transaction, _Doubt(began_s, reason)).reason = reason
            raise reason from None
        self.clear_doubt(transaction)

    def _reason(self, error: Exception) -> Unavailable:
        if isinstance(error, Unavailable):
            return Unavailable(cause=_NO_CONNECTION, message=error.message)
        if isinstance(error, OSError):
            return Unavailable(cause=_NO_RESPONSE)
        failure = translate(error, self._settings)
        return Unavailable(cause=_REFUSED if isinstance(failure, Rejected) else _NO_RESPONSE, message=failure.message)

    async def _connect(self, *, is_writer: bool) -> Control:
        return await Control.of(self._settings.kind).connect(self._settings, is_writer=is_writer)


def _now_s() -> float:
    return asyncio.get_running_loop().time()
