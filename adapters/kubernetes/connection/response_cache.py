"""Keeps responses for a limited time."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from typing import Final

from adapters.kubernetes.connection.client import Response

_DEFINITE_STATUSES: Final = frozenset({200, 201, 403, 409})


def now_s() -> float:
    return asyncio.get_running_loop().time()


class ResponseCache:
    """A response that reports an outage is never kept. With no lifetime, nothing is."""

    def __init__(self, lifetime_s: float = 0.0) -> None:
        self._lifetime_s = lifetime_s
        self._responses: dict[Hashable, tuple[Response, float]] = {}

    async def get(self, key: Hashable, send: Callable[[], Awaitable[Response]]) -> Response:
        responses = self._responses  # `clear` replaces it, so that a response that was under way is not kept
        if key in responses:
            response, expires_s = responses[key]
            if now_s() < expires_s:
                return response
        response = await send()
        if self._lifetime_s and response.status in _DEFINITE_STATUSES:
            responses[key] = (response, now_s() + self._lifetime_s)
        return response

    def discard(self, key: Hashable) -> bool:
        """Return whether there was a response."""
        return self._responses.pop(key, None) is not None

    def clear(self) -> None:
        self._responses = {}
