"""The interface of a prepared write, whose exact bytes are known before it is sent."""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol, TypeGuard

from execution.core.outcomes import Answer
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

    async def connect(self) -> Answer | None:
        """Open what the request will be written on; None when open, `Unsent` (or a `Refused` login) when it is not."""
        ...

    async def send(self, deadline_s: float) -> Answer:
        """Write the request on what `connect` opened and read the answer, all within the deadline."""
        ...

    async def close(self) -> None:
        """Release the connection; abortive when an answer is outstanding."""
        ...


class TellsWriting(Protocol):
    """A prepared request that says when bytes of it left: `written` is called after each write to the connection."""

    written: Callable[[], None]


def tells_writing(prepared: Prepared) -> TypeGuard[TellsWriting]:
    """Whether the request implements `TellsWriting`."""
    return hasattr(prepared, "written")


class AsksToWrite(Protocol):
    """A prepared effect that takes several requests: before each further one it asks whether there is still time.

    Its `bounds.budget_s` says until when after the fence; only whoever holds the clocks can tell.
    """

    may_write: Callable[[], bool]


def asks_to_write(prepared: Prepared) -> TypeGuard[AsksToWrite]:
    """Whether the request implements `AsksToWrite`."""
    return hasattr(prepared, "may_write")
