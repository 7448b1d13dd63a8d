"""Erases the values that commands saved for an undo, and unused uploads, once they have expired."""

import asyncio
import math
from functools import partial
from typing import Final

from execution.admission.uploads import expire_uploads
from execution.core.calls.undo import SAVED_MS
from execution.ports import Ports
from execution.store.commands import artifacts
from execution.store.commands.saved_values import expired_saved_values, oldest_needed_ms
from execution.store.connection import Connection
from server.jobs import schedule
from server.jobs.server_checks import is_frozen
from server.runtime.installation import Installation

JOB: Final = "saved values"
EVERY_S: Final = 6 * 3_600.0
CHECK_S: Final = 60.0
BATCH_MAX: Final = 200
_DAY_MS: Final = 86_400_000


async def expire_periodically(at: Installation, ports: Ports) -> None:
    """Run until cancelled. One worker of an installation does the work."""
    every_ms = int(EVERY_S * 1000)
    while True:
        await asyncio.sleep(CHECK_S)
        now_ms = at.clock.now_ms()
        began_ms = await at.store.read(partial(schedule.last_start_ms, name=JOB, now_ms=now_ms))
        claim = partial(schedule.claim_job, name=JOB, now_ms=now_ms, every_ms=every_ms)
        if began_ms <= now_ms - every_ms and await at.store.transact(claim, locks=schedule.LOCKS):
            await clear_expired_copies(at, ports)


async def clear_expired_copies(installation: Installation, ports: Ports) -> None:
    """Erase the expired values in the journal, and let each connector clear those in its system."""
    now_ms = installation.clock.now_ms()
    await expire_saved_values(installation, now_ms)
    await expire_uploads(installation.store, now_ms)
    for system, server in installation.catalog.servers.items():
        for place in server.targets:
            if await is_frozen(installation, system, place):
                continue
            needed_ms = await installation.store.read(partial(oldest_needed_ms, system=system, place=place))
            keep_ms = max(SAVED_MS, now_ms - (needed_ms or now_ms))
            # The extra day allows for the system's own clock, and for an undo that is proposed meanwhile.
            await ports.intents[f"propose_{system}"].clear_expired(place, math.ceil(keep_ms / _DAY_MS) + 1)


async def expire_saved_values(at: Installation, now_ms: int) -> None:
    """Erase in small transactions, so that commands do not wait for it."""
    next_batch = partial(expired_saved_values, before_ms=now_ms - SAVED_MS, limit=BATCH_MAX)
    after = ""
    while found := await at.store.read(partial(next_batch, after=after)):
        await at.store.transact(partial(_erase, found, now_ms))
        after = found[-1]


def _erase(digests: list[str], now_ms: int, conn: Connection) -> None:
    for sha256 in digests:
        artifacts.erase(conn, sha256, now_ms)
