"""The HTTP client for external systems. No other adapter module opens HTTP connections.

Reads share a few keep-alive connections. Each write has its own connection, which is fully opened (proxy tunnel and
TLS included) before the fence:

    write = system.write(method, path, body, judge=...)
    await write.connect()        # before the fence; returns None or Unsent
    ...                          # the engine commits the attempt
    await write.send(20.0)       # on that connection only
    await write.close()          # resets an abandoned connection, so the kernel stops delivering the request

The client never connects after the fence, repeats a write, follows redirects, stores cookies or takes a proxy from the
environment. Every body, header and wait has a limit. Adapters report stable codes, never the text of a response.

A write is `Unsent` if there was no connection or the peer closed it before the first byte. Any later failure is `Lost`.
A complete response is classified by the system's adapter, which falls back to `responses.classify_undocumented`.
"""

import asyncio
import base64
import contextlib
import hashlib
import socket
import ssl
from collections.abc import AsyncGenerator, Callable, Mapping
from typing import Final

import httpcore
import httpx

from _remit.error_codes import ErrorCode
from _remit.progress import awaiting_response
from _remit.tls import context_without_trust
from _remit.trace_context import trace_fields
from _remit.urls import LOOPBACK
from adapters.http.addresses import is_public
from adapters.http.client import BorrowedStream, stream_lines
from adapters.http.connection import HttpConnection, close_stream
from adapters.http.network import DIRECT, NetworkSettings, Proxy, is_certificate_error, tls_context
from adapters.http.read_pool import ReadPool
from adapters.http.responses import BODY_BYTES_MAX, NoReply, Reply
from adapters.http.writes import (
    ONLY,
    HttpWrite,
    Judge,
    PlannedRequest,
    PreparatoryRequest,
    WriteConnection,
    multi_request_bounds,
)
from execution.core.outcomes import FailureClass, Refused, Unsent
from execution.core.quiescence import Bounds

CONNECT_S: Final = 5.0
READ_S: Final = 10.0
READ_CONNECTIONS_MAX: Final = 8
KEEP_ALIVE_S: Final = 20.0
OPENED_AHEAD_S: Final = 5.0
"""An older connection may have died unnoticed, which would leave the outcome of its write unknown."""
TCP_USER_TIMEOUT_S: Final = 30
"""Unacknowledged bytes are given up by the kernel after this; the default is about 15 minutes (Linux tcp(7))."""
_HEADERS: Final = {
    "Accept": "application/json",
    "Accept-Encoding": "identity",
    "Connection": "keep-alive",
    "User-Agent": "remit",
}
_CONNECT_ERRORS: Final = (httpcore.NetworkError, httpcore.ProtocolError, httpx.ProxyError, OSError, UnicodeError)
_NO_TLS: Final = context_without_trust()
"""A placeholder for http URLs. It trusts no certificate."""
_FORM: Final = "url must be http(s)://host[:port][/prefix] without credentials or query"
MALFORMED: Final = (ValueError, httpx.InvalidURL)
"""The exceptions that a malformed URL raises."""


