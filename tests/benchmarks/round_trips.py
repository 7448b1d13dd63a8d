"""Counts the round trips to PostgreSQL of the Remit that this process imports, and prints them as JSON.

`last_release` runs it for each version, in an empty folder, with the server's port as its argument.
"""

import asyncio
import json
import os
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import execution
from tests.benchmarks import approved, governed
from tests.testbeds.delay_proxy import delay_proxy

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
        "source": execution.__file__,
        "write": trips / WRITES,
        "write_without_polls": (trips - idle_second * writing_s) / WRITES,
        "idle_second": idle_second,
    }


def main(server_port):
    with delay_proxy(server_port, approved.DELAY_S) as proxy, governed.notes_api() as api, ExitStack() as stack:
        os.environ["REMIT_DATABASE_URL"] = proxy.url(os.environ["REMIT_DATABASE_URL"])
        counts = asyncio.run(count(approved.Remit(Path.cwd(), api, stack), proxy))
        assert list(api.writes.values()) == [1] * (approved.WARM_UP + WRITES), "a note is missing, or was written twice"
    print(json.dumps(counts))


if __name__ == "__main__":
    main(int(sys.argv[1]))
