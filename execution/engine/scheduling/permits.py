"""Decides who gets a system's next permit.

Lookups and compensations go first, then approved changes, then everything else. Within each kind, lanes take turns.
A kind that has been passed over several times in a row goes next, so none waits for ever.
"""

import asyncio
from collections import Counter
from collections.abc import Collection
from typing import Final

from execution.bus.fair_queue import FairQueue
from execution.core.lanes import WorkKind

PASSES_MAX: Final = 4
"""How often in a row more urgent work may go first."""
RESERVE_FROM: Final = 5
"""With fewer permits, keeping one free would cost too much of the system's speed."""


def without_reserve(permits: int) -> int:
    """Return how many of a system's permits one lane's backlog or previews may use."""
    if permits < RESERVE_FROM:
        return permits
    return permits - 1


class PermitQueue:
    """The requests that wait for one system. Each has a kind, and the name of the lane whose share it uses."""

    def __init__(self) -> None:
        self._queues = {kind: FairQueue[asyncio.Future[None]]() for kind in WorkKind}
        self._passes = Counter[WorkKind]()

    def __len__(self) -> int:
        return sum(map(len, self._queues.values()))

    def put(self, kind: WorkKind, share: str, place: asyncio.Future[None]) -> None:
        """Append a request."""
        self._queues[kind].put(share, place)

    def forget(self, kind: WorkKind, share: str, place: asyncio.Future[None]) -> None:
        """Remove the request if it is queued."""
        self._queues[kind].forget(share, place)

    def take(self, *, but: Collection[str] = ()) -> asyncio.Future[None] | None:
        """Remove and return the next request. The proposals of the shares in `but` are left waiting."""
        excluded = {WorkKind.PROPOSAL: but}
        kinds = [kind for kind, queue in self._queues.items() if queue.has_others(excluded.get(kind, ()))]
        if not kinds:
            return None
        overdue = [kind for kind in kinds if self._passes[kind] >= PASSES_MAX]
        chosen = (overdue or kinds)[0]
        self._passes = Counter({kind: self._passes[kind] + 1 for kind in kinds if kind is not chosen})
        return self._queues[chosen].take(but=excluded.get(chosen, ()))

    def is_full(self, kind: WorkKind, share: str, places: int) -> bool:
        """Whether all places are taken, and the lane has its share of them. Less urgent work takes none away."""
        taken = sum(len(queue) for other, queue in self._queues.items() if other <= kind)
        queue = self._queues[kind]
        return taken >= places and queue.length_for(share) >= queue.fair_share(share, places)
