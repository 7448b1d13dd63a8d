"""Bus messages over PostgreSQL LISTEN/NOTIFY, which delivers each to every process.

A process sends and listens on one extra connection. NOTIFY holds a server-wide lock until its transaction has
committed, so sending it in a journal transaction would serialize the disk flushes of all processes.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field
from typing import Any, Final

import anyio
from psycopg import AsyncConnection, sql
from sqlalchemy import URL

from execution.store.connection import Statement
from execution.store.drivers import logins
from execution.store.drivers.postgresql import connection_parameters

PAYLOAD_BYTES_MAX: Final = 7_999
POOLED: Final = "LISTEN does not work through a connection pooler; set REMIT_BUS_URL to a direct connection or to NATS"


@dataclass(frozen=True, slots=True)
class NotifyChannel:
    """One installation's channel. `sender` and `listener` may be the same connection."""

    name: str
    sender: AsyncConnection[Any]
    listener: AsyncConnection[Any]
    is_queue = False
    _turn: asyncio.Lock = field(default_factory=asyncio.Lock, init=False)
    _idle: set[anyio.CancelScope] = field(default_factory=set, init=False)

    async def send(self, messages: Sequence[bytes]) -> None:
        """Send the messages."""
        for waiting in self._idle:
            waiting.cancel()
        async with self._turn:
            for query in notify_queries(self.name, messages):
                await self.sender.execute(*query)

    async def receive(self, wait_s: float) -> Sequence[bytes]:
        """Return the lines of the next notifications. It returns early when `send` needs the connection."""
        waiting = anyio.CancelScope()
        self._idle.add(waiting)
        try:
            async with self._turn:
                if lines := await self._take_received_notifications():
                    return lines
                with anyio.move_on_after(wait_s) as silence, waiting:
                    await anyio.wait_readable(self.listener.fileno())
                if silence.cancelled_caught:
                    await self.listener.execute("SELECT 1")
                return await self._take_received_notifications()
        finally:
            self._idle.discard(waiting)

    async def _take_received_notifications(self) -> list[bytes]:
        """Take what has arrived, including the notifications that psycopg received during a statement."""
        return [
            line async for found in self.listener.notifies(timeout=0) for line in found.payload.encode().splitlines()
        ]


def notify_queries(name: str, messages: Sequence[bytes]) -> list[Statement]:
    """Return the queries that send the messages as lines, in as few notifications as fit."""
    size = PAYLOAD_BYTES_MAX // (max(map(len, messages)) + 1)
    payloads = (b"\n".join(messages[start : start + size]).decode() for start in range(0, len(messages), size))
    return [("SELECT pg_notify(%s, %s)", (name, payload)) for payload in payloads]


@asynccontextmanager
async def connect(url: URL, name: str, *, listen: bool) -> AsyncIterator[NotifyChannel]:
    """Connect to the channel `name`. Raises ConnectionError behind a connection pooler."""
    async with AsyncExitStack() as stack:
        connection = await _open_connection(url, stack)
        # A pooler reports its own process ID. It accepts LISTEN, but passes the notifications to other clients.
        if await (await connection.execute("SELECT pg_backend_pid()")).fetchone() != (connection.info.backend_pid,):
            raise ConnectionError(POOLED)
        if listen:
            await connection.execute(sql.SQL("LISTEN {}").format(sql.Identifier(name)))
        yield NotifyChannel(name, connection, connection)


async def _open_connection(url: URL, stack: AsyncExitStack) -> AsyncConnection[Any]:
    options: dict[str, Any] = {"autocommit": True, "prepare_threshold": None}
    connection = await logins.connect_async(
        url, lambda: AsyncConnection.connect(**connection_parameters(url), **options)
    )
    stack.push_async_callback(connection.close)
    return connection
