"""HTTP/1.1 on one stream that is already open. Nothing here can connect or retry.

h11 implements the protocol, as it does under httpx. Using it directly saves most of a request's CPU time.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import selectors
import socket
import struct
from collections.abc import Callable
from typing import Final

import h11
import httpcore
import httpx

from adapters.transport.compression import Undecodable, decompress
from adapters.transport.responses import NoReply, Reply, retry_after_s

HEAD_BYTES_MAX: Final = 100 * 1024
_READ_BYTES: Final = 64 * 1024
_ABORT: Final = struct.pack("ii", 1, 0)
_GRACEFUL: Final = struct.pack("ii", 0, 0)
_TCP_ESTABLISHED: Final = 1
_Selector: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)


class HttpConnection:
    """Implements `adapters.transport.writes.Connection`. `reusable`: the last exchange allows another one."""

    def __init__(self, stream: httpcore.AsyncNetworkStream) -> None:
        self.stream = stream
        self.reusable = False
        self._socket = stream.get_extra_info("socket")

    @property
    def closed_by_peer(self) -> bool:
        """Whether the peer has closed the connection. Writing nothing to it then proves `Unsent`."""
        if not hasattr(socket, "TCP_INFO"):
            return False
        try:
            info = self._socket.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)
        except OSError:
            return True
        return bool(info[0] != _TCP_ESTABLISHED)

    @property
    def idle(self) -> bool:
        """Whether the connection is open and the peer has sent nothing since the last response."""
        if self.closed_by_peer or self._socket.fileno() < 0:
            return False
        with _Selector() as selector:
            selector.register(self._socket, selectors.EVENT_READ)
            return not selector.select(0)

    def abortive(self) -> None:
        self._linger(_ABORT)

    def graceful(self) -> None:
        self._linger(_GRACEFUL)

    async def release(self) -> None:
        await release(self.stream)

    async def exchange(
        self,
        request: httpx.Request,
        body_bytes_max: int,
        written: Callable[[], None] = lambda: None,
        write_s: float = math.inf,
    ) -> Reply | NoReply:
        """Send the request and read its response. The caller limits the total time.

        `written` is called whenever bytes were written, and writing stops after `write_s`.
        """
        self.reusable = False
        protocol = h11.Connection(h11.CLIENT, max_incomplete_event_size=HEAD_BYTES_MAX)
        target = request.extensions.get("target") or request.url.raw_path
        try:
            head = h11.Request(method=request.method, target=target, headers=request.headers.raw)
            parts = [protocol.send(event) for event in (head, h11.Data(request.content), h11.EndOfMessage())]
            complete = await self._write([part for part in parts if part], written, write_s)
            reply = await self._read(protocol, body_bytes_max)
        except (h11.ProtocolError, httpcore.TimeoutException, httpcore.NetworkError, OSError):
            return NoReply(code="connection_lost")
        ended = protocol.our_state is protocol.their_state is h11.DONE
        self.reusable = complete and ended and protocol.trailing_data == (b"", False)
        return reply

    async def _write(self, parts: list[bytes], written: Callable[[], None], write_s: float) -> bool:
        """Return False if the server stopped reading. It may still have responded, for example with 413."""
        now_s = asyncio.get_running_loop().time
        until_s = now_s() + write_s
        try:
            for part in parts:
                await self.stream.write(part, None if math.isinf(write_s) else max(until_s - now_s(), 0.0))
                written()
        except httpcore.WriteError:
            return False
        return True

    async def _read(self, protocol: h11.Connection, body_bytes_max: int) -> Reply | NoReply:
        while isinstance(head := await self._next_event(protocol), h11.InformationalResponse):
            continue
        if not isinstance(head, h11.Response):
            return NoReply(code="connection_lost")
        body = bytearray()
        while isinstance(part := await self._next_event(protocol), h11.Data):  # h11 raises if the body is cut off
            body += part.data
            if len(body) > body_bytes_max:
                return NoReply(code="answer_too_large", status=head.status_code)
        headers = dict(httpx.Headers(head.headers.raw_items()).items())
        try:
            plain = decompress(bytes(body), headers.get("content-encoding", ""), body_bytes_max)
        except Undecodable as error:
            return NoReply(code=str(error), status=head.status_code)
        return Reply(
            status=head.status_code,
            body=plain,
            retry_after_s=retry_after_s(headers.get("retry-after"), headers.get("date")),
            headers=headers,
            last=head.http_version != b"1.1" or "close" in headers.get("connection", "").lower(),
        )

    async def _next_event(self, protocol: h11.Connection) -> object:
        while (event := protocol.next_event()) is h11.NEED_DATA:
            protocol.receive_data(await self.stream.read(_READ_BYTES))
        return event

    def _linger(self, how: bytes) -> None:
        with contextlib.suppress(OSError):  # the peer may have closed the socket already
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, how)


async def release(stream: httpcore.AsyncNetworkStream) -> None:
    """Close a stream, ignoring errors."""
    with contextlib.suppress(httpcore.NetworkError, OSError):
        await stream.aclose()
