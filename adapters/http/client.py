"""The httpx client that sends every request to an external system, on a stream that is already open.

Its transport uses `httpcore.AsyncHTTP11Connection`, which has no code to connect. Nothing can therefore reconnect or
retry after the fence. The client keeps no state: it stores no cookies and reads no settings from the environment.
"""

import asyncio
import contextlib
import logging
import math
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextvars import ContextVar
from http.cookiejar import CookieJar
from typing import Final

import httpcore
import httpx

from _remit.error_codes import ErrorCode
from adapters.http.compression import DecompressionError, decompress
from adapters.http.responses import NoReply, Reply, retry_after_s

_STREAM: Final = "remit.stream"
_HEADERS: Final = "remit.headers"
_IS_SENDING: Final = ContextVar("remit.is_sending", default=False)
_STREAM_ERRORS: Final = (httpcore.ProtocolError, httpcore.TimeoutException, httpcore.NetworkError, OSError)


class BorrowedStream(httpcore.AsyncNetworkStream):
    """An open stream for one request. Calls `written` after each write, and stops writing after `write_s`."""

    def __init__(
        self,
        stream: httpcore.AsyncNetworkStream,
        written: Callable[[], None] = lambda: None,
        write_s: float = math.inf,
        received: Callable[[int], None] = lambda size: None,
    ) -> None:
        self._received = received
        self._stream, self._written = stream, written
        self._write_until_s = asyncio.get_running_loop().time() + write_s
        self._unread = b""
        self._broken = False

    @property
    def can_be_reused(self) -> bool:
        """Whether the request and its response were both complete, and no bytes followed the response."""
        return not self._broken and not self._unread

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:  # noqa: ASYNC109 (httpcore's interface)
        """Hold back the last byte received. If the response ends without it, the server sent surplus bytes."""
        data = self._unread or await self._stream.read(max_bytes, timeout)
        end = max(len(data) - 1, 1)
        self._unread = data[end:]
        self._received(len(data) - len(self._unread))
        return data[:end]

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:  # noqa: ASYNC109 (httpcore's interface)
        if buffer:
            left_s = self._write_until_s - asyncio.get_running_loop().time()
            await self._stream.write(buffer, None if math.isinf(left_s) else max(left_s, 0.0))
            self._written()

    async def aclose(self) -> None:
        """Leave closing to the owner, which chooses between a reset and a graceful close."""
        self._broken = True


async def send(request: httpx.Request, stream: BorrowedStream, body_bytes_max: int) -> Reply | NoReply:
    """Send the request and read its response. Failures are returned, not raised."""
    request.extensions[_STREAM] = stream
    body = bytearray()
    try:
        async with contextlib.aclosing(await _start(request)) as response:
            async for part in response.aiter_raw():  # httpx's own decompression has no size limit
                body += part
                if len(body) > body_bytes_max:
                    return NoReply(code=ErrorCode.ANSWER_TOO_LARGE, status=response.status_code)
    except _STREAM_ERRORS:
        return NoReply(code=ErrorCode.CONNECTION_LOST)
    headers = dict(httpx.Headers(response.extensions[_HEADERS]).items())
    try:
        plain = decompress(bytes(body), headers.get("content-encoding", ""), body_bytes_max)
    except DecompressionError as error:
        return NoReply(code=str(error), status=response.status_code)
    return Reply(
        status=response.status_code,
        body=plain,
        retry_after_s=retry_after_s(headers.get("retry-after"), headers.get("date")),
        headers=headers,
        last=response.http_version != "HTTP/1.1" or "close" in headers.get("connection", "").lower(),
    )


async def stream_lines(request: httpx.Request, stream: BorrowedStream, line_bytes_max: int) -> AsyncGenerator[bytes]:
    """Yield an empty line when a response with status 200 begins, and then its lines. Any failure ends them."""
    request.extensions[_STREAM] = stream
    with contextlib.suppress(*_STREAM_ERRORS):
        async with contextlib.aclosing(await _start(request)) as response:
            if response.status_code != 200:
                return
            yield b""
            unfinished = b""
            async for part in response.aiter_raw():
                *lines, unfinished = (unfinished + part).split(b"\n")
                for line in lines:
                    yield line
                if len(unfinished) > line_bytes_max:
                    return


async def _start(request: httpx.Request) -> httpx.Response:
    """httpx logs each URL, which can hold a token. A program that embeds Remit may not have silenced that logger."""
    outer = _IS_SENDING.set(True)
    try:
        return await _CLIENT.send(request, stream=True)
    finally:
        _IS_SENDING.reset(outer)


class _OpenStreamTransport(httpx.AsyncBaseTransport):
    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        target = request.extensions.get("target") or request.url.raw_path
        url = httpcore.URL(
            scheme=request.url.raw_scheme, host=request.url.raw_host, port=request.url.port, target=target
        )
        connection = httpcore.AsyncHTTP11Connection(url.origin, request.extensions[_STREAM])
        response = await connection.handle_async_request(
            httpcore.Request(request.method, url, headers=request.headers.raw, content=request.content)
        )
        # httpx parses Location even if it does not follow the redirect, and would lose a response with a malformed one.
        headers = [(name, value) for name, value in response.headers if name.lower() != b"location"]
        extensions = {**response.extensions, _HEADERS: response.headers}
        return httpx.Response(response.status, headers=headers, stream=_ResponseStream(response), extensions=extensions)


class _ResponseStream(httpx.AsyncByteStream):
    def __init__(self, response: httpcore.Response) -> None:
        self._response = response

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self._response.aiter_stream()

    async def aclose(self) -> None:
        await self._response.aclose()


class _NoCookies(CookieJar):
    def extract_cookies(self, response: object, request: object) -> None:
        """Ignore the response's cookies."""


_CLIENT: Final = httpx.AsyncClient(
    transport=_OpenStreamTransport(),
    cookies=_NoCookies(),
    trust_env=False,
    timeout=None,  # noqa: S113 (callers limit the time of the whole exchange)
)
logging.getLogger("httpx").addFilter(lambda record: not _IS_SENDING.get())
