"""Wall time from the PostgreSQL server, so that all machines agree on leases, expiry and quota days."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.writer import Store
from server.machine import SystemClock

SYNC_S: Final = 5.0
FIRST_SAMPLES: Final = 3


class DatabaseClock(SystemClock):
    """Counts from the last reading of the server's clock with the boot clock, which cannot be set."""

    def __init__(self) -> None:
        self._booted_at_s = super().now_ms() / 1000 - self.boot_s()

    def now_ms(self) -> int:
        return int((self._booted_at_s + self.boot_s()) * 1000)

    def sync(self, conn: Connection) -> None:
        """Correct the clock only as far as the reading proves it wrong, so that a slow response adds no error."""
        from execution.store.drivers.postgresql import server_time_s

        sent_s = self.boot_s()
        server_s = server_time_s(conn)
        self._booted_at_s = min(max(self._booted_at_s, server_s - self.boot_s()), server_s - sent_s)


@asynccontextmanager
async def journal_clock(store: Store) -> AsyncIterator[SystemClock]:
    """Yield the clock to use with this journal: the server's on PostgreSQL, and this machine's on SQLite."""
    if store.engine.dialect.name == "sqlite":
        yield SystemClock()
        return
    clock = DatabaseClock()
    for _ in range(FIRST_SAMPLES):
        await store.hot(clock.sync)
    following = asyncio.create_task(_sync_periodically(store, clock), name="remit-clock")
    try:
        yield clock
    finally:
        following.cancel()
        await asyncio.wait({following})


async def _sync_periodically(store: Store, clock: DatabaseClock) -> None:
    while True:
        await asyncio.sleep(SYNC_S)
        with suppress(StoreError):  # the boot clock bridges an outage
            await store.hot(clock.sync)
