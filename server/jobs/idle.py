"""Keeps the timers of an idle installation cheap."""

import asyncio
from pathlib import Path

from execution.store.batches.idle_poll import IDLE_MAX_MS, IdlePoll
from server.runtime.installation import Installation


def idle_poll(at: Installation, *also: Path, pause_ms: int = IDLE_MAX_MS) -> IdlePoll:
    """Return the state for one periodic poll of the journal. A write to one of the files in `also` ends a pause too."""
    if at.config.uses_postgresql:
        return IdlePoll((), at.clock.now_ms)
    write_ahead_log = Path(f"{at.config.database.resolve()}-wal")
    return IdlePoll((write_ahead_log, *also), at.clock.now_ms, pause_ms)


def until_next_beat_s(interval_s: float) -> float:
    """Return the time to the next multiple of the interval. Heartbeats that coincide end the polls' pause only once."""
    return interval_s - asyncio.get_running_loop().time() % interval_s
