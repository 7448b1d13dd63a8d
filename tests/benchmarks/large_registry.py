"""Measures the operator's views of a long history, and a worker's memory with a large backlog."""

import asyncio
import re
import shutil
import sqlite3
import statistics
import sys
import time
from contextlib import AsyncExitStack, closing
from functools import partial
from pathlib import Path

from capabilities.keys import load_operator_key
from server.app import SystemClock, UlidGenerator, open_installation
from server.configuration.loader import load_config
from server.configuration.settings import DatabaseSection
from server.console.app import console_app
from server.setup.installing.init_home import create_home
from tests.benchmarks.baselines import Unavailable
from tests.benchmarks.publication import article
from tests.server.console.visitor import Visitor
from tests.stage.history import copy_saga
from tests.support.desk import Desk
from tests.system.e2e.world import REMIT, Home, agent
from tests.testbeds.child import Child
from tests.testbeds.postgres_cluster import private_postgres, program

SMALL, LARGE = 10_000, 1_000_000
WAITING = 10
ROUNDS = 9
OPEN = 10_000
RUN_S = 20


def views(folder):
    print(f"median milliseconds at {SMALL:,} and {LARGE:,} registry rows (target: at most twice)")
    _compare("SQLite", [home_with_history(folder / f"sqlite{rows}", rows) for rows in (SMALL, LARGE)])
    shutil.rmtree(folder / f"sqlite{LARGE}")
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    with private_postgres(session_replication_role="replica", max_wal_size="4GB") as server:  # no foreign key checks
        homes = []
        for rows in (SMALL, LARGE):
            homes.append(home_with_history(folder / f"pg{rows}", rows, server.create_database(f"rows{rows}")))
            server.sql("ANALYZE", f"rows{rows}")
        _compare("PostgreSQL", homes)


def _home(path, url=None):
    create_home(
        path, clock=SystemClock(), ids=UlidGenerator(), operator="olivia", database=url and DatabaseSection(url=url)
    )
    home = Home(path)
    home.issue("--uses", "5", "--open", "5")
    return home


def home_with_history(path, rows, url=None):
    """Return a home with that many finished rows, a review and some approvals; then a finished and a waiting ID."""
    home = _home(path, url)

    async def publish():
        async with agent(home) as client:
            ids = [(await client.propose(article_id=name, slug=name))["command_id"] for name in ("beans", "leeks")]
            for each in ids:
                assert (await client.settled(each))["state"] == "AWAITING_APPROVAL"
            home.approve(ids[0])
            assert (await client.settled(ids[0]))["state"] == "SUCCESS"
            broken = await client.propose(content="![Beans](beans.png)")
            assert (await client.settled(broken["command_id"]))["state"] == "NEEDS_REVIEW"
            return ids

    done, waiting = asyncio.run(publish())
    copy_saga(load_config(path).journal, done, rows)
    copy_saga(load_config(path).journal, waiting, copies=WAITING - 1)
    return home, done, waiting


async def open_views(stack, home, done, waiting):
    """Return a function for each view. Commands run in this process, so Python's start does not hide their time."""
    at = await stack.enter_async_context(open_installation(load_config(home.path)))
    visitor = Visitor(console_app(at))
    await visitor.logs_in(key=load_operator_key(home.operator_key))

    async def page(path):
        assert (await visitor.get(path)).status_code == 200

    async def remit(*words):
        finished = await Desk(home.path).asks(*words)
        assert finished.code == 0, finished

    return {
        "status (agent)": partial(at.status.view, done),
        "remit status": partial(remit, "status", done),
        "remit ls": partial(remit, "ls"),
        "remit ls --articles": partial(remit, "ls", "--articles"),
        "remit ls --state": partial(remit, "ls", "--state", "AWAITING_APPROVAL"),
        "console overview": partial(page, "/"),
        "console commands": partial(page, "/commands"),
        "console approval": partial(page, f"/approvals/{waiting}"),
    }


def _compare(database, homes):
    async def compare():
        async with AsyncExitStack() as stack:
            both = [await open_views(stack, *each) for each in homes]
            for name in both[0]:
                rounds = [[await _ms(each[name]) for each in both] for _ in range(ROUNDS)]
                small, large = map(statistics.median, zip(*rounds, strict=True))
                verdict = "met" if large <= 2 * small else "MISSED"
                print(f"  {database:12}{name:21}{small:7.1f}{large:8.1f}{large / small:7.2f}  {verdict}")

    asyncio.run(compare())


async def _ms(view):
    began = time.perf_counter()
    await view()
    return (time.perf_counter() - began) * 1000


def memory(folder):
    print(f"peak resident memory of `remit worker` with {OPEN:,} open publications, all due (target: at most 200 MB)")
    if sys.platform != "linux":
        raise Unavailable("the worker's memory is read from Linux's /proc")
    home = _home(folder / "home")

    async def propose():
        async with agent(home, "--no-worker") as client:
            return (await client.propose(**article(1), slug="beans-1", wait_seconds=0))["command_id"]

    journal = load_config(home.path).journal
    copy_saga(journal, asyncio.run(propose()), copies=OPEN - 1)
    worker = Child([*REMIT, "worker", "--home", home.path], folder / "log")
    try:
        worker.wait_for(lambda: "worker is up" in (folder / "log").read_text())
        time.sleep(RUN_S)
        (listed,) = home.remit("workers").document["workers"]
        peak_mb = int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{listed['pid']}/status").read_text())[1]) * 1024 / 1e6
    finally:
        worker.stop()
    with closing(sqlite3.connect(journal)) as conn:
        counts = "SELECT sum(lease_epoch > 0), sum(completed_at_ms IS NULL) FROM commands WHERE parent_id IS NULL"
        claimed, unfinished = conn.execute(counts).fetchone()
    assert unfinished == OPEN, unfinished
    print(f"  {peak_mb:.0f} MB after {RUN_S} s, {claimed:,} commands started  {'met' if peak_mb <= 200 else 'MISSED'}")
