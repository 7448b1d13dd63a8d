"""Lets a periodic poll leave out its query while nothing has been written to a SQLite journal.

The first write by any process ends the pause, so an idle installation reacts as quickly as a busy one.
"""

import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

IDLE_MAX_MS: Final = 30_000
"""The longest pause. It covers for a file system that does not report a write."""
SETTLED_MS: Final = 250
"""A transaction writes the file before its commit becomes visible, so a more recent write may not have been seen."""

_Stamp = tuple[tuple[int, int], ...]


class IdlePoll:
    """The state of one poll. Call `can_skip` before each query, and `found_nothing` after one that left no work.

    Without `files`, as for PostgreSQL, no query is skipped.
    """

    def __init__(self, files: Sequence[Path], now_ms: Callable[[], int], pause_ms: int = IDLE_MAX_MS) -> None:
        self.files = files
        self.pause_ms = pause_ms
        self._now_ms = now_ms
        self._stamp: _Stamp | None = None
        self._asked_ms = 0
        self._is_idle = False

    def can_skip(self) -> bool:
        """Whether the query would find nothing again. The time of day ends a pause, because it counts a sleep too."""
        if not self.files:
            return False
        stamp = _stamp_of(self.files)
        now_ms = self._now_ms()
        if self._is_idle and stamp == self._stamp and 0 <= now_ms - self._asked_ms < self.pause_ms:
            return True
        self._stamp = stamp
        self._asked_ms = now_ms
        self._is_idle = False
        return False

    def found_nothing(self) -> None:
        """Record that the query left nothing to do, now or during the next `pause_ms`."""
        if self._stamp is not None:
            self._is_idle = all(written_ns // 1_000_000 + SETTLED_MS <= self._asked_ms for written_ns, _ in self._stamp)


def _stamp_of(files: Sequence[Path]) -> _Stamp | None:
    try:
        return tuple((status.st_mtime_ns, status.st_size) for status in map(os.stat, files))
    except OSError:
        return None
