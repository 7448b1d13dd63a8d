"""Stops a block of async code, so that its task goes on with an exception.

Unlike with `asyncio.timeout`, another task can stop the block too, and choose the exception.
"""

import asyncio
from types import TracebackType
from typing import Self


class Interruptible:
    """A block that a callback or another task may stop. It belongs to the task that creates it, and is used once."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task is not None
        self.loop = task.get_loop()
        self._task = task
        self._earlier_cancellations = task.cancelling()
        self._is_running = False
        self._cause: Exception | None = None

    def interrupt(self, cause: Exception) -> None:
        """Cancel what the block awaits, and make the block raise `cause`. Does nothing once it is stopped or over."""
        if self._is_running:
            self._is_running = False
            self._cause = cause
            self._task.cancel()

    def _begin(self) -> None:
        """Start whatever may interrupt the block."""

    def _end(self) -> None:
        """Stop what `_begin` has started."""

    async def __aenter__(self) -> Self:
        self._is_running = True
        self._begin()
        return self

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._is_running = False
        self._end()
        if self._cause is None:
            return
        # Any other cancellation, such as a shutdown or an enclosing limit, must reach whoever asked for it.
        is_only_cancellation = self._task.uncancel() <= self._earlier_cancellations
        # Some libraries take the cancellation for a timeout of their own.
        if is_only_cancellation and isinstance(error, asyncio.CancelledError | TimeoutError):
            raise self._cause from error


class _TimeLimit(Interruptible):
    def __init__(self, limit_s: float) -> None:
        super().__init__()
        self._limit_s = limit_s

    def _begin(self) -> None:
        if self._limit_s > 0:
            self._timer: asyncio.Handle = self.loop.call_later(self._limit_s, self._expire)
        else:  # a timer would let the block continue past its first wait
            self._timer = self.loop.call_soon(self._expire)

    def _end(self) -> None:
        self._timer.cancel()

    def _expire(self) -> None:
        self.interrupt(TimeoutError())


def timeout(limit_s: float | None) -> Interruptible:
    """Stop the block with TimeoutError after `limit_s`, even in a task that is being cancelled. None is no limit."""
    return Interruptible() if limit_s is None else _TimeLimit(limit_s)