class HttpSystem:
    """The base URL, credentials and limits of one external system.

    url: scheme, host, port and an optional path prefix. Plain http requires a loopback host or `plain_http`.
    headers: sent with every request, and excluded from request digests because they contain credentials.
    public_only: refuse a write if the host resolves to a private address.
    at: the IP address for writes, if the caller has already resolved the host.
    ca_file: certificates to trust instead of the operating system's.
    tls: replaces the TLS context that `ca_file` gives, for example to present a client certificate.
    tls_name: the name that the server's certificate must have, if it is not the URL's host.
    reads_max: how many reads are sent at once.
    """

    def __init__(
        self,
        url: str,
        *,
        bounds: Bounds,
        headers: Mapping[str, str],
        connect_s: float = CONNECT_S,
        read_s: float = READ_S,
        body_bytes_max: int = BODY_BYTES_MAX,
        plain_http: bool = False,
        public_only: bool = False,
        at: str | None = None,
        ca_file: str | None = None,
        network: NetworkSettings = DIRECT,
        tls: ssl.SSLContext | None = None,
        tls_name: str = "",
        reads_max: int = READ_CONNECTIONS_MAX,
    ) -> None:
        try:
            base = httpx.URL(url.rstrip("/"))
        except httpx.InvalidURL:  # not a ValueError, and its message includes the URL
            raise ValueError(_FORM) from None
        if base.scheme not in ("http", "https") or not base.host or base.userinfo or base.query or base.fragment:
            raise ValueError(_FORM)
        if base.scheme == "http" and not plain_http and base.host not in LOOPBACK:
            raise ValueError("url must use https, because every request contains credentials")
        self.bounds = bounds
        self.url = str(base)
        self._base = base
        self._headers = httpx.Headers(_HEADERS)
        self._headers.update(headers)
        self._connect_s, self._read_s, self._body_bytes_max = connect_s, read_s, body_bytes_max
        self._public_only, self._at = public_only, at
        self._tls = tls or (tls_context(only=ca_file, also=network.ca_file) if base.scheme == "https" else _NO_TLS)
        self._tls_name = tls_name or base.raw_host.decode()
        self._proxy = network.proxy_for(base.host)
        secure_proxy = self._proxy is not None and self._proxy.url.startswith("https:")
        self._proxy_tls = tls_context(also=network.ca_file) if secure_proxy else None
        self._read_slots = asyncio.Semaphore(reads_max)
        self._pool = ReadPool(self._connect_for_reading, KEEP_ALIVE_S)
        self._opened_ahead: list[tuple[WriteConnection, float]] = []  # with the time until which each may be used

    @property
    def lost_connections(self) -> int:
        """How many pooled connections did not respond. When it rises, those of `follow` may be dead too."""
        return self._pool.losses

    async def get(self, path: str, params: Mapping[str, str] | None = None) -> Reply | NoReply:
        """Read `path`, which starts with a slash and is relative to the base URL. Failures are returned, not raised."""
        request = httpx.Request("GET", self.url + path, params=params, headers=self._headers)
        request.headers.update(trace_fields())
        request.headers["Cache-Control"] = "no-cache, no-store"
        return await self._send_read(request)

    async def read(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> Reply | NoReply:
        """Like `get`, for a request that changes nothing but needs another method, a body or headers."""
        request = self._build_request(method, path, body, headers)
        request.headers["Cache-Control"] = "no-cache, no-store"
        return await self._send_read(request)

    async def follow(self, path: str, headers: Mapping[str, str]) -> AsyncGenerator[bytes]:
        """Read a stream of events on a connection of its own. The caller limits the time and closes the generator.

        It yields an empty line when a response with status 200 begins, and then each line. Any failure ends it.
        """
        connection = await self.open()
        if not isinstance(connection, HttpConnection):
            return
        try:
            request = self._build_request("GET", path, b"", headers)
            lines = stream_lines(request, BorrowedStream(connection.stream), self._body_bytes_max)
            async with contextlib.aclosing(lines):
                async for line in lines:
                    yield line
        finally:
            await connection.release()

    async def try_request(self, method: str, path: str, body: bytes, content_type: str) -> Reply | NoReply:
        """Check whether a request gets through. There is no fence, so `path` must name an object that cannot exist."""
        return await self._send_read(
            self._build_request(method, self.route(path), body, {"Content-Type": content_type})
        )

    def route(self, path: str) -> str:
        """Return the path to send a write to. A subclass overrides this if its API has several entry points."""
        return path

    def _build_request(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> httpx.Request:
        merged = httpx.Headers(self._headers)
        merged.update(trace_fields())
        merged.update(headers)
        return httpx.Request(method, self.url + path, content=body, headers=merged)

    async def _send_read(self, request: httpx.Request) -> Reply | NoReply:
        with awaiting_response():
            # The timeout starts only with a slot, so that a queue of reads does not look like a silent server.
            async with self._read_slots:
                return await self._exchange_read(request)

    async def _exchange_read(self, request: httpx.Request) -> Reply | NoReply:
        if self._proxy is not None and self._base.scheme == "http":  # many proxies open tunnels only for https
            request.extensions["target"] = b"http://" + self._base.netloc + request.url.raw_path
            request.headers.update(_proxy_auth_headers(self._proxy))
        try:
            async with asyncio.timeout(self._read_s):
                return await self._pool.send(lambda connection: connection.exchange(request, self._body_bytes_max))
        except TimeoutError:
            return NoReply(code=ErrorCode.NO_ANSWER_IN_TIME)

    async def _connect_for_reading(self) -> HttpConnection | NoReply:
        try:
            opened = await self._connect(None, public_only=False, tunnel=self._base.scheme == "https")
        except (*_CONNECT_ERRORS, httpcore.TimeoutException) as error:
            return NoReply(code=self._connect_error_code(error), sent=False)
        assert opened is not None, "only `public_only` refuses an address"
        return opened

    def write(
        self,
        method: str,
        path: str,
        body: bytes,
        *,
        judge: Judge,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
        write_s: float | None = None,
    ) -> HttpWrite:
        """Prepare a write.

        `judge` classifies a complete response and may raise `UnreadableResponse`. `write_s` limits the time from the
        first to the last byte of a large body, after which the connection is reset. It is included in the write's
        bounds.
        """
        planned = self.plan(method, path, body, content_type=content_type, headers=headers)
        return HttpWrite(self, self.bounds, {ONLY: planned}, judge, write_s=write_s)

    def write_in_turn(
        self,
        preparations: tuple[PreparatoryRequest, ...],
        effects: Mapping[str, PlannedRequest],
        *,
        judge: Judge,
        within_s: float,
    ) -> HttpWrite:
        """A prepared write of several requests, the last of which begins at most `within_s` after the fence."""
        return HttpWrite(self, multi_request_bounds(self.bounds, within_s), effects, judge, preparations)

    def plan(
        self,
        method: str,
        path: str,
        body: bytes,
        *,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
    ) -> PlannedRequest:
        """Plan one request of a multi-request write."""
        extra = {**({"Content-Type": content_type} if body else {}), **(headers or {})}
        return _PlannedHttpRequest(self._build_request(method, path, body, extra), path, body)

    async def open_ahead(self) -> None:
        """Open the connection that the next `open` returns. If that fails, `open` tries again."""
        await self._close_opened_ahead()
        opened = await self.open()
        if not isinstance(opened, Unsent | Refused):
            self._opened_ahead.append((opened, asyncio.get_running_loop().time() + OPENED_AHEAD_S))

    async def open(self) -> WriteConnection | Unsent | Refused:
        """Open a new connection for one write, including the proxy tunnel and the TLS handshake."""
        while self._opened_ahead:
            unused, until_s = self._opened_ahead.pop()
            if asyncio.get_running_loop().time() < until_s and not unused.closed_by_peer:
                return unused
            await unused.release()
        try:
            async with asyncio.timeout(self._connect_s):
                opened = await self._connect(self._at, public_only=self._public_only, tunnel=True)
                return opened or Refused(failure=FailureClass.PERMANENT, code=ErrorCode.PRIVATE_ADDRESS)
        except TimeoutError, httpcore.TimeoutException:
            return Unsent(code="connect_timeout")
        except _CONNECT_ERRORS as error:
            return Unsent(code=self._connect_error_code(error))

    async def _connect(self, at: str | None, *, public_only: bool, tunnel: bool) -> HttpConnection | None:
        """Connect to the system, or only to its proxy unless `tunnel`. Return None if `public_only` forbids it."""
        host, port = at or self._base.raw_host.decode(), _port_or_default(self._base)
        if self._proxy is not None and public_only:
            # The proxy gets the checked address, because it could resolve the name differently.
            found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
            host = str(found[0][4][0])
            if not is_public(host):
                return None
        via = None if self._proxy is None else httpx.URL(self._proxy.url)
        peer = (host, port) if via is None else (via.host, _port_or_default(via))
        stream = await httpcore.AnyIOBackend().connect_tcp(*peer, socket_options=_socket_options())
        async with contextlib.AsyncExitStack() as on_failure:
            on_failure.push_async_callback(close_stream, stream)
            if self._proxy is not None:
                if self._proxy_tls is not None:
                    stream = await stream.start_tls(self._proxy_tls, server_hostname=peer[0])
                if tunnel:
                    await _open_proxy_tunnel(stream, self._proxy, host, port)
            elif public_only and not is_public(str(stream.get_extra_info("server_addr")[0])):
                return None
            if self._base.scheme == "https":
                stream = await stream.start_tls(self._tls, server_hostname=self._tls_name)
            on_failure.pop_all()
        return HttpConnection(stream)

    def _connect_error_code(self, error: Exception) -> str:
        if is_certificate_error(error):
            return ErrorCode.CERTIFICATE_INVALID
        if isinstance(error, httpx.ProxyError):
            return ErrorCode.PROXY_LOGIN_REFUSED if str(error).startswith("407") else "proxy_refused"
        direct = self._proxy is None or isinstance(error, socket.gaierror)
        return "connect_failed" if direct else "proxy_unreachable"

    async def exchange(
        self,
        planned: PlannedRequest,
        connection: WriteConnection,
        written: Callable[[], None],
        deadline_s: float,
        write_s: float,
    ) -> Reply | NoReply:
        """Send one request of a write on its connection; its last byte leaves within `write_s` of its first."""
        assert isinstance(planned, _PlannedHttpRequest)
        assert isinstance(connection, HttpConnection)
        planned.request.url = httpx.URL(self.url + self.route(planned.path))
        try:
            async with asyncio.timeout(deadline_s):
                return await connection.exchange(planned.request, self._body_bytes_max, written, write_s)
        except TimeoutError:
            return NoReply(code=ErrorCode.NO_ANSWER_IN_TIME)

    async def aclose(self) -> None:
        """Close the pooled connections. Those in use are closed when their read ends."""
        await self._pool.close_idle()
        await self._close_opened_ahead()

    async def _close_opened_ahead(self) -> None:
        while self._opened_ahead:
            await self._opened_ahead.pop()[0].release()


class _PlannedHttpRequest:
    """A request of a write; see `adapters.http.writes.PlannedRequest`."""

    def __init__(self, request: httpx.Request, path: str, body: bytes) -> None:
        self.request, self.path = request, path
        self.digest = hashlib.sha256(b"%b %b\n%b" % (request.method.encode(), request.url.raw_path, body)).hexdigest()


def _port_or_default(url: httpx.URL) -> int:
    return url.port or (443 if url.scheme == "https" else 80)


async def _open_proxy_tunnel(stream: httpcore.AsyncNetworkStream, proxy: Proxy, host: str, port: int) -> None:
    """Ask the proxy on `stream` for a tunnel. Raises httpx.ProxyError, starting with the status, if it refuses."""
    authority = (f"[{host}]:{port}" if ":" in host else f"{host}:{port}").encode()
    headers = [(b"Host", authority), *_proxy_auth_headers(proxy)]
    url = httpcore.URL(scheme=b"http", host=host, port=port, target=authority)
    connection = httpcore.AsyncHTTP11Connection(origin=url.origin, stream=stream)
    response = await connection.handle_async_request(httpcore.Request("CONNECT", url, headers=headers))
    if not 200 <= response.status < 300:
        raise httpx.ProxyError(str(response.status))


def _proxy_auth_headers(proxy: Proxy) -> list[tuple[bytes, bytes]]:
    if proxy.login is None:
        return []
    return [(b"Proxy-Authorization", b"Basic " + base64.b64encode(":".join(proxy.login).encode()))]


def _socket_options() -> list[tuple[int, int, int]]:
    options = [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)]
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        options.append((socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, TCP_USER_TIMEOUT_S * 1000))
    return options
