"""Lets a connector's preview continue while its system is up, even if the connector reports no progress itself."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final

from _remit.progress import Activity, report_progress, tracking, untracked
from execution.core.outcomes import Unprepared
from execution.intents.user_code import UserCodeError

CHECK_INTERVAL_S: Final = 4.0
"""Two intervals and the check must fit into the engine's limit on time without progress."""


async def preview_while_system_is_up[T](preview: Awaitable[T], check: Callable[[], Awaitable[object]] | None) -> T:
    """Return the preview. While it is silent, each `check` that the system passes counts as its progress."""
    if check is None:
        return await preview
    with tracking() as activity:
        checking = asyncio.create_task(_check_while_silent(check, activity))
        try:
            return await preview
        finally:
            checking.cancel()


async def _check_while_silent(check: Callable[[], Awaitable[object]], preview: Activity) -> None:
    while True:
        await asyncio.sleep(CHECK_INTERVAL_S)
        if preview.idle_s() < CHECK_INTERVAL_S:
            continue
        with suppress(Unprepared, UserCodeError):
            with untracked():  # a failed check must not keep the preview alive
                await check()
            report_progress()
