"""The in-process bus that wakes sagas. It may lose, duplicate or reorder messages; the sweep covers for that."""

import asyncio
from typing import Final

from execution.bus.fair_queue import FairQueue
from execution.core.command import DueSaga

WAITING_MAX: Final = 20_000
"""The limit per tenant. Further messages are dropped, and the sweep finds their sagas."""


class MemoryBus:
    """An in-memory queue that holds each saga once and serves tenants round-robin."""

    def __init__(self) -> None:
        self._queue: FairQueue[DueSaga] = FairQueue()
        self._waiting: set[str] = set()
        self._said = asyncio.Event()

    def publish(self, due: DueSaga) -> None:
        """Queue the saga unless it is queued already."""
        if due.root_id not in self._waiting and self._queue.length_for(due.tenant) < WAITING_MAX:
            self._waiting.add(due.root_id)
            self._queue.put(due.tenant, due)
            self._said.set()

    def enqueue(self, due: DueSaga) -> None:
        """The same as `publish`, because this bus reaches only one worker."""
        self.publish(due)

    async def next(self) -> DueSaga:
        """Wait for the next saga."""
        while not self._queue:
            self._said.clear()
            await self._said.wait()
        due = self._queue.take()
        self._waiting.discard(due.root_id)
        return due
