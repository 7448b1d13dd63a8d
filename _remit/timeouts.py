"""A time limit for code that must go on after it expires, even in a task that is being cancelled."""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager
from types import TracebackType


def timeout(limit_s: float | None) -> AbstractAsyncContextManager[asyncio.Timeout, None]:
    """Like `asyncio.timeout`, which before Python 3.11.3 raises CancelledError if the task was cancelled earlier."""
    task = asyncio.current_task()
    assert task is not None
    if task.cancelling():
        return _TimeoutAfterCancellation(task, limit_s)
    return asyncio.timeout(limit_s)


class _TimeoutAfterCancellation:
    def __init__(self, task: asyncio.Task[object], limit_s: float | None) -> None:
        self._task = task
        self._earlier_cancellations = task.cancelling()
        self._limit = asyncio.timeout(limit_s)

    async def __aenter__(self) -> asyncio.Timeout:
        return await self._limit.__aenter__()

    async def __aexit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        await self._limit.__aexit__(error_type, error, traceback)
        has_expired = isinstance(error, asyncio.CancelledError) and self._limit.expired()
        if has_expired and self._task.cancelling() <= self._earlier_cancellations:
            raise TimeoutError from error
