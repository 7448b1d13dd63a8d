"""In-memory rate and concurrency limits, counted per process."""

from __future__ import annotations

import math
from collections import Counter, OrderedDict
from typing import Final

from execution.ports import Clock

NAMES_COUNTED_MAX: Final = 1_024
WINDOW_S: Final = 900.0
"""The longest life of a token."""


class Rates:
    """A bucket for each name, which refills over WINDOW_S."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._left: OrderedDict[str, tuple[float, float]] = OrderedDict()

    def take(self, name: str, most: int) -> float:
        """0 when it may now, of `most` times in a window; else the seconds until it may."""
        now_s = self._clock.awake_s()
        left, since_s = self._left.pop(name, (float(most), now_s))
        left = min(float(most), left + (now_s - since_s) * most / WINDOW_S)
        allowed = left >= 1
        self._left[name] = (left - 1 if allowed else left, now_s)
        while len(self._left) > NAMES_COUNTED_MAX:
            self._left.popitem(last=False)
        return 0.0 if allowed else math.ceil((1 - left) * WINDOW_S / most)


class Places:
    """So many things at once for each name, however many others there are."""

    def __init__(self, most: int) -> None:
        self._most = most
        self._taken = Counter[str]()

    def take(self, name: str) -> bool:
        """Whether one was free; it is taken until it is given back."""
        free = self._taken[name] < self._most
        self._taken[name] += free
        return free

    def give(self, name: str) -> None:
        """One is free again."""
        self._taken[name] -= 1
        if not self._taken[name]:
            del self._taken[name]
