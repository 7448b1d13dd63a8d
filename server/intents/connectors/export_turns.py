"""Lets a worker run one export at a time, because a large one takes hundreds of megabytes."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Final
from weakref import WeakKeyDictionary

from _remit.error_codes import ErrorCode
from execution.ports.reads import ReadFailed

WAIT_S_MAX: Final = 10.0
"""A waiting export takes the place of another read of its system, and uses up its own time."""
_LOCKS: Final = WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock]()


@asynccontextmanager
async def export_turn() -> AsyncIterator[None]:
    """Wait until no other export runs. Raises ReadFailed if that takes too long."""
    lock = _LOCKS.setdefault(asyncio.get_running_loop(), asyncio.Lock())
    try:
        async with asyncio.timeout(WAIT_S_MAX):
            await lock.acquire()
    except TimeoutError:
        advice = "Another export is running. Retry, and send large exports one after the other."
        raise ReadFailed(ErrorCode.BUSY, advice, retryable=True, retry_after_s=WAIT_S_MAX) from None
    try:
        yield
    finally:
        lock.release()
