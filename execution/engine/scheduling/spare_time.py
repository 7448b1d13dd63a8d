"""Tells whether the worker's process has time for one more saga of a backlog.

A worker has one event loop, whose time the running sagas share equally. While it is busy, one more saga would not end
the backlog sooner, and would slow down every other command. While the sagas wait for a distant system, it would.
"""

import math
from collections.abc import Callable
from typing import Final

from execution.ports import Clock

SAMPLE_S: Final = 0.02
"""The shortest time between two measurements, and so between two additional sagas."""
SMOOTHING_S: Final = 0.25
"""The load is averaged over about this long, because even a busy worker has moments in which it waits."""
LOAD_MAX: Final = 0.6


class SpareTime:
    """Measures the share of the time in which the process is busy.

    Attributes:
        busy_s: Returns the time that the process has been busy. Without it, as in a simulation, there is always time.
    """

    def __init__(self, clock: Clock) -> None:
        self.busy_s: Callable[[], float] | None = None
        self._clock = clock
        self._measured_at_s = clock.awake_s()
        self._last_busy_s = 0.0
        self._load = 1.0

    def take(self) -> bool:
        """Return whether there is time for one more saga. Each measurement allows only one."""
        if self.busy_s is None:
            return True
        now_s = self._clock.awake_s()
        elapsed_s = now_s - self._measured_at_s
        if elapsed_s < SAMPLE_S:
            return False
        busy_s = self.busy_s()
        share = min(1.0, (busy_s - self._last_busy_s) / elapsed_s)
        weight = 1.0 - math.exp(-elapsed_s / SMOOTHING_S)
        self._load += weight * (share - self._load)
        self._measured_at_s = now_s
        self._last_busy_s = busy_s
        return self._load < LOAD_MAX
