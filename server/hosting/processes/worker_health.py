"""Tells a process supervisor whether this worker still reaches the journal, over HTTP or to systemd's watchdog.

The answer comes from the worker's own heartbeats, so a probe opens no database connection and cannot hang on one.
"""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import TYPE_CHECKING, Final

from execution.ports import Clock
from server.configuration.loader import _watchdog_address

if TYPE_CHECKING:
    from starlette.requests import Request
    from starlette.responses import Response

SILENT_MAX_S: Final = 30.0
"""Three heartbeats on SQLite, and the time after which the worker's leases have expired."""


def reset_watchdog() -> None:
    """Tell systemd, if it watches this process, not to restart it."""
    if (address := _watchdog_address()) is not None:
        with suppress(OSError), socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
            systemd.setblocking(False)
            systemd.sendto(b"WATCHDOG=1", address)


class WorkerHealth:
    """When this worker last wrote to the journal. It is created just after the journal was opened."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._reached_s = clock.awake_s()

    def reached_journal(self) -> None:
        """Record a committed heartbeat."""
        self._reached_s = self._clock.awake_s()
        reset_watchdog()

    @asynccontextmanager
    async def serving(self, listener: socket.socket | None) -> AsyncIterator[None]:
        """Serve `/healthz` while the block runs, which includes the time that the worker drains."""
        if listener is None:
            yield
            return
        from server.endpoints.http_guard import as_asgi_app
        from server.endpoints.http_server import serve

        done = asyncio.Event()
        task = asyncio.create_task(serve(as_asgi_app(self._answer_health_request), listener, done), name="health")
        try:
            yield
        finally:
            done.set()
            await task

    async def _answer_health_request(self, request: Request) -> Response:
        from server.endpoints.http_guard import HttpRefused, json_response, require_method
        from server.gateway.errors import standard_refusal

        if request.url.path != "/healthz":
            raise HttpRefused(404, standard_refusal("not_found"))
        require_method(request, "GET", "HEAD")
        silent_s = self._clock.awake_s() - self._reached_s
        ok = silent_s <= SILENT_MAX_S
        body = {"ok": ok, "journal": "open" if ok else "unavailable", "last_heartbeat_s": int(silent_s)}
        return json_response(200 if ok else 503, body)
