"""The bus between processes, over PostgreSQL LISTEN/NOTIFY or NATS JetStream.

The connection is made in the background and remade after any error. While there is none, messages stay in the process
that published them, so workers find new commands through their outbox relay and their sweep.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Final, Protocol

import anyio

from execution.bus.memory import WAITING_MAX, MemoryBus
from execution.core.command import Due

TIMEOUT_S: Final = 15.0
IDLE_S: Final = 5.0
"""How long to wait for messages before checking that the connection still works."""
RECONNECT_MIN_S: Final = 0.1
RECONNECT_MAX_S: Final = 5.0
BUSY_POLL_S: Final = 0.01
SEND_BATCH: Final = 500
MESSAGE_BYTES_MAX: Final = 512

log = logging.getLogger("remit.bus")


class Channel(Protocol):
    """An open connection to the server that carries the messages. Any exception ends it."""

    @property
    def is_queue(self) -> bool:
        """Whether a message that this process receives is withheld from the others."""
        ...

    async def send(self, messages: Sequence[bytes]) -> None:
        """Send single-line ASCII messages."""
        ...

    async def receive(self, wait_s: float) -> Sequence[bytes]:
        """Return the next messages. If none arrives in time, check the connection and return nothing."""
        ...


class NetworkBus:
    """One process's end of the bus. `name` is logged. A process without a worker passes `consume=False`.

    While `is_busy()`, nothing is taken from a work queue, and a queued saga is held back for `head_start_s` so that
    idle workers claim it first. It is not held longer, because it may be for a system that has capacity.
    """

    def __init__(
        self,
        connect: Callable[[], AbstractAsyncContextManager[Channel]],
        name: str,
        *,
        consume: bool = True,
        head_start_s: float = 1.0,
    ) -> None:
        self.is_busy: Callable[[], bool] = lambda: False
        self.connected = False
        self._connect = connect
        self._name = name
        self._running = anyio.CancelScope()
        self._consume = consume
        self._head_start_s = head_start_s
        self._incoming = MemoryBus()
        self._arrived_s: dict[str, float] = {}
        self._wanted = asyncio.Event()
        self._outgoing: asyncio.Queue[Due] = asyncio.Queue(WAITING_MAX)

    def publish(self, due: Due) -> None:
        """Wake any worker."""
        if self.connected and not self._outgoing.full():
            self._outgoing.put_nowait(due)
        else:
            self.enqueue(due)

    def enqueue(self, due: Due) -> None:
        """Wake the worker in this process."""
        if self._consume and len(self._arrived_s) < WAITING_MAX and due.root_id not in self._arrived_s:
            self._arrived_s[due.root_id] = anyio.current_time()
            self._incoming.publish(due)
            self._wanted.clear()

    async def next(self) -> Due:
        """Wait for the next saga."""
        if not self._arrived_s:
            self._wanted.set()
        try:
            due = await self._incoming.next()
        finally:
            self._wanted.clear()
        until_s = self._arrived_s.pop(due.root_id) + self._head_start_s
        while anyio.current_time() < until_s and self.is_busy():  # noqa: ASYNC110 (load has no event)
            await asyncio.sleep(BUSY_POLL_S)
        return due

    async def run(self) -> None:
        """Stay connected until `close` is called. A repeated error is logged once."""
        with self._running:
            await self._reconnect()

    def close(self) -> None:
        """End `run`. A cancel scope cancels repeatedly, because both client libraries can swallow a cancellation."""
        self._running.cancel()

    async def _reconnect(self) -> None:
        delay_s, logged = RECONNECT_MIN_S, ""
        while True:
            began_s = anyio.current_time()
            cause = await failure_of(self._exchange())
            if self.connected and anyio.current_time() - began_s > RECONNECT_MAX_S:
                delay_s = RECONNECT_MIN_S
            if self.connected or cause != logged:
                log.warning("%s is unavailable (%s); workers poll the journal instead", self._name, cause)
            self.connected, logged = False, cause
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, RECONNECT_MAX_S)

    async def _exchange(self) -> None:
        with anyio.fail_after(TIMEOUT_S) as connecting:
            async with self._connect() as channel, anyio.create_task_group() as tasks:
                connecting.deadline = float("inf")
                self.connected = True
                log.info("connected to %s", self._name)
                tasks.start_soon(self._send, channel)
                if self._consume:
                    tasks.start_soon(self._receive, channel)

    async def _send(self, channel: Channel) -> None:
        while True:
            batch = [await self._outgoing.get()]
            batch += [self._outgoing.get_nowait() for _ in range(min(SEND_BATCH, self._outgoing.qsize()))]
            with anyio.fail_after(TIMEOUT_S):
                await channel.send([json.dumps([due.root_id, due.tenant]).encode() for due in batch])

    async def _receive(self, channel: Channel) -> None:
        while True:
            if channel.is_queue:
                await self._wanted.wait()
                if self.is_busy():
                    await asyncio.sleep(BUSY_POLL_S)
                    continue
            with anyio.fail_after(TIMEOUT_S):
                messages = await channel.receive(IDLE_S)
            # Hashes differ between processes, so workers that receive the same batch start on different sagas.
            for due in filter(None, map(_decode, sorted(messages, key=hash))):
                self.enqueue(due)


def _decode(message: bytes) -> Due | None:
    try:
        fields = json.loads(message[:MESSAGE_BYTES_MAX])
    except ValueError:
        fields = None
    match fields:
        case [str(root_id), str(tenant)] if root_id and (root_id + tenant).isprintable():
            return Due(root_id, tenant)
    log.debug("ignored a malformed bus message")
    return None


async def failure_of(work: Awaitable[None]) -> str:
    """Await work on a channel. Return its error in one line, or an empty string."""
    try:
        await work
    except Exception as error:  # noqa: BLE001 (no failure of the bus may stop the process)
        cause: BaseException = error
        while isinstance(cause, BaseExceptionGroup):
            cause = cause.exceptions[0]
        return str(cause).partition("\n")[0] or type(cause).__name__
    return ""
