"""Records the worker's heartbeat and the latest time that it trusts.

The journal keeps the highest trusted time, and anything that had expired by then stays expired. A brief forward jump of
the wall clock must therefore not be trusted: a worker reports no more time than its boot clock has counted since the
two clocks last agreed. A jump that lasts for an hour is accepted.
"""

import asyncio
import logging
from typing import Final

from execution.ports import Clock
from execution.store.errors import StoreError
from execution.store.incarnation import record_tick
from server.jobs.idle import until_next_beat_s
from server.runtime.installation import Installation

TICK_S: Final = 10.0
STEP_MS: Final = 2_000
"""The clock error tolerated between two heartbeats."""
BELIEVED_S: Final = 3_600.0
"""How long a forward clock jump must persist before it is trusted."""

log = logging.getLogger("remit.server")


class TrustedTime:
    """The time that this process trusts."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._wall_ms, self._boot_s = clock.now_ms(), clock.boot_s()

    def now_ms(self) -> int:
        """Return wall time, or the time derived from the boot clock while wall time is ahead of it."""
        wall_ms, boot_s = self._clock.now_ms(), self._clock.boot_s()
        passed_s = boot_s - self._boot_s
        counted_ms = self._wall_ms + int(passed_s * 1000)
        if wall_ms > counted_ms + STEP_MS and passed_s < BELIEVED_S:
            return counted_ms
        self._wall_ms, self._boot_s = wall_ms, boot_s
        return wall_ms


async def tick_periodically(at: Installation) -> None:
    """Keep the clock's high-water mark and the journal's length on record, so that a rollback is detected."""
    vouched = TrustedTime(at.clock)
    while True:
        try:
            await record_tick(at.store, now_ms=at.clock.now_ms(), vouched_ms=vouched.now_ms())
            at.store.outage.succeeded("heartbeat")
        except StoreError as error:
            log.debug("the journal cannot be written (%s): %s", error.code, error)
            at.store.outage.failed("heartbeat", error, at.clock.awake_s())
        await asyncio.sleep(TICK_S if at.config.uses_postgresql else until_next_beat_s(TICK_S))
