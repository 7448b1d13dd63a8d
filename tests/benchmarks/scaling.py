"""Compares four `remit worker` processes with one, on PostgreSQL, with five steps that each wait 200 ms.

Run as a module, this is `remit` with that saga added. All settings are the defaults.
"""

import asyncio
import os
import sys
import time
from contextlib import ExitStack
from types import SimpleNamespace
from unittest.mock import patch

from capabilities.details import GrantAction
from execution.core.states import State
from execution.store.commands import registry
from execution.store.fleet import workers
from server.app import SystemClock, UlidGenerator, open_installation
from server.cli.main import main
from server.configuration.loader import load_config
from server.configuration.settings import DatabaseSection
from server.runtime.connections.bus import open_bus
from server.setup.installing.init_home import create_home
from tests.benchmarks import engine
from tests.benchmarks.baselines import Unavailable
from tests.testbeds import nats_server
from tests.testbeds.child import Child
from tests.testbeds.postgres_cluster import private_postgres, program

STEP_S = 0.2
PER_WORKER = 96
SAGA = SimpleNamespace(grant=GrantAction.PUBLISH.value, intent=SimpleNamespace(load=lambda: engine.INTENT))
WITH_SAGA = patch("server.intents.registry._built_in_intents", lambda config: [SAGA])


def report(folder):
    print(f"five steps of {STEP_S * 1000:.0f} ms, {PER_WORKER} commands per worker proposed at once, PostgreSQL")
    if program("initdb") is None or nats_server.PROGRAM is None:
        raise Unavailable("PostgreSQL or NATS is not installed; run `make services`")
    with private_postgres(fsync="on") as server, nats_server.private_nats() as nats:
        one = _run(folder / "one", server, 1, "")
        print(f"  1 worker,  NOTIFY {one:5.1f}/s")
        for name, url in (("NOTIFY", ""), ("NATS", nats.url)):
            four = _run(folder / name.lower(), server, 4, url)
            verdict = "met" if four >= 3 * one else "MISSED"
            print(f"  4 workers, {name:6} {four:5.1f}/s {four / one:5.2f}  target at least 3: {verdict}")


def _run(home, server, count, bus_url):
    database = DatabaseSection(url=server.create_database(f"bench_{home.name}"))
    create_home(home, clock=SystemClock(), ids=UlidGenerator(), tenant="acme", operator="olivia", database=database)
    settings = home / "remit.toml"
    settings.write_text(settings.read_text().replace("start = true", "start = false"))
    with WITH_SAGA, patch.dict(os.environ, REMIT_BUS_URL=bus_url), ExitStack() as stack:
        for number in range(count):
            worker = Child([sys.executable, "-m", __name__, "worker", "--home", home], home / f"{number}.log")
            stack.callback(worker.stop)
        return asyncio.run(_per_second(home, count))


async def _per_second(home, count):
    async with open_installation(load_config(home)) as at, open_bus(at, consume=False) as bus, asyncio.timeout(300):

        async def until(condition):
            while not await at.store.read(condition):  # noqa: ASYNC110 (no event exists)
                await asyncio.sleep(0.05)

        def all_up(conn):
            live = workers.live_workers(conn, at.clock.now_ms())
            return len(live) == count and min(w.seen_at_ms for w in live) > max(w.started_at_ms for w in live)

        await until(all_up)
        intake, total, began = at.intake(bus.publish), PER_WORKER * count, time.perf_counter()
        await asyncio.gather(*(intake.propose(engine.proposal(n), engine.proposer(n)) for n in range(total)))
        await until(lambda conn: registry.counts_by_state(conn).get(State.SUCCESS) == total)
        return total / (time.perf_counter() - began)


async def _send_slowly(self, deadline_s):
    await asyncio.sleep(STEP_S)
    return engine.Landed(receipt=engine.RECEIPT)


if __name__ == "__main__":
    with WITH_SAGA, patch.object(engine.Nothing, "send", _send_slowly):
        main(sys.argv[1:])
