"""The HTTP client for external systems. No other adapter module opens HTTP connections.

Reads share one keep-alive client per system. Each write has its own connection, which is fully opened (proxy tunnel and
TLS included) before the fence:

    write = system.write(method, path, body, judge=...)
    await write.connect()        # before the fence; returns None or Unsent
    ...                          # the engine commits the attempt
    await write.send(20.0)       # on that connection only
    await write.close()          # resets an abandoned connection, so the kernel stops delivering the request

The client never connects after the fence, retries, follows redirects, stores cookies or takes a proxy from the
environment. Every body, header and wait has a limit. Adapters report stable codes, never the text of a response.

A write is `Unsent` if there was no connection or the peer closed it before the first byte. Any later failure is `Lost`.
A complete response is classified by the system's adapter, which falls back to `responses.undocumented`.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import hashlib
import math
import socket
import ssl
import struct
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from http.cookiejar import CookieJar, DefaultCookiePolicy
from typing import Any, Final

import httpcore
import httpx

from adapters.transport.addresses import is_public
from adapters.transport.compression import Undecodable, decompress
from adapters.transport.network import DIRECT, LOOPBACK, Network, Proxy, is_certificate_error, tls_context
from adapters.transport.responses import BODY_BYTES_MAX, NoReply, Reply, retry_after_s
from adapters.transport.writes import ONLY, Connection, HttpWrite, Judge, Planned, Preparation, bounds_in_turn
from execution.core.outcomes import FailureClass, Refused, Unsent
from execution.core.quiescence import Bounds

CONNECT_S: Final = 5.0
READ_S: Final = 10.0
READ_CONNECTIONS_MAX: Final = 8
KEEP_ALIVE_S: Final = 20.0
TCP_USER_TIMEOUT_S: Final = 30
"""Unacknowledged bytes are given up by the kernel after this; the default is about 15 minutes (Linux tcp(7))."""
_ABORT: Final = struct.pack("ii", 1, 0)
_GRACEFUL: Final = struct.pack("ii", 0, 0)
_TCP_ESTABLISHED: Final = 1
_NO_TLS: Final = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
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
        network: Network = DIRECT,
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
        self._headers = {"Accept-Encoding": "identity", "User-Agent": "remit", "Accept": "application/json", **headers}
        self._connect_s, self._read_s, self._body_bytes_max = connect_s, read_s, body_bytes_max
        self._public_only, self._at = public_only, at
        self._tls = tls_context(only=ca_file, also=network.ca_file) if base.scheme == "https" else _NO_TLS
        self._proxy = network.proxy_for(base.host)
        secure_proxy = self._proxy is not None and self._proxy.url.startswith("https:")
        self._proxy_tls = tls_context(also=network.ca_file) if secure_proxy else None
        self._reader: httpx.AsyncClient | None = None
        self._writer = _client(_OnePreparedConnection(self._tls), self._headers)

    async def get(self, path: str, params: Mapping[str, str] | None = None) -> Reply | NoReply:
        """Read `path`, which starts with a slash and is relative to the base URL. Failures are returned, not raised."""
        reader = self._read_client()
        request = reader.build_request("GET", self.url + path, params=params)
        request.headers["Cache-Control"] = "no-cache, no-store"
        return await self._exchange(reader, request, self._read_s)

    async def read(self, method: str, path: str, body: bytes, headers: Mapping[str, str]) -> Reply | NoReply:
        """Like `get`, for a request that changes nothing but needs another method, a body or headers."""
        reader = self._read_client()
        request = reader.build_request(method, self.url + path, content=body, headers=headers)
        request.headers["Cache-Control"] = "no-cache, no-store"
        return await self._exchange(reader, request, self._read_s)

    async def try_request(self, method: str, path: str, body: bytes, content_type: str) -> Reply | NoReply:
        """Check whether a request gets through. There is no fence, so `path` must name an object that cannot exist."""
        reader, headers = self._read_client(), {"Content-Type": content_type}
        request = reader.build_request(method, self.url + self.route(path), content=body, headers=headers)
        return await self._exchange(reader, request, self._read_s)

    def route(self, path: str) -> str:
        """Return the path to send a write to. A subclass overrides this if its API has several entry points."""
        return path

    def _read_client(self) -> httpx.AsyncClient:
        if self._reader is None:
            limits = httpx.Limits(max_connections=READ_CONNECTIONS_MAX, keepalive_expiry=KEEP_ALIVE_S)
            proxy = (
                None
                if self._proxy is None
                else httpx.Proxy(self._proxy.url, auth=self._proxy.login, ssl_context=self._proxy_tls)
            )
            transport = httpx.AsyncHTTPTransport(
                verify=self._tls, trust_env=False, retries=0, limits=limits, proxy=proxy
            )
            self._reader = _client(transport, self._headers)
        return self._reader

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

        `judge` classifies a complete response and may raise `Unreadable`. `write_s` limits the time from the first
        to the last byte of a large body, after which the connection is reset. It is included in the write's bounds.
        """
        planned = self.plan(method, path, body, content_type=content_type, headers=headers)
        return HttpWrite(self, self.bounds, {ONLY: planned}, judge, write_s=write_s)

    def write_in_turn(
        self, preparations: tuple[Preparation, ...], effects: Mapping[str, Planned], *, judge: Judge, within_s: float
    ) -> HttpWrite:
        """A prepared write of several requests, the last of which begins at most `within_s` after the fence."""
        return HttpWrite(self, bounds_in_turn(self.bounds, within_s), effects, judge, preparations)

    def plan(
        self,
        method: str,
        path: str,
        body: bytes,
        *,
        content_type: str = "application/json",
        headers: Mapping[str, str] | None = None,
    ) -> Planned:
        """Plan one request of a multi-request write."""
        extra = {**({"Content-Type": content_type} if body else {}), **(headers or {})}
        return _Planned(self._writer.build_request(method, self.url + path, content=body, headers=extra), path, body)

    async def open(self) -> Connection | Unsent | Refused:
        """Open a new connection for one write, including the proxy tunnel and the TLS handshake."""
        try:
            async with asyncio.timeout(self._connect_s), contextlib.AsyncExitStack() as on_failure:
                stream = await self._connect(on_failure)
                if stream is None:
                    return Refused(failure=FailureClass.PERMANENT, code="private_address")
                on_failure.pop_all()
                return _Connection(stream)
        except (TimeoutError, httpcore.TimeoutException):
            return Unsent(code="connect_timeout")
        except (httpcore.NetworkError, httpcore.ProtocolError, httpx.ProxyError, OSError, UnicodeError) as error:
            return Unsent(code=self._connect_error(error))

    async def _connect(self, on_failure: contextlib.AsyncExitStack) -> httpcore.AsyncNetworkStream | None:
        """Return a stream to the system, or None if `public_only` forbids its address."""
        target = httpx.URL(self.url)
        host, port = self._at or target.raw_host.decode(), _port(target)
        if self._proxy is not None and self._public_only:
            # The proxy gets the checked address, because it could resolve the name differently.
            found = await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)
            host = str(found[0][4][0])
            if not is_public(host):
                return None
        via = None if self._proxy is None else httpx.URL(self._proxy.url)
        peer = (host, port) if via is None else (via.host, _port(via))
        stream = await httpcore.AnyIOBackend().connect_tcp(*peer, socket_options=_socket_options())
        on_failure.push_async_callback(_release, stream)
        if self._proxy is not None:
            if self._proxy_tls is not None:
                stream = await stream.start_tls(self._proxy_tls, server_hostname=peer[0])
            await _tunnel(stream, self._proxy, host, port)
        elif self._public_only and not is_public(str(stream.get_extra_info("server_addr")[0])):
            return None
        return await stream.start_tls(self._tls, server_hostname=target.host) if target.scheme == "https" else stream

    def _connect_error(self, error: Exception) -> str:
        if is_certificate_error(error):
            return "certificate_invalid"
        if isinstance(error, httpx.ProxyError):
            return "proxy_login_refused" if str(error).startswith("407") else "proxy_refused"
        direct = self._proxy is None or isinstance(error, socket.gaierror | httpx.PoolTimeout)
        return "connect_failed" if direct else "proxy_unreachable"

    async def exchange(
        self, planned: Planned, connection: Connection, written: Callable[[], None], deadline_s: float, write_s: float
    ) -> Reply | NoReply:
        """Send one request of a write on its connection; its last byte leaves within `write_s` of its first."""
        assert isinstance(planned, _Planned)
        assert isinstance(connection, _Connection)
        planned.request.url = httpx.URL(self.url + self.route(planned.path))
        planned.request.extensions["stream"] = _Opened(connection.stream, written, write_s)
        return await self._exchange(self._writer, planned.request, deadline_s)

    async def aclose(self) -> None:
        """Close the pooled connections."""
        if self._reader is not None:
            await self._reader.aclose()
            self._reader = None

    async def _exchange(self, client: httpx.AsyncClient, request: httpx.Request, deadline_s: float) -> Reply | NoReply:
        try:
            async with asyncio.timeout(deadline_s):
                response = await client.send(request, stream=True)
                try:
                    return await self._collect(response)
                finally:
                    await response.aclose()
        except (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.ProxyError) as error:
            return NoReply(code=self._connect_error(error), sent=False)
        except (TimeoutError, httpx.TimeoutException):
            return NoReply(code="no_answer_in_time")
        except (httpx.HTTPError, httpx.InvalidURL, OSError):
            return NoReply(code="connection_lost")

    async def _collect(self, response: httpx.Response) -> Reply | NoReply:
        body = bytearray()
        async for part in response.aiter_raw():
            body += part
            if len(body) > self._body_bytes_max:
                return NoReply(code="answer_too_large", status=response.status_code)
        try:
            plain = decompress(bytes(body), response.headers.get("content-encoding", ""), self._body_bytes_max)
        except Undecodable as error:
            return NoReply(code=str(error), status=response.status_code)
        return Reply(
            status=response.status_code,
            body=plain,
            retry_after_s=retry_after_s(response.headers.get("retry-after"), response.headers.get("date")),
            headers=dict(response.headers),
            last=response.http_version != "HTTP/1.1" or "close" in response.headers.get("connection", "").lower(),
        )


