"""Counts the round trips to PostgreSQL of an approved write, and of idle processes.

The processes make 20 approved writes one at a time, and are then idle for 20 seconds. A slower machine counts more
polls for each write, so the idle rate is also subtracted. Idle processes make these round trips in a second:

- 1 for each process's check for a restore, which bounds the lag of a home's record and the answer to a roll call.
- 1 for due commands: timers, expired leases, shared pauses, and work whose bus message was lost.
- 1 for reads whose bus message was lost.
- 1 for writes that no checkpoint covers, which bounds how long one can be removed from the journal unnoticed.
- 2.5 for the worker's heartbeat, for `remit workers` and so that a busy worker leaves new work to others.
- About 8 for alerts, leases, the clock and other jobs, which run every 5 to 60 seconds.
"""

import asyncio
import os
import time
from contextlib import ExitStack
from unittest.mock import patch

from tests.benchmarks import approved, governed
from tests.benchmarks.baselines import Unavailable
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import private_postgres, program

WRITES = 20
SETTLE_S = 2
IDLE_S = 20
"""A multiple of the intervals of the frequent polls."""


async def count(remit, proxy):
    async def counted(work):
        trips_before = proxy.round_trips
        began = time.perf_counter()
        await work
        return proxy.round_trips - trips_before, time.perf_counter() - began

    note_ids = [f"note-{number}" for number in range(approved.WARM_UP + WRITES)]
    async with remit.writer() as writer:
        await approved.write_all(writer, iter(note_ids[: approved.WARM_UP]), callers=1)
        trips, writing_s = await counted(approved.write_all(writer, iter(note_ids[approved.WARM_UP :]), callers=1))
        await asyncio.sleep(SETTLE_S)
        idle_trips, idle_s = await counted(asyncio.sleep(IDLE_S))
    idle_second = idle_trips / idle_s
    return {
        "an approved write, with the approver's page and the polls meanwhile": trips / WRITES,
        "the same, less what idle processes ask in that time": (trips - idle_second * writing_s) / WRITES,
        "a second of three idle processes": idle_second,
    }


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with ExitStack() as stack:
        server = stack.enter_context(private_postgres(fsync="on"))
        proxy = stack.enter_context(delay_proxy(server.port, approved.DELAY_S))
        api = stack.enter_context(governed.notes_api())
        stack.enter_context(patch.dict(os.environ, REMIT_DATABASE_URL=proxy.url(server.create_database("remit_trips"))))
        counts = asyncio.run(count(approved.Remit(folder, api, stack), proxy))
        assert list(api.writes.values()) == [1] * (approved.WARM_UP + WRITES), "a note is missing, or was written twice"
    for measure, trips in counts.items():
        print(f"{measure}: {trips:.1f} round trips")
