"""The bus between processes, over PostgreSQL LISTEN/NOTIFY, NATS JetStream or a file beside a SQLite journal.

It carries due sagas to workers, and signals to every process. The connection is made in the background and remade after
any error. While there is none, messages stay in the process that published them, and the others poll the journal.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Final, Protocol, runtime_checkable

import anyio

from execution.bus.memory import WAITING_MAX, MemoryBus
from execution.bus.messages import Message, decode_message, encode_message
from execution.bus.signals import Signals
from execution.core.command import DueSaga

TIMEOUT_S: Final = 15.0
IDLE_S: Final = 5.0
"""How long to wait for messages before checking that the connection still works."""
RECONNECT_MIN_S: Final = 0.1
RECONNECT_MAX_S: Final = 5.0
REMINDER_S: Final = 300.0
BUSY_POLL_S: Final = 0.01
SEND_BATCH: Final = 500
FLUSH_S: Final = 1.0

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


@runtime_checkable
class _Broadcasts(Protocol):
    """What a work queue needs in addition, because a signal must reach every process."""

    async def broadcast(self, messages: Sequence[bytes]) -> None: ...
    async def receive_broadcast(self) -> Sequence[bytes]: ...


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
        self._outage_logged_s: float | None = None
        self._connect = connect
        self._name = name
        self._running = anyio.CancelScope()
        self._consume = consume
        self._head_start_s = head_start_s
        self._incoming = MemoryBus()
        self._arrived_s: dict[str, float] = {}
        self._wanted = asyncio.Event()
        self._outgoing: asyncio.Queue[Message] = asyncio.Queue(WAITING_MAX)
        self._signals: Signals | None = None

    def carry(self, signals: Signals) -> None:
        """Connect this process's signals with those of the others."""
        self._signals = signals
        signals.forward, signals.is_connected = self._queue_outgoing_message, lambda: self.connected

    def publish(self, due: DueSaga) -> None:
        """Wake any worker."""
        if not self._queue_outgoing_message(due):
            self.enqueue(due)

    def offer(self, due: DueSaga) -> None:
        """Wake the worker in this process if there is one and it is not busy, otherwise any worker."""
        if self._consume and not self.is_busy():
            self.enqueue(due)
        else:
            self.publish(due)

    def _queue_outgoing_message(self, message: Message) -> bool:
        if accepted := self.connected and not self._outgoing.full():
            self._outgoing.put_nowait(message)
        return accepted

    def enqueue(self, due: DueSaga) -> None:
        """Wake the worker in this process."""
        if self._consume and len(self._arrived_s) < WAITING_MAX and due.root_id not in self._arrived_s:
            self._arrived_s[due.root_id] = asyncio.get_running_loop().time()  # timers call this outside any task
            self._incoming.publish(due)
            self._wanted.clear()

    async def next(self) -> DueSaga:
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
        """Stay connected until `close` is called. An outage is logged when it begins and ends, with rare reminders."""
        with self._running:
            await self._keep_connected()

    async def flush(self) -> None:
        """Wait briefly until the queued messages are sent."""
        with anyio.move_on_after(FLUSH_S if self.connected else 0):
            await self._outgoing.join()

    def close(self) -> None:
        """End `run`. A cancel scope cancels repeatedly, because both client libraries can swallow a cancellation."""
        self._running.cancel()

    async def _keep_connected(self) -> None:
        delay_s = RECONNECT_MIN_S
        while True:
            began_s = anyio.current_time()
            cause = await run_capturing_error(self._connect_and_relay())
            if self.connected and anyio.current_time() - began_s > RECONNECT_MAX_S:
                delay_s = RECONNECT_MIN_S
            if self._outage_logged_s is None or anyio.current_time() - self._outage_logged_s >= REMINDER_S:
                log.warning("%s is unavailable (%s); polling the journal instead", self._name, cause)
                self._outage_logged_s = anyio.current_time()
            self.connected = False
            await asyncio.sleep(delay_s)
            delay_s = min(2 * delay_s, RECONNECT_MAX_S)

    async def _connect_and_relay(self) -> None:
        with anyio.fail_after(TIMEOUT_S) as connecting:
            async with self._connect() as channel, anyio.create_task_group() as tasks:
                connecting.deadline = float("inf")
                self.connected = True
                if self._outage_logged_s is None:
                    log.info("connected to %s", self._name)
                else:  # a warning, so that it appears wherever the outage did
                    log.warning("%s is available again", self._name)
                self._outage_logged_s = None
                tasks.start_soon(self._send_loop, channel)
                if self._consume or not channel.is_queue:
                    tasks.start_soon(self._receive_loop, channel)
                if isinstance(channel, _Broadcasts):
                    tasks.start_soon(self._receive_broadcasts, channel)

    async def _send_loop(self, channel: Channel) -> None:
        while True:
            batch = [await self._outgoing.get()]
            batch += [self._outgoing.get_nowait() for _ in range(min(SEND_BATCH, self._outgoing.qsize()))]
            try:
                with anyio.fail_after(TIMEOUT_S):
                    await _send_batch(channel, batch)
            finally:
                for _ in batch:
                    self._outgoing.task_done()

    async def _receive_loop(self, channel: Channel) -> None:
        while True:
            if channel.is_queue:
                await self._wanted.wait()
                if self.is_busy():
                    await asyncio.sleep(BUSY_POLL_S)
                    continue
            with anyio.fail_after(TIMEOUT_S):
                messages = await channel.receive(IDLE_S)
            self._dispatch_received_messages(messages)

    async def _receive_broadcasts(self, channel: _Broadcasts) -> None:
        while True:
            self._dispatch_received_messages(await channel.receive_broadcast())

    def _dispatch_received_messages(self, lines: Sequence[bytes]) -> None:
        # Hashes differ between processes, so workers that receive the same batch start on different sagas.
        for message in map(decode_message, sorted(lines, key=hash)):
            if message is None:
                log.debug("ignored a malformed bus message")
            elif isinstance(message, DueSaga):
                self.enqueue(message)
            elif self._signals is not None:
                self._signals.deliver(message)


async def _send_batch(channel: Channel, batch: Sequence[Message]) -> None:
    if channel.is_queue:
        signals = [encode_message(message) for message in batch if isinstance(message, str)]
        if signals and isinstance(channel, _Broadcasts):
            await channel.broadcast(signals)
        batch = [message for message in batch if isinstance(message, DueSaga)]
    if batch:
        await channel.send([encode_message(message) for message in batch])


async def run_capturing_error(work: Awaitable[None]) -> str:
    """Await work on a channel. Return its error in one line, or an empty string."""
    try:
        await work
    except Exception as error:  # noqa: BLE001 (no failure of the bus may stop the process)
        cause: BaseException = error
        while isinstance(cause, BaseExceptionGroup):
            cause = cause.exceptions[0]
        return str(cause).partition("\n")[0] or type(cause).__name__
    return ""
