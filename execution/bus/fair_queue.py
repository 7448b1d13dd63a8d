"""Queues that take turns: one for each tenant, so that nobody waits behind another's backlog."""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Generic, TypeVar

T = TypeVar("T")


class FairQueue(Generic[T]):
    """What waits, by tenant. Within one the oldest is first; between them everybody has one turn in each round."""

    def __init__(self) -> None:
        self._queues: OrderedDict[str, deque[T]] = OrderedDict()
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def put(self, tenant: str, item: T) -> None:
        """Behind everything else of that tenant."""
        self._queues.setdefault(tenant, deque()).append(item)
        self._count += 1

    def take(self) -> T:
        """Whatever is next. IndexError when nothing waits."""
        if not self._queues:
            raise IndexError("nothing waits")
        tenant, queue = next(iter(self._queues.items()))
        item = queue.popleft()
        self._count -= 1
        self._queues.move_to_end(tenant)
        if not queue:
            del self._queues[tenant]
        return item

    def forget(self, tenant: str, item: T) -> None:
        """It waits no longer; nothing happens when it did not."""
        queue = self._queues.get(tenant, deque())
        if item not in queue:
            return
        queue.remove(item)
        self._count -= 1
        if not queue:
            del self._queues[tenant]

    def of(self, tenant: str) -> int:
        """How many of that tenant wait."""
        return len(self._queues.get(tenant, ()))

    def share(self, tenant: str, places: int) -> int:
        """How many of so many places are that tenant's, at least one, when this one and all who wait have the same."""
        return max(1, places // len(self._queues.keys() | {tenant}))


# Former names, kept for compatibility.
Rotation = FairQueue
