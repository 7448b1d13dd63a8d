"""Counts the round trips to PostgreSQL of an approved write, and of idle processes."""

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
