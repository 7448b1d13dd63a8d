"""Tells a preview that is too slow from a system that is down. Only the second is worth waiting for."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

from _remit.timeouts import timeout
from execution.api.user_code import UserCodeError
from execution.core._calls.preview_limit import TOO_LARGE, TOO_LARGE_MESSAGE
from execution.core.outcomes import FailureClass, Unprepared

PREVIEW_S_MAX: Final = 14.0
"""Shorter than the engine's deadline for a read, whose expiry counts as an outage."""
_T = TypeVar("_T")


async def preview_in_time(preview: Awaitable[_T], check: Callable[[], Awaitable[object]] | None) -> _T:
    """Return the preview. If it runs out of time although the system passes `check` meanwhile, raise Unprepared."""
    if check is None:
        return await preview
    is_up = asyncio.create_task(_passes_later(check))
    try:
        async with timeout(PREVIEW_S_MAX):
            return await preview
    except TimeoutError:
        if is_up.done() and is_up.result():
            raise Unprepared(FailureClass.BUSINESS, TOO_LARGE, message=TOO_LARGE_MESSAGE) from None
        raise
    finally:
        is_up.cancel()


async def _passes_later(check: Callable[[], Awaitable[object]]) -> bool:
    """Most previews finish before the check starts, so they cost no extra request."""
    await asyncio.sleep(PREVIEW_S_MAX / 2)
    try:
        await check()
    except (Unprepared, UserCodeError):
        return False
    return True
