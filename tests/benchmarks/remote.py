"""Compares Remit with DBOS on a PostgreSQL server that is 2 ms away, and counts their round trips."""

import asyncio
import itertools
import os
import statistics
import time
from contextlib import ExitStack
from unittest.mock import patch

from tests.benchmarks import governed
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.throughput import CONCURRENCY, compare, run_once
from tests.testbeds.child import Child
from tests.testbeds.delay_proxy import delay_proxy
from tests.testbeds.postgres_cluster import private_postgres, program

DELAY_S = 0.002
ROUNDS = 7
"""Single rounds differ by more than the two engines do."""
FEW, MANY = 10, 60
"""Two runs of these lengths share their start and warm-up, so the difference belongs to the additional sagas."""
CALLS = 40
IDLE_S = 5


def report(folder):
    print(f"five no-op steps, PostgreSQL with {DELAY_S * 1000:g} ms added to each round trip")
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    numbers = itertools.count()
    with private_postgres(fsync="on") as server, delay_proxy(server.port, DELAY_S) as proxy:

        def new_database():
            return proxy.url(server.create_database(f"bench{next(numbers)}"))

        def one_at_a_time(name, sagas):
            url, before = new_database(), proxy.round_trips
            speed = run_once(name, folder, url, sagas=sagas, concurrency=1)["per_second"]
            return proxy.round_trips - before, speed

        print(f" {CONCURRENCY} at once")
        compare(folder, {"DBOS": 1}, new_database, ROUNDS)
        print(" one at a time")
        per_saga = {}
        for name in ("Remit", "DBOS"):
            (few, _), (many, speed) = one_at_a_time(name, FEW), one_at_a_time(name, MANY)
            per_saga[name] = (many - few) / (MANY - FEW)
            print(f"  {name:12}{speed:6.1f}/s, {per_saga[name]:.0f} round trips each")
        print_ratio("DBOS trips", per_saga["Remit"] / per_saga["DBOS"], at_most=1.2)
        with patch.dict(os.environ, REMIT_DATABASE_URL=new_database()):
            report_governed_call(folder, proxy)


def report_governed_call(folder, proxy):
    """Make the rule-approved call of the `governed` section, through a gateway and a worker."""
    with governed.notes_api() as api, ExitStack() as stack:
        home = governed.Home(folder / "home", api.url, governed.CALLS)
        gateway = Child(home.command("serve", "--http", "--no-worker"), folder / "gateway.log")
        stack.callback(gateway.stop)
        worker = Child(home.command("worker"), folder / "worker.log")
        stack.callback(worker.stop)
        gateway.wait_for(lambda: governed.is_listening(home.port))
        worker.wait_for(lambda: "worker is up" in worker.log.read_text())
        asyncio.run(count_calls(home, proxy))
        assert list(api.writes.values()) == [1] * (governed.WARM_UP + CALLS)


async def count_calls(home, proxy):
    """Both processes also poll, so the round trips that they make in the same time while idle are subtracted."""
    trips, seconds = [], []
    async with home.agent() as agent:
        for number in range(governed.WARM_UP + CALLS):
            before, began = proxy.round_trips, time.perf_counter()
            await governed.write(agent, number)
            trips.append(proxy.round_trips - before)
            seconds.append(time.perf_counter() - began)
    before = proxy.round_trips
    await asyncio.sleep(IDLE_S)
    polling = (proxy.round_trips - before) / IDLE_S
    trips, seconds = trips[governed.WARM_UP :], seconds[governed.WARM_UP :]
    own = (sum(trips) - polling * sum(seconds)) / CALLS
    print(
        f" rule-approved call: {statistics.median(seconds) * 1000:.0f} ms, {own:.0f} round trips (fewest {min(trips)})"
    )
