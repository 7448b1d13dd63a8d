"""Elects one host for a job on a PostgreSQL journal. On SQLite there is one host, and file locks are enough."""

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Any, Final

from execution.store.connection import Connection
from execution.store.errors import StoreError, StoreUnavailable
from server.jobs import schedule
from server.runtime.installation import Installation

LEASE_MS: Final = 30_000
RENEW_S: Final = 10.0
RELEASE_S: Final = 2.0
"""How long a stopping process tries to hand the lease back."""


async def while_leased[T](at: Installation, activity: str, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    """Run the work under the activity's lease. Raises StoreUnavailable if another process has or takes the lease.

    A paused holder can briefly overlap with its successor, so the work must be safe even then.
    """
    if not at.config.uses_postgresql:
        return await work()
    name, owner = f"lease:{activity}", at.ids.new("lease")

    async def take_or_extend_lease(for_ms: int) -> None:
        def write_lease(conn: Connection) -> None:
            held, now_ms = schedule.load_state(conn, name), at.clock.now_ms()
            if held and held["owner"] != owner and now_ms < held["until_ms"] <= now_ms + 2 * LEASE_MS:
                raise StoreUnavailable(f"another process is {activity}", "wait for it to finish, then try again")
            schedule.save_state(conn, name, {"owner": owner, "until_ms": for_ms and now_ms + for_ms}, now_ms)

        await at.store.transact(write_lease, locks=(name,))

    await take_or_extend_lease(LEASE_MS)
    task = asyncio.create_task(work(), name=name)
    try:
        while not (await asyncio.wait({task}, timeout=RENEW_S))[0]:
            await take_or_extend_lease(LEASE_MS)
        return task.result()
    finally:
        task.cancel()
        await asyncio.wait({task})
        with suppress(StoreError, TimeoutError):
            await asyncio.wait_for(take_or_extend_lease(0), RELEASE_S)
