"""Tells a silent connection from a slow statement, long before the transaction's own timeout."""

import asyncio
from typing import Final, Protocol

_CHECKS_PER_TIMEOUT: Final = 4
_CHECK_EVERY_S_MIN: Final = 3.0
_CHECK_EVERY_S_MAX: Final = 20.0
_STALLED_CHECKS: Final = 2
"""At the first, the response may have just left the server."""


class Watched(Protocol):
    """A transaction on a server."""

    @property
    def current_wait(self) -> object:
        """None unless it awaits the server. The value changes whenever data is sent or received."""

    async def is_stalled(self) -> bool:
        """Return whether the server is known not to be working on the request."""

    def note_response(self) -> None:
        """Record that the connection works."""


async def until_silent(session: Watched, timeout_s: float) -> None:
    """Return once no data moves, and each side has kept waiting for the other."""
    every_s = min(max(timeout_s / _CHECKS_PER_TIMEOUT, _CHECK_EVERY_S_MIN), _CHECK_EVERY_S_MAX)
    stalled_checks = 0
    while stalled_checks < _STALLED_CHECKS:
        wait = session.current_wait
        await asyncio.sleep(every_s)
        if wait is None or wait != session.current_wait:
            session.note_response()
            stalled_checks = 0
        elif await session.is_stalled() and wait == session.current_wait:
            stalled_checks += 1
        else:
            stalled_checks = 0
