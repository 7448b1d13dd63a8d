"""What is done beside the work of a process, for as long as it runs: signs of life, alerts, audits, checkpoints."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Coroutine
from typing import Any, Final, TypeAlias

AGAIN_S: Final = 60.0
"""After this long, what broke off begins again."""
Duty: TypeAlias = Callable[[], Coroutine[Any, Any, None]]
"""Goes on until it is cancelled."""

log = logging.getLogger("remit.server")


async def kept_up(name: str, duty: Duty, *, again_s: float = AGAIN_S) -> None:
    """Until it is cancelled. A fault of ours in it takes nothing else along, is told, and is not the end of it: nobody
    would be alerted any more, and the process would go on as if all were well."""
    while True:
        task = asyncio.create_task(duty(), name=name)
        try:
            await asyncio.wait({task})
        finally:
            task.cancel()
            await asyncio.wait({task})
        error = None if task.cancelled() else task.exception()
        log.error("%s broke off and begins again in %.0f s", name, again_s, exc_info=error)
        await asyncio.sleep(again_s)