class _Planned:
    """A request of a write; see `adapters.transport.writes.Planned`."""

    def __init__(self, request: httpx.Request, path: str, body: bytes) -> None:
        self.request, self.path = request, path
        self.digest = hashlib.sha256(b"%b %b\n%b" % (request.method.encode(), request.url.raw_path, body)).hexdigest()


class _Connection:
    """A connection of a write; see `adapters.transport.writes.Connection`."""

    def __init__(self, stream: httpcore.AsyncNetworkStream) -> None:
        self.stream = stream

    @property
    def closed_by_peer(self) -> bool:
        """Whether the peer has hung up before the first byte was written: then writing none proves `Unsent`."""
        if not hasattr(socket, "TCP_INFO"):
            return False
        try:
            info = self.stream.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)
        except OSError:
            return True
        return bool(info[0] != _TCP_ESTABLISHED)

    @property
    def idle(self) -> bool:
        return not (self.closed_by_peer or self.stream.get_extra_info("is_readable"))

    def abortive(self) -> None:
        self._linger(_ABORT)

    def graceful(self) -> None:
        self._linger(_GRACEFUL)

    async def release(self) -> None:
        await _release(self.stream)

    def _linger(self, how: bytes) -> None:
        with contextlib.suppress(OSError):  # the peer may have taken the socket down already
            self.stream.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, how)


