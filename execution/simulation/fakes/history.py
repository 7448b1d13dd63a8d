"""Keeps the earlier states of a fake system, so that a read can return stale data."""

from __future__ import annotations

from bisect import bisect_right
from typing import Generic, TypeVar

from execution.simulation.loop import VirtualLoop

T = TypeVar("T")


class Past(Generic[T]):
    """`now` is what stands there. Each state is a value of its own, never changed."""

    def __init__(self, loop: VirtualLoop, first: T) -> None:
        self._loop = loop
        self._times = [0.0]
        self._states = [first]

    @property
    def now(self) -> T:
        return self._states[-1]

    def becomes(self, state: T) -> None:
        """From this moment on."""
        self._times.append(self._loop.time())
        self._states.append(state)

    def at(self, at_s: float) -> T:
        """What stood there then."""
        return self._states[max(0, bisect_right(self._times, at_s) - 1)]
