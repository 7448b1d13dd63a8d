"""The interface of a prepared write, whose exact bytes are known before it is sent."""

from collections.abc import Callable, Mapping
from typing import Any, Protocol, TypeGuard

from execution.core.outcomes import WriteOutcome
from execution.core.quiescence import Bounds


class Prepared(Protocol):
    """One request whose exact bytes are known, before anything was sent.

    The engine calls `connect` before the fence, commits the attempt, then `send` once; nothing may connect after the
    fence. `close` is always called. `request_digest` is the hex SHA-256 of the exact bytes (method, target, body; no
    credentials). `bounds` says how late the request can still take effect.
    """

    @property
    def request_digest(self) -> str: ...

    @property
    def bounds(self) -> Bounds: ...

    async def connect(self) -> WriteOutcome | None:
        """Open the connection. Return None on success, otherwise `Unsent`, or `Refused` for a failed login."""
        ...

    async def send(self, deadline_s: float) -> WriteOutcome:
        """Send the request on the open connection and read the response within the deadline."""
        ...

    async def close(self) -> None:
        """Release the connection, aborting it if a response is outstanding."""
        ...


class ReportsWrites(Protocol):
    """A prepared request that calls `written` after each write to the connection."""

    written: Callable[[], None]


def reports_writes(prepared: Prepared) -> TypeGuard[ReportsWrites]:
    """Whether the request implements `ReportsWrites`."""
    return hasattr(prepared, "written")


class ChecksSendBudget(Protocol):
    """A multi-request effect that checks the send budget before each further request.

    `bounds.budget_s` runs from the fence. The engine does the check, because it owns the clocks.
    """

    may_write: Callable[[], bool]


def checks_send_budget(prepared: Prepared) -> TypeGuard[ChecksSendBudget]:
    """Whether the request implements `ChecksSendBudget`."""
    return hasattr(prepared, "may_write")


def readings_before(prepared: Prepared) -> Mapping[str, Any] | None:
    """Return the state that the request will replace, if it was read. The engine stores it with the attempt."""
    return getattr(prepared, "before", None)


def measured_deadline_s(prepared: Prepared) -> float | None:
    """Return the time that this request needs, if it has measured that. Its `bounds` must include that time."""
    return getattr(prepared, "measured_deadline_s", None)


class WrappedRequest:
    """Forwards to a prepared request, including its optional callbacks. `bounds` can be replaced."""

    def __init__(self, inner: Prepared) -> None:
        self.inner = inner
        self.request_digest = inner.request_digest
        self.bounds = inner.bounds
        self.before = readings_before(inner)
        self.measured_deadline_s = measured_deadline_s(inner)
        self.written: Callable[[], None] = lambda: None
        self.may_write: Callable[[], bool] = lambda: True

    async def connect(self) -> WriteOutcome | None:
        return await self.inner.connect()

    async def send(self, deadline_s: float) -> WriteOutcome:
        # The engine sets these on the outermost wrapper, but only the innermost request knows when bytes leave.
        for callback in ("written", "may_write"):
            if hasattr(self.inner, callback):
                setattr(self.inner, callback, getattr(self, callback))
        return await self.inner.send(deadline_s)

    async def close(self) -> None:
        await self.inner.close()