class _OnePreparedConnection(httpx.AsyncBaseTransport):
    """Sends each request on the stream in its extensions, and never opens a connection."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self._tls = tls  # the handshake is done; this stops httpcore from loading its own context

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        stream = request.extensions.get("stream")
        if stream is None:
            raise httpx.ConnectError("a write needs a connection that was opened before its fence", request=request)
        url = httpcore.URL(
            scheme=request.url.raw_scheme, host=request.url.raw_host, port=request.url.port, target=request.url.raw_path
        )
        connection = httpcore.AsyncHTTPConnection(
            origin=url.origin,
            ssl_context=self._tls,
            network_backend=_OnlyThis(stream),
        )
        try:
            answer = await connection.handle_async_request(
                httpcore.Request(method=request.method, url=url, headers=request.headers.raw, content=request.stream)
            )
        except (httpcore.TimeoutException, httpcore.NetworkError, httpcore.ProtocolError) as error:
            raise httpx.ReadError("lost", request=request) from error
        spoken = {"http_version": answer.extensions["http_version"]}
        body = _Body(answer.stream, connection)
        return httpx.Response(answer.status, headers=answer.headers, stream=body, extensions=spoken)


class _OnlyThis(httpcore.AsyncNetworkBackend):
    """Hands out one opened stream, once."""

    def __init__(self, stream: httpcore.AsyncNetworkStream) -> None:
        self._stream: httpcore.AsyncNetworkStream | None = stream

    async def connect_tcp(
        self,
        host: str,
        port: int,
        timeout: float | None = None,  # noqa: ASYNC109 (httpcore's signature)
        local_address: str | None = None,
        socket_options: Iterable[Any] | None = None,
    ) -> httpcore.AsyncNetworkStream:
        stream, self._stream = self._stream, None
        if stream is None:
            raise httpcore.ConnectError("no connection may be opened after the fence")
        return stream

    async def sleep(self, seconds: float) -> None:
        raise httpcore.ConnectError("nothing is retried after the fence")


class _Opened(httpcore.AsyncNetworkStream):
    """A connected stream with its TLS handshake done. Writing stops after `write_s`."""

    def __init__(self, stream: httpcore.AsyncNetworkStream, written: Callable[[], None], write_s: float) -> None:
        self._stream = stream
        self._written = written
        self._write_until_s = asyncio.get_running_loop().time() + write_s

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:  # noqa: ASYNC109 (httpcore's signature)
        return await self._stream.read(max_bytes, timeout)

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:  # noqa: ASYNC109 (httpcore's signature)
        left_s = self._write_until_s - asyncio.get_running_loop().time()
        await self._stream.write(buffer, timeout if math.isinf(left_s) else max(left_s, 0.0))
        self._written()

    async def aclose(self) -> None:
        """Do nothing. The stream's owner closes it, knowing whether a response is outstanding."""

    async def start_tls(
        self,
        ssl_context: ssl.SSLContext,
        server_hostname: str | None = None,
        timeout: float | None = None,  # noqa: ASYNC109 (httpcore's signature)
    ) -> httpcore.AsyncNetworkStream:
        return self

    def get_extra_info(self, info: str) -> Any:
        return self._stream.get_extra_info(info)


