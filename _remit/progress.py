"""Time limits for work that sends many requests: each request is limited, and work that makes progress continues.

Adapters report their requests through a context variable, so no limit has to be passed down to them.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from contextvars import ContextVar
from typing import Final, Self

from _remit.timeouts import Interruptible, timeout

NOTE_CHARS_MAX: Final = 120
_TIMER_PRECISION_S: Final = 0.001


class Activity:
    """What a piece of work has done so far. Threads may update it, so an update only assigns values.

    Attributes:
        requests: How many of its requests have ended.
        open_requests: How many are waiting for their response.
        note: Its latest description of its progress.
    """

    def __init__(self) -> None:
        self._now_s = asyncio.get_running_loop().time
        self._progress_at_s = self._now_s()
        self.requests = 0
        self.open_requests = 0
        self.note = ""

    def __enter__(self) -> Self:
        self._enclosing = _ACTIVITIES.get()
        _ACTIVITIES.set((*self._enclosing, self))
        return self

    def __exit__(self, *error: object) -> None:
        _ACTIVITIES.set(self._enclosing)

    def advance(self) -> None:
        """Record that the work has just made progress."""
        self._progress_at_s = self._now_s()

    def idle_s(self) -> float:
        """Return the time without progress. An open request is not idle time, because it has its own timeout."""
        if self.open_requests:
            return 0.0
        return self._now_s() - self._progress_at_s


class NoProgress(TimeoutError):
    """The work neither sent a request nor reported progress in time."""


class CeilingReached(TimeoutError):
    """The work was still making progress when its total time ran out."""


_ACTIVITIES: Final = ContextVar[tuple[Activity, ...]]("activities", default=())
_NOTE_FILTER: Final = ContextVar[Callable[[str], str]]("note_filter", default=str)


def report_progress(note: str = "") -> None:
    """Tell Remit that a preview, check or lookup is still advancing, so that it is not stopped.

    Call it after each page or request. It works in sync and async functions, and does nothing outside Remit.

    Args:
        note: A short text for the command's status, such as "Read 12,000 of 40,000 rows". It is stored and shown to
            the agent, so it must not contain secrets or the system's content.
    """
    if note:
        note = _NOTE_FILTER.get()(note)  # before it is cut, because half of a secret would not be recognized
        note = "".join(char if char.isprintable() else " " for char in note[:NOTE_CHARS_MAX])
    for activity in _ACTIVITIES.get():
        activity.advance()
        activity.note = note or activity.note


@contextmanager
def filtering_notes(hide_secrets: Callable[[str], str]) -> Iterator[None]:
    """Apply a function to each note that the block reports."""
    outer = _NOTE_FILTER.get()
    _NOTE_FILTER.set(hide_secrets)
    try:
        yield
    finally:
        _NOTE_FILTER.set(outer)


@asynccontextmanager
async def timed_request(timeout_s: float) -> AsyncIterator[None]:
    """Limit one request. Remit waits for it even if that takes long, and counts its end as progress.

    Example::

        async with remit.timed_request(60):
            page = await client.get("/tickets")

    Raises:
        TimeoutError: The block took longer than `timeout_s`.
    """
    with awaiting_response():
        async with timeout(timeout_s):
            yield


@contextmanager
def awaiting_response() -> Iterator[None]:
    """Like `timed_request`, for a request that enforces its own timeout."""
    activities = _ACTIVITIES.get()
    for activity in activities:
        activity.open_requests += 1
    try:
        yield
    finally:
        for activity in activities:
            activity.open_requests -= 1
            activity.requests += 1
            activity.advance()


def tracking() -> Activity:
    """Record the activity of the block and of the tasks and threads that it starts. Enclosing blocks see it too."""
    return Activity()


@contextmanager
def untracked() -> Iterator[None]:
    """Keep the block's requests from counting as progress of the enclosing work."""
    outer = _ACTIVITIES.get()
    _ACTIVITIES.set(())
    try:
        yield
    finally:
        _ACTIVITIES.set(outer)


class _ProgressLimit(Interruptible):
    def __init__(self, idle_s: float, ceiling_s: float) -> None:
        super().__init__()
        self._idle_s = idle_s
        self._ceiling_s = ceiling_s
        self._activity = Activity()

    def _begin(self) -> None:
        self._ceiling_at_s = self.loop.time() + self._ceiling_s
        self._timer = self.loop.call_later(min(self._idle_s, self._ceiling_s), self._check)
        self._activity.__enter__()

    def _end(self) -> None:
        self._timer.cancel()
        self._activity.__exit__()

    def _check(self) -> None:
        idle_left_s = self._idle_s - self._activity.idle_s()
        total_left_s = self._ceiling_at_s - self.loop.time()
        if idle_left_s <= _TIMER_PRECISION_S:
            self.interrupt(NoProgress())
        elif total_left_s <= _TIMER_PRECISION_S:
            self.interrupt(CeilingReached())
        else:
            self._timer = self.loop.call_later(min(idle_left_s, total_left_s), self._check)


def progress_limit(idle_s: float, ceiling_s: float) -> Interruptible:
    """Stop the block with NoProgress after `idle_s` without progress, or with CeilingReached after `ceiling_s`."""
    return _ProgressLimit(idle_s, ceiling_s)
