"""Keeps a system's access token in memory, and lets concurrent calls share the request for a new one."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field

from execution.core.outcomes import Unprepared


@dataclass(frozen=True, slots=True)
class FetchedToken:
    """A token, and how long to use it before renewing it."""

    value: str = field(repr=False)
    lifetime_s: float


class TokenCache:
    """The token of one client. `now` returns seconds."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._lock = asyncio.Lock()
        self._token: str | None = None
        self._renew_at_s = 0.0
        self._last_failure: Unprepared | None = None

    async def get(self, fetch: Callable[[], Awaitable[FetchedToken]]) -> str:
        """Return a current token, and call `fetch` if there is none. Both raise Unprepared."""
        earlier_failure = self._last_failure
        # With some systems a new token ends the previous one, so concurrent calls must share one request.
        async with self._lock:
            if self._token is not None and self._now() < self._renew_at_s:
                return self._token
            # They also share its failure. Otherwise each would wait for the timeouts of all those before it.
            if self._last_failure is not None and self._last_failure is not earlier_failure:
                raise self._last_failure
            try:
                fetched = await fetch()
            except Unprepared as failure:
                self._last_failure = failure
                raise
            self._token = fetched.value
            self._renew_at_s = self._now() + fetched.lifetime_s
            return fetched.value

    def discard(self) -> None:
        """Fetch a new token next time, because the server rejected this one."""
        self._token = None
