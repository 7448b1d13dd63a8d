"""The keep-alive connections that reads share.

After sleep or a change of network, a pooled connection looks open but never responds. That cannot be told from a slow
server, so the read is sent once more on a new connection while the first keeps waiting. Writes never come here.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from adapters.http.connection import HttpConnection
from adapters.http.responses import NoReply, Reply

SILENCE_S: Final = 2.5
"""How long a pooled connection may stay silent before a new one is tried."""
_CANCEL_AGAIN_S: Final = 0.1
_Request = Callable[[HttpConnection], Awaitable[Reply | NoReply]]
_Exchange = asyncio.Task[Reply | NoReply]


class ReadPool:
    """Sends reads. The caller limits their number and their time. `losses` counts the connections found dead."""

    def __init__(self, connect: Callable[[], Awaitable[HttpConnection | NoReply]], keep_alive_s: float) -> None:
        self.losses = 0
        self._connect = connect
        self._keep_alive_s = keep_alive_s
        self._idle: list[tuple[HttpConnection, float]] = []  # with the time until which each may be reused

    async def send(self, request: _Request) -> Reply | NoReply:
        """Return the response. Failures are returned, not raised."""
        pooled = await self._take_idle()
        if pooled is None:
            return await self._exchange(request, None)
        received_before = pooled.received_bytes
        first = asyncio.create_task(self._exchange(request, pooled))
        try:
            await asyncio.wait([first], timeout=SILENCE_S)
            if pooled.received_bytes > received_before:
                return await first
            return await self._race_new_connection(request, first)
        finally:
            await _stop(first)
            if pooled.received_bytes == received_before:
                self.losses += 1

    async def close_idle(self) -> None:
        """Close the pooled connections. Those in use are closed when their read ends."""
        idle = self._idle
        self._idle = []
        for connection, _ in idle:
            await connection.release()

    async def _race_new_connection(self, request: _Request, first: _Exchange) -> Reply | NoReply:
        await self.close_idle()  # whatever killed one connection has probably killed the others
        second = asyncio.create_task(self._exchange(request, None))
        try:
            await asyncio.wait([first, second], return_when=asyncio.FIRST_COMPLETED)
            # A busy server may turn the second request away and still answer the first.
            if second.done() and _is_served(second.result()):
                return second.result()
            reply = await first
            if isinstance(reply, Reply):
                return reply
            return await second
        finally:
            await _stop(second)

    async def _exchange(self, request: _Request, pooled: HttpConnection | None) -> Reply | NoReply:
        pool = self._idle  # `close_idle` replaces it
        connection = pooled or await self._connect()
        if isinstance(connection, NoReply):
            return connection
        now_s = asyncio.get_running_loop().time
        started_s = now_s()
        try:
            return await request(connection)
        finally:
            # On a pooled connection, a server this slow would get every read twice.
            is_prompt = now_s() - started_s < SILENCE_S
            if connection.reusable and is_prompt and pool is self._idle:
                pool.append((connection, now_s() + self._keep_alive_s))
            else:
                await connection.release()

    async def _take_idle(self) -> HttpConnection | None:
        while self._idle and self._idle[0][1] < asyncio.get_running_loop().time():
            await self._idle.pop(0)[0].release()
        while self._idle:
            connection, _ = self._idle.pop()
            if connection.idle:
                return connection
            await connection.release()
        return None


def _is_served(reply: Reply | NoReply) -> bool:
    return isinstance(reply, Reply) and reply.status != 429 and reply.status < 500


async def _stop(exchange: _Exchange) -> None:
    while exchange.cancel():  # anyio can swallow a cancellation that arrives just as a connection opens
        await asyncio.wait([exchange], timeout=_CANCEL_AGAIN_S)