class _Body(httpx.AsyncByteStream):
    def __init__(self, stream: Any, connection: httpcore.AsyncHTTPConnection) -> None:
        self._stream, self._connection = stream, connection

    async def __aiter__(self) -> AsyncIterator[bytes]:
        try:
            async for part in self._stream:
                yield part
        except (httpcore.TimeoutException, httpcore.NetworkError, httpcore.ProtocolError) as error:
            raise httpx.ReadError("lost") from error

    async def aclose(self) -> None:
        await self._stream.aclose()
        await self._connection.aclose()


def _client(transport: httpx.AsyncBaseTransport, headers: Mapping[str, str]) -> httpx.AsyncClient:
    """No proxies or netrc from the environment, no redirects, no cookies; time limits are the caller's."""
    jar = CookieJar(policy=DefaultCookiePolicy(allowed_domains=[]))
    return httpx.AsyncClient(
        transport=transport,
        headers=headers,
        cookies=jar,
        trust_env=False,
        follow_redirects=False,
        timeout=None,  # noqa: S113 (every exchange runs under a total deadline)
    )


def _port(url: httpx.URL) -> int:
    return url.port or (443 if url.scheme == "https" else 80)


async def _tunnel(stream: httpcore.AsyncNetworkStream, proxy: Proxy, host: str, port: int) -> None:
    """Ask the proxy on `stream` for a tunnel. Raises httpx.ProxyError, starting with the status, if it refuses."""
    authority = (f"[{host}]:{port}" if ":" in host else f"{host}:{port}").encode()
    headers = [(b"Host", authority)]
    if proxy.login is not None:
        headers.append((b"Proxy-Authorization", b"Basic " + base64.b64encode(":".join(proxy.login).encode())))
    url = httpcore.URL(scheme=b"http", host=host, port=port, target=authority)
    connection = httpcore.AsyncHTTP11Connection(origin=url.origin, stream=stream)
    response = await connection.handle_async_request(httpcore.Request("CONNECT", url, headers=headers))
    if not 200 <= response.status < 300:
        raise httpx.ProxyError(str(response.status))


def _socket_options() -> list[tuple[int, int, int]]:
    options = [(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)]
    if hasattr(socket, "TCP_USER_TIMEOUT"):
        options.append((socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, TCP_USER_TIMEOUT_S * 1000))
    return options


async def _release(stream: httpcore.AsyncNetworkStream | None) -> None:
    if stream is not None:
        with contextlib.suppress(httpcore.NetworkError, OSError):
            await stream.aclose()
