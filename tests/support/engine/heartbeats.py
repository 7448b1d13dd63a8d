"""Lists a worker in the journal without running one."""

from functools import partial

from execution.store.fleet import workers


async def record_heartbeat(store, seen_at_ms, *, running):
    heartbeat = workers.Heartbeat(
        id="host:1",
        host="host",
        pid=1,
        version="0",
        running=running,
        slots=64,
        draining=False,
        configuration={},
        started_at_ms=seen_at_ms - 3_600_000,
        seen_at_ms=seen_at_ms,
    )
    await store.transact(partial(workers.record, heartbeat=heartbeat), locks=workers.LOCKS)
