"""Measures a change in batches on PostgreSQL, beside an application that updates random rows.

Remit runs as the guide sets it up. Its time runs from the proposal to the result, and includes the preview. The plain
loop makes as many transactions over equal ranges of keys. Every run has a new table.
BENCH_SCALE=0.1 makes a quick trial.
"""

import asyncio
import os
import re
import statistics
import time
from collections import defaultdict
from contextlib import suppress
from functools import partial
from pathlib import Path

import psycopg

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.adapters.database.batches.application import writing_beside
from tests.adapters.database.laptop import Laptop, call, reach
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.daily import descendants
from tests.benchmarks.database import SCALE
from tests.testbeds.postgres_cluster import private_postgres, program

MANY = int(1_000_000 * SCALE)
FEW = MANY // 10
ROUNDS = 3
TABLE = "CREATE TABLE item (id integer PRIMARY KEY, n integer, other integer, email text, joined timestamptz)"
FILL = """
TRUNCATE item; INSERT INTO item SELECT i, 0, 0, i || '@example.com', now() FROM generate_series(1, {rows}) i;
ANALYZE item; CHECKPOINT
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print(f"medians of {ROUNDS} runs (PostgreSQL on loopback, SQLite journal)")
    with private_postgres(fsync="on") as server:
        url = server.create_database("shop")
        server.sql(TABLE, "shop")
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", url, "--yes")
        with laptop.up():
            asyncio.run(measure(laptop, partial(psycopg.connect, url, autocommit=True)))


class Runs:
    def __init__(self, laptop, client, at, connect):
        self.key = load_operator_key(laptop.operator_key)
        self.client, self.at, self.connect = client, at, connect
        self.times_s = defaultdict(list)
        self.waits_s = []

    def sql(self, script):
        with self.connect() as connection:
            cursor = connection.execute(script)
            return cursor.fetchall() if cursor.description else []

    async def through_remit(self, name, rows, tool, **arguments):
        with writing_beside(self.connect, rows) as waits_s:
            began_s = time.perf_counter()
            status = await call(self.client, tool, wait_seconds=20, **arguments)
            status = await reach(self.client, status, "AWAITING_APPROVAL")
            shown = await approvals.load_pending_approval(self.at, status["command_id"])
            signature = approvals.sign_with_local_key(shown, self.key)
            await approvals.approve(self.at, shown, shown.approval.content_hash, self.key.name, signature)
            await reach(self.client, status, "SUCCESS")
            self.times_s[name].append(time.perf_counter() - began_s)
        self.waits_s += waits_s
        return await self.at.status.view(status["command_id"])

    async def change(self, rows, step):
        self.sql(FILL.format(rows=rows))
        statement = {"sql": f"UPDATE item SET n = n + {step}", "rows": rows}
        arguments = {"title": "Add to n", "statements": [statement], "in_batches": True}
        view = await self.through_remit(f"{rows:,} rows", rows, "propose_shop_sql", arguments=arguments)
        assert self.sql("SELECT DISTINCT n FROM item") == [(step,)]
        return view

    def plain_loop(self, batches):
        self.sql(FILL.format(rows=MANY))
        size = -(-MANY // batches)
        with writing_beside(self.connect, MANY), self.connect() as connection:
            began_s = time.perf_counter()
            for start in range(0, MANY, size):
                connection.execute(f"UPDATE item SET n = n + 1 WHERE id > {start} AND id <= {start + size}")
            self.times_s["plain loop"].append(time.perf_counter() - began_s)


async def measure(laptop, connect):
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as at:
        runs = Runs(laptop, client, at, connect)
        for step in range(1, ROUNDS + 1):
            await runs.change(FEW, step)
        few_mb = peak_mb()
        for step in range(1, ROUNDS + 1):
            batches = (await runs.change(MANY, step)).results["call"]["batches"]
            runs.plain_loop(batches)
        many_mb = peak_mb()
        view = await runs.change(FEW, ROUNDS + 1)
        await runs.through_remit(f"undo {FEW:,} rows (one run)", FEW, "propose_undo", command_id=view.command_id)
        assert runs.sql("SELECT DISTINCT n FROM item") == [(0,)]
    medians = {name: statistics.median(times[:ROUNDS]) for name, times in runs.times_s.items()}
    for name, median in medians.items():
        print(f"  {name:36}{median:9.2f} s")
    few, many, plain, _ = medians.values()
    print_ratio(f"a plain loop of {batches} batches", many / plain, at_most=3)
    print_ratio(f"{FEW:,} rows", many / few, at_most=12)
    print(f"  peak memory of the largest process: {few_mb} MB after {FEW:,} rows, {many_mb} MB after {MANY:,}")
    print(f"  longest of the application's {len(runs.waits_s):,} writes: {max(runs.waits_s):.2f} s (target: 1 s)")


def peak_mb():
    """Return the peak memory of the largest Remit process. The database servers are descendants too."""
    peaks_kb = []
    for pid in descendants(os.getpid()):
        with suppress(OSError):
            status = Path(f"/proc/{pid}/status").read_text()
            if re.match(r"Name:\s+(python|remit)", status):
                peaks_kb += map(int, re.findall(r"VmHWM:\s+(\d+)", status))
    return max(peaks_kb) // 1024
