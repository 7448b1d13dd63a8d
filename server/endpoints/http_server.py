"""Runs uvicorn with limits on connections, idle time and the time to send request headers.

The application (`mcp_http`) limits the request body. TLS is left to a reverse proxy.
"""

import asyncio
import contextlib
import logging
import socket
from collections.abc import Generator
from email.utils import formatdate
from typing import Any, Final, Literal

import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

HEAD_S_MAX: Final = 10.0
HEAD_BYTES_MAX: Final = 32_768
KEEP_ALIVE_S: Final = 620
"""A load balancer must be the one to close an idle connection. AWS's keeps it for 60 seconds, and Google's for 600."""
CONNECTIONS_MAX: Final = 256
SPARE_CONNECTIONS: Final = 16
BACKLOG: Final = 256
GRACE_S: Final = 5

log = logging.getLogger("remit.http")


class HeaderDeadlineProtocol(H11Protocol):
    """HTTP/1.1 with a total deadline for request headers, to stop slow-drip clients."""

    def __init__(self, *arguments: Any, **named: Any) -> None:
        super().__init__(*arguments, **named)
        self._head_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]  # as uvicorn declares it
        super().connection_made(transport)
        if len(self.connections) > CONNECTIONS_MAX - SPARE_CONNECTIONS:
            self._close_longest_idle()
        self._update_header_timer()

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        self._update_header_timer()

    def handle_events(self) -> None:
        """Set the Date header as a request arrives, so that an idle server needs no timer for it."""
        date = [(b"date", formatdate(usegmt=True).encode())] if self.config.date_header else []
        self.server_state.default_headers = date + self.config.encoded_headers
        super().handle_events()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_header_timer()
        super().connection_lost(exc)

    def _close_longest_idle(self) -> None:
        """Idle connections count towards the limit, and must not keep new ones out."""
        idle = {
            each: each.timeout_keep_alive_task.when()
            for each in self.connections
            if isinstance(each, HeaderDeadlineProtocol)
            and each.timeout_keep_alive_task is not None
            and not each._is_request_in_progress()
            and not each.transport.is_closing()
        }
        if idle:
            min(idle, key=idle.__getitem__).timeout_keep_alive_handler()

    def _update_header_timer(self) -> None:
        """Between requests the timer runs; a request under way stops it."""
        if self._is_request_in_progress():
            self._cancel_header_timer()
        elif self._head_timer is None:
            self._head_timer = self.loop.call_later(HEAD_S_MAX, self._on_header_timeout)

    def _cancel_header_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def _on_header_timeout(self) -> None:
        self._head_timer = None
        if not self._is_request_in_progress() and not self.transport.is_closing():
            self.transport.close()

    def _is_request_in_progress(self) -> bool:
        cycle: RequestResponseCycle | None = self.cycle  # None before the first request, whatever uvicorn declares
        return cycle is not None and not cycle.response_complete


class _ServerWithoutSignals(uvicorn.Server):
    """A server that leaves signal handling to the process, which sets `stop`."""

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        self._exiting = asyncio.Event()

    @contextlib.contextmanager
    def capture_signals(self) -> Generator[None]:
        yield

    async def main_loop(self) -> None:
        """Uvicorn's own loop wakes ten times a second, to notice an exit and to refresh the Date header."""
        await self._exiting.wait()

    def request_exit(self) -> None:
        self.should_exit = True
        self._exiting.set()


def bind(host: str, port: int) -> socket.socket:
    """A listening socket. Raises OSError."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    listener = socket.create_server((host, port), family=family, backlog=BACKLOG)
    # Connections inherit this. Without it, a response body waits about 40 ms for the client to acknowledge the headers.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return listener


def url_of(listener: socket.socket, path: str = "") -> str:
    """Where a socket listens."""
    host, port = listener.getsockname()[:2]
    return f"http://{f'[{host}]' if ':' in host else host}:{port}{path}"


async def serve(
    app: ASGIApp,
    listener: socket.socket,
    stop: asyncio.Event,
    *,
    lifespan: Literal["on", "off"] = "off",
    linger_s: float = 0.0,
) -> None:
    """Serve until `linger_s` after `stop`, then finish in-flight requests for at most GRACE_S."""
    log.info("listening at %s", url_of(listener))
    await _serve_quietly(app, listener, stop, lifespan, linger_s)


async def _serve_quietly(
    app: ASGIApp,
    listener: socket.socket,
    stop: asyncio.Event,
    lifespan: Literal["on", "off"] = "off",
    linger_s: float = 0.0,
) -> None:
    """Serve without the log line from which `remit up` concludes that the process is ready."""
    config = uvicorn.Config(
        app,
        http=HeaderDeadlineProtocol,
        ws="none",
        lifespan=lifespan,
        log_config=None,
        access_log=False,
        proxy_headers=False,
        server_header=False,
        limit_concurrency=CONNECTIONS_MAX,
        timeout_keep_alive=KEEP_ALIVE_S,
        timeout_graceful_shutdown=GRACE_S,
        h11_max_incomplete_event_size=HEAD_BYTES_MAX,
    )
    server = _ServerWithoutSignals(config)
    serving = asyncio.create_task(server.serve(sockets=[listener]), name="http")
    stopped = asyncio.create_task(stop.wait(), name="stop")
    try:
        await asyncio.wait({serving, stopped}, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.wait({serving}, timeout=linger_s)
    finally:
        server.request_exit()
        stopped.cancel()
        await serving
