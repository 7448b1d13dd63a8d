"""Alerts once a day while the home's disk is nearly full."""

import asyncio
import shutil
import socket
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

from execution.ports.alerts import Alert, Notifier
from execution.store.errors import StoreError
from execution.text.sizes import format_size
from server.jobs import schedule
from server.runtime.installation import Installation

CHECK_S: Final = 60.0
ALERT_EVERY_MS: Final = 86_400_000
MIB: Final = 1024 * 1024
FREE_SHARE_MIN: Final = 0.1
ENOUGH_BYTES: Final = 2048 * MIB
"""A large disk is not nearly full while it has this much room, whatever share that is."""


@dataclass(frozen=True, slots=True)
class DiskRoom:
    """The space on one disk."""

    free_bytes: int
    total_bytes: int

    @property
    def is_nearly_full(self) -> bool:
        """Whether a person should make room now."""
        return self.free_bytes < min(self.total_bytes * FREE_SHARE_MIN, ENOUGH_BYTES)


def disk_room(home: Path) -> DiskRoom:
    """Measure the home's disk. Raises OSError."""
    usage = shutil.disk_usage(home)
    return DiskRoom(usage.free, usage.total)


class DiskWatch:
    """One worker's watch. The workers of a host share one alert."""

    def __init__(self, at: Installation, notifier: Notifier) -> None:
        self._at = at
        self._notifier = notifier
        self._alerted_ms = 0

    async def run(self) -> None:
        """Check until cancelled."""
        while True:
            await asyncio.sleep(CHECK_S)
            await self.check(self._at.clock.now_ms())

    async def check(self, now_ms: int) -> None:
        """Alert if the disk is nearly full, and nobody was told within a day."""
        home = self._at.config.home
        room = disk_room(home)
        if not room.is_nearly_full or not await self._claim(now_ms):
            return
        self._alerted_ms = now_ms
        free, total = format_size(room.free_bytes), format_size(room.total_bytes)
        lines = (
            f"{free} of {total} are free for {home} on {socket.gethostname()}.",
            "Remit cannot work once the disk is full. Free some space, or enlarge the disk.",
        )
        await self._notifier.alert(Alert(kind="disk.nearly_full", summary="the disk is nearly full", lines=lines))

    async def _claim(self, now_ms: int) -> bool:
        if 0 <= now_ms - self._alerted_ms < ALERT_EVERY_MS:
            return False
        name = f"disk alert on {socket.gethostname()}"
        claim = partial(schedule.claim_job, name=name, now_ms=now_ms, every_ms=ALERT_EVERY_MS)
        try:
            return await self._at.store.transact(claim, locks=schedule.LOCKS)
        except StoreError:  # the journal may be on the full disk
            return True
