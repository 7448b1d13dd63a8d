"""Moves Remit's clocks forward, and wakes the jobs whose pause that ends. No interval or limit is shortened.

The event loop keeps the real time, so a jump never uses up the timeout of a request. So does the database server.
"""

import asyncio
from contextlib import suppress

from server.machine import SystemClock

MINUTE = 60
HOUR = 60 * MINUTE
DAY = 24 * HOUR
PAUSE_MIN_S = 0.5
"""A shorter sleep is a poll within one operation."""


class MovableClock:
    def __init__(self, monkeypatch):
        self.skipped_s = 0
        self._awake_s = 0
        self._sleepers = {}
        self._loop = asyncio.get_running_loop()
        self._real_sleep = asyncio.sleep
        now_ms = SystemClock.now_ms
        boot_s = SystemClock.boot_s
        awake_s = SystemClock.awake_s
        monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + self.skipped_s * 1000)
        monkeypatch.setattr(SystemClock, "boot_s", lambda clock: boot_s(clock) + self.skipped_s)
        monkeypatch.setattr(SystemClock, "awake_s", lambda clock: awake_s(clock) + self._awake_s)
        monkeypatch.setattr(asyncio, "sleep", self._sleep)

    def suspend(self, seconds):
        """As on a closed laptop, the time of day moves while all timers stand still."""
        self.skipped_s += seconds

    def advance(self, seconds):
        self.skipped_s += seconds
        self._awake_s += seconds
        for alarm, (_, due_s) in self._sleepers.items():
            if due_s <= self._awake_s:
                alarm.set()

    def is_pausing(self, task_name):
        return any(name == task_name and not alarm.is_set() for alarm, (name, _) in self._sleepers.items())

    async def _sleep(self, delay, result=None):
        if delay < PAUSE_MIN_S or asyncio.get_running_loop() is not self._loop:
            return await self._real_sleep(delay, result)
        alarm = asyncio.Event()
        self._sleepers[alarm] = (asyncio.current_task().get_name(), self._awake_s + delay)
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(delay):
                    await alarm.wait()
        finally:
            del self._sleepers[alarm]
        return result
