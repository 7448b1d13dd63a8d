"""Rate limits for callers, and concurrency limits that protect one process."""

import asyncio
import math
from collections import Counter, OrderedDict
from dataclasses import dataclass, field, replace
from typing import Final

from execution.ports import Clock
from execution.store.rate_limits import Rate, SharedRates

NAMES_COUNTED_MAX: Final = 1_024
WINDOW_S: Final = 900.0
"""The maximum token lifetime."""
BLOCKS_PER_LIMIT: Final = 50
USES_PER_SPARE_REQUEST: Final = 4
"""A process that ends loses what it took in advance. So a block is a small part of the limit and of its own use."""


@dataclass(slots=True)
class _Allowance:
    """This process's part of a shared bucket: how many requests it has `used`, and how many are `left` of its block."""

    used: int = 0
    left: int = 0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class RateLimiter:
    """A bucket for each name, which refills over WINDOW_S."""

    def __init__(self, clock: Clock, shared: SharedRates | None = None) -> None:
        self._shared = shared
        self._clock = clock
        self._left: OrderedDict[str, tuple[float, float]] = OrderedDict()
        self._allowances: OrderedDict[str, _Allowance] = OrderedDict()

    def take(self, name: str, most: int) -> float:
        """Take one of `most` requests per window in this process. Return 0 if allowed, or the seconds to wait."""
        now_s = self._clock.awake_s()
        left, since_s = self._left.pop(name, (float(most), now_s))
        left = min(float(most), left + (now_s - since_s) * most / WINDOW_S)
        allowed = left >= 1
        self._left[name] = (left - 1 if allowed else left, now_s)
        while len(self._left) > NAMES_COUNTED_MAX:
            self._left.popitem(last=False)
        return 0.0 if allowed else math.ceil((1 - left) * WINDOW_S / most)

    async def take_shared(self, name: str, most: int) -> float:
        """Like `take`, for all processes together. The count in memory keeps a flood away from the database."""
        if (wait_s := self.take(name, most)) or self._shared is None:
            return wait_s
        rate = Rate(interval_s=WINDOW_S / most, burst=most)
        allowance = self._allowance_of(name)
        block = min(most // BLOCKS_PER_LIMIT, 1 + allowance.used // USES_PER_SPARE_REQUEST)
        allowance.used += 1
        if block > 1:
            async with allowance.lock:  # otherwise each simultaneous caller would take a block of its own
                if not allowance.left and not await self._shared.take(name, replace(rate, count=block)):
                    allowance.left = block
                if allowance.left:
                    allowance.left -= 1
                    return 0.0
        return math.ceil(await self._shared.take(name, rate))

    def _allowance_of(self, name: str) -> _Allowance:
        allowance = self._allowances.pop(name, None) or _Allowance()
        self._allowances[name] = allowance
        while len(self._allowances) > NAMES_COUNTED_MAX:
            self._allowances.popitem(last=False)
        return allowance


class ConcurrencyLimiter:
    """An independent concurrency limit for each name."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._taken = Counter[str]()

    def take(self, name: str) -> bool:
        """Take a slot, or return False if none is free."""
        free = self._taken[name] < self._most
        self._taken[name] += free
        return free

    def release(self, name: str) -> None:
        """Release a slot."""
        self._taken[name] -= 1
        if not self._taken[name]:
            del self._taken[name]
