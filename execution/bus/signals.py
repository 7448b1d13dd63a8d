"""Wakes the tasks that wait for a change in the journal, in this process and, through the bus, in the others.

A signal is only a topic: the ID of a command or read that has changed, or NEW_READ. It carries no result and no
authority. A waiter reads the journal after every wait, and every wait has a timeout, so a lost signal only delays it.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable
from typing import Final

NEW_READ: Final = "reads"
ANY_TOPIC: Final = "*"
"""Its waiters are woken by every signal that arrives while they wait."""
REMEMBERED_MAX: Final = 4_096
FAST_POLL_S: Final = 0.2
"""How often a worker polls for new work while the bus is unavailable."""
PAUSES_S: Final = (0.03, 0.25)
"""The first and the longest pause of a waiting call while the bus is unavailable."""
FALLBACK_PAUSES_S: Final = (0.5, 1.0)
"""The same while the bus is connected. These polls only cover for a lost signal."""


class Signals:
    """One process's signals. Take a `mark`, read the journal, and then `wait` for a signal after that mark."""

    def __init__(self) -> None:
        self.forward: Callable[[str], object] = lambda topic: None
        self.is_connected: Callable[[], bool] = lambda: False
        self._count = 0
        self._latest: OrderedDict[str, int] = OrderedDict()
        self._waiting: dict[str, set[asyncio.Future[bool]]] = {}

    def send(self, topic: str) -> None:
        """Wake the topic's waiters in all processes. Call it after the commit. It never blocks or fails."""
        self.deliver(topic)
        self.forward(topic)

    def deliver(self, topic: str) -> None:
        """Wake the topic's waiters in this process."""
        self._count += 1
        self._latest[topic] = self._count
        self._latest.move_to_end(topic)
        if len(self._latest) > REMEMBERED_MAX:
            self._latest.popitem(last=False)
        for waiter in (*self._waiting.get(topic, ()), *self._waiting.get(ANY_TOPIC, ())):
            _wake_waiter(waiter, signalled=True)

    def mark(self) -> int:
        """Return the current position, so that a signal which arrives before `wait` is not missed."""
        return self._count

    def pause_s(self, waited_s: float) -> float:
        """Return how long a call that has waited `waited_s` so far should wait before it polls."""
        first_s, longest_s = FALLBACK_PAUSES_S if self.is_connected() else PAUSES_S
        return min(first_s + waited_s / 3, longest_s)

    async def wait(self, topic: str, mark: int, timeout_s: float, stop: asyncio.Event | None = None) -> bool:
        """Return True once the topic has a signal after `mark`, or False at the timeout or when `stop` is set."""
        if self._latest.get(topic, 0) > mark:
            return True
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bool] = loop.create_future()
        waiters = self._waiting.setdefault(topic, set())
        waiters.add(waiter)
        timer = loop.call_later(timeout_s, lambda: _wake_waiter(waiter, signalled=False))
        stopping = None if stop is None else asyncio.create_task(stop.wait())
        if stopping is not None:
            stopping.add_done_callback(lambda _: _wake_waiter(waiter, signalled=False))
        try:
            return await waiter
        finally:
            timer.cancel()
            if stopping is not None:
                stopping.cancel()
            waiters.discard(waiter)
            if not waiters:
                del self._waiting[topic]


def _wake_waiter(waiter: asyncio.Future[bool], *, signalled: bool) -> None:
    if not waiter.done():
        waiter.set_result(signalled)
