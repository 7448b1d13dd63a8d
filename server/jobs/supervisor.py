"""Keeps a worker's background jobs running: heartbeat, alerts, audits, page checks and checkpoints."""

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any, Final

from execution.store.batches.outage_log import OutageLog
from execution.store.errors import StoreUnavailable

AGAIN_S: Final = 60.0
"""Delay before a failed job is restarted."""
type Duty = Callable[[], Coroutine[Any, Any, None]]
"""A background job that runs until cancelled."""

log = logging.getLogger("remit.server")


async def restart_on_failure(
    name: str, duty: Duty, *, again_s: float = AGAIN_S, outage: OutageLog | None = None
) -> None:
    """Run the job until cancelled. If it fails, log the error and restart it, so that alerts never stop unnoticed."""
    while True:
        task = asyncio.create_task(duty(), name=name)
        try:
            await asyncio.wait({task})
        finally:
            task.cancel()
            await asyncio.wait({task})
        error = None if task.cancelled() else task.exception()
        if isinstance(error, StoreUnavailable):
            if outage is None or not outage.explains(error):
                log.warning("the %s job cannot reach the journal and resumes in %.0f s", name, again_s)
        else:
            log.error("%s stopped unexpectedly and restarts in %.0f s", name, again_s, exc_info=error)
        await asyncio.sleep(again_s)
