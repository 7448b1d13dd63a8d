"""The `LinkChecker` port: checks whether the URLs in an article are broken.

Agents choose these URLs, so each check yields one bit and nothing from the response is kept:

    404, 410, unknown host    broken. HEAD is tried first, and an error is confirmed with GET
    2xx, 3xx                  working. Redirects are not followed
    anything else             unknown, such as a 403, an invalid certificate or a timeout

A host name is resolved once. The connection goes to the resolved address, and only if all addresses are public, which
prevents DNS rebinding. URLs with credentials are skipped.
"""

import asyncio
import contextlib
import math
import socket
from collections.abc import Awaitable, Callable
from typing import Final
from urllib.parse import urlsplit

from adapters.http.addresses import is_public, path_and_query
from adapters.http.network import DIRECT, NetworkSettings
from adapters.http.system import MALFORMED, HttpSystem
from execution.core.outcomes import Refused, Unsent
from execution.core.quiescence import Bounds

ASKED_MAX: Final = 50
AT_ONCE: Final = 4
"""Concurrent link checks per process, across all articles."""
WITHIN_S: Final = 6.0
"""The time limit for one article's links. The gate's deadline must also cover reading the site."""
EACH_S: Final = 3.0
READ_BYTES_MAX: Final = 1_024
_GONE: Final = frozenset({404, 410})
_HEADERS: Final = {"Accept": "*/*", "User-Agent": "Mozilla/5.0 (compatible; link check)", "Range": "bytes=0-0"}

LookUp = Callable[[str], Awaitable[tuple[str, ...]]]


async def resolve_host(name: str) -> tuple[str, ...]:
    """The IP addresses of a name, the best first. Raises OSError."""
    found = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
    return tuple(str(entry[4][0]) for entry in found)


class PublicLinkChecker:
    """The link checker. `private` also allows private network addresses."""

    def __init__(
        self,
        *,
        private: bool = False,
        within_s: float = WITHIN_S,
        look_up: LookUp = resolve_host,
        network: NetworkSettings = DIRECT,
    ) -> None:
        self._network = network
        self._private, self._within_s, self._look_up = private, within_s, look_up
        self._turn = asyncio.Semaphore(AT_ONCE)

    async def gone(self, addresses: tuple[str, ...]) -> frozenset[str]:
        """Check the first URLs, and return those that are provably dead."""
        found: set[str] = set()

        async def check_url(address: str) -> None:
            async with self._turn:
                if await self._is_gone(address):
                    found.add(address)

        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._within_s), asyncio.TaskGroup() as asking:
                for address in dict.fromkeys(addresses[:ASKED_MAX]):
                    asking.create_task(check_url(address))
        return frozenset(found)

    async def _is_gone(self, address: str) -> bool:
        try:
            parts = urlsplit(address)
            name = parts.hostname or ""
            if "@" in parts.netloc or not name.isascii() or parts.port == 0:
                return False
            found = await self._look_up(name)
            if not found or not (self._private or all(map(is_public, found))):
                return False
            system = HttpSystem(
                f"{parts.scheme}://{parts.netloc}",
                bounds=Bounds(),
                headers=_HEADERS,
                connect_s=EACH_S,
                body_bytes_max=READ_BYTES_MAX,
                plain_http=True,
                public_only=not self._private,
                at=found[0],
                network=self._network,
            )
            status = await _response_status(system, "HEAD", address)
            if status is not None and status >= 400:
                status = await _response_status(system, "GET", address)
        except socket.gaierror as error:
            return error.errno == socket.EAI_NONAME
        except (OSError, *MALFORMED):
            return False
        return status in _GONE


async def _response_status(system: HttpSystem, method: str, address: str) -> int | None:
    """Return the response's status code, or None if there is no response."""
    planned = system.plan(method, path_and_query(address), b"")
    opened = await system.open()
    if isinstance(opened, Unsent | Refused):
        return None
    opened.abortive()
    try:
        reply = await system.exchange(planned, opened, lambda: None, EACH_S, math.inf)
    finally:
        await opened.release()
    return reply.status
