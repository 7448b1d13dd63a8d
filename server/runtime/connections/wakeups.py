"""Wakes the workers from a process that keeps no bus connection: a CLI command, the console or the issuer.

Such a process changes commands rarely, so it borrows one of its journal's connections, or connects only to send.
That leaves the database's connections to others.
"""

import asyncio
import logging
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from execution.core.command import DueSaga
    from server.runtime.installation import Installation

SEND_MAX_S: Final = 1.0
"""By then a sweep has found the command."""

log = logging.getLogger("remit.bus")


class OccasionalSender:
    """Sends in the background, one connection at a time. A failure only delays the work."""

    def __init__(self, at: Installation) -> None:
        self._at = at
        self._unsent: list[DueSaga] = []
        self._task: asyncio.Task[None] | None = None

    def publish(self, due: DueSaga) -> None:
        """Wake any worker."""
        self._unsent.append(due)
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._send_all(), name="wake workers")

    async def close(self) -> None:
        """Wait until everything is sent or given up."""
        if self._task is not None:
            await asyncio.wait({self._task})

    async def _send_all(self) -> None:
        from execution.bus.network import run_capturing_error

        while self._unsent:
            batch, self._unsent = self._unsent, []
            if cause := await run_capturing_error(self._send_batch(batch)):
                log.debug("could not wake the workers: %s", cause)

    async def _send_batch(self, batch: list[DueSaga]) -> None:
        import anyio

        from execution.bus.messages import encode_message
        from server.runtime.connections.bus import send_once

        with anyio.fail_after(SEND_MAX_S):
            await send_once(self._at, [encode_message(due) for due in batch])
