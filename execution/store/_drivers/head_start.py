"""Lets a writer's thread send its batch before the event loop continues.

A busy event loop holds the GIL. A batch would therefore be sent only once the loop has run out of work, and both would
then wait for the server. With a head start, the server works while the loop does.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Executor
from contextvars import ContextVar
from typing import Final

HEAD_START_S: Final = 0.004
"""The longest that the loop waits. It is less than any thread may hold the GIL for, which is 5 ms."""
_HAS_SENT: Final = ContextVar[threading.Event | None]("has_sent", default=None)


def submit_with_head_start(threads: Executor, work: Callable[[], None]) -> None:
    """Start the work on a thread. Block until it calls `end_head_start` or ends, but for at most HEAD_START_S."""
    has_sent = threading.Event()

    def run() -> None:
        _HAS_SENT.set(has_sent)
        try:
            work()
        finally:
            end_head_start()

    threads.submit(run)
    has_sent.wait(HEAD_START_S)


def end_head_start() -> None:
    """Let the event loop continue, because this thread is about to wait."""
    has_sent = _HAS_SENT.get()
    if has_sent is not None:
        _HAS_SENT.set(None)
        has_sent.set()
