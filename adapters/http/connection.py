"""HTTP/1.1 on one stream that is already open. Nothing here can connect or retry."""

import contextlib
import math
import selectors
import socket
import struct
from collections.abc import Callable
from typing import Final

import httpcore
import httpx

from adapters.http.client import BorrowedStream, send
from adapters.http.responses import NoReply, Reply

_ABORT: Final = struct.pack("ii", 1, 0)
_GRACEFUL: Final = struct.pack("ii", 0, 0)
_TCP_ESTABLISHED: Final = 1
_Selector: Final = getattr(selectors, "PollSelector", selectors.SelectSelector)


class HttpConnection:
    """Implements `adapters.http.writes.WriteConnection`. `reusable`: the last exchange allows another one."""

    def __init__(self, stream: httpcore.AsyncNetworkStream) -> None:
        self.stream = stream
        self.reusable = False
        self.received_bytes = 0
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
        self._set_linger(_ABORT)

    def graceful(self) -> None:
        self._set_linger(_GRACEFUL)

    async def release(self) -> None:
        await close_stream(self.stream)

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
        stream = BorrowedStream(self.stream, written, write_s, self._count_received)
        reply = await send(request, stream, body_bytes_max)
        self.reusable = isinstance(reply, Reply) and stream.can_be_reused
        return reply

    def _count_received(self, size: int) -> None:
        self.received_bytes += size

    def _set_linger(self, how: bytes) -> None:
        with contextlib.suppress(OSError):  # the peer may have closed the socket already
            self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, how)


async def close_stream(stream: httpcore.AsyncNetworkStream) -> None:
    """Close a stream, ignoring errors."""
    with contextlib.suppress(httpcore.NetworkError, OSError):
        await stream.aclose()
