"""Erases the values that commands saved for an undo once they have expired."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final

from execution.core._calls.undo import SAVED_MS
from execution.store._commands import artifacts
from execution.store._commands.saved_values import expired_saved_values
from execution.store.connection import Connection
from server.installation import Installation
from server.jobs import schedule

JOB: Final = "saved values"
EVERY_S: Final = 6 * 3_600.0
CHECK_S: Final = 600.0
BATCH_MAX: Final = 200


async def expire_periodically(at: Installation) -> None:
    """Run until cancelled. One worker of an installation does the work."""
    while True:
        await asyncio.sleep(CHECK_S)
        claim = partial(schedule.claim_job, name=JOB, now_ms=at.clock.now_ms(), every_ms=int(EVERY_S * 1000))
        if await at.store.transact(claim, locks=schedule.LOCKS):
            await expire_saved_values(at, at.clock.now_ms())


async def expire_saved_values(at: Installation, now_ms: int) -> None:
    """Erase in small transactions, so that commands do not wait for it."""
    while found := await at.store.read(partial(expired_saved_values, before_ms=now_ms - SAVED_MS, limit=BATCH_MAX)):
        await at.store.transact(partial(_erase, found, now_ms))


def _erase(digests: list[str], now_ms: int, conn: Connection) -> None:
    for sha256 in digests:
        artifacts.erase(conn, sha256, now_ms)
