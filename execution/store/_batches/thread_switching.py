"""Lets the threads that write batches get Python's interpreter lock quickly while the event loop is busy.

The driver releases that lock for each statement. By default, a thread then waits up to 5 ms to get it back, so a batch
would reach the server only once the loop had nothing left to do. The process and the server would take turns instead of
working at the same time.

The interval applies to the whole process, and frequent switches slow down threads that only compute. It is therefore
short only while a batch is being written.
"""

from __future__ import annotations

import sys
import threading
from typing import Final

SHORT_INTERVAL_S: Final = 0.0002


class _ShortInterval:
    """A context manager that several threads may be inside. The last one to leave restores the interval."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._threads = 0
        self._usual_s = sys.getswitchinterval()

    def __enter__(self) -> None:
        with self._lock:
            if not self._threads:
                self._usual_s = sys.getswitchinterval()
                sys.setswitchinterval(min(self._usual_s, SHORT_INTERVAL_S))
            self._threads += 1

    def __exit__(self, *_error: object) -> None:
        with self._lock:
            self._threads -= 1
            if not self._threads:
                sys.setswitchinterval(self._usual_s)


QUICK_SWITCHES: Final = _ShortInterval()
