"""Measures the database connector on PostgreSQL: the cost of a change by table size and by rows, and of a read.

Remit runs as the guide sets it up, and one stdio client makes all calls. A change's time runs from its proposal to its
result. It includes the preview and the signature, but no time for reading. BENCH_SCALE=0.1 makes a quick trial.
"""

import asyncio
import os
import statistics
import time
from collections import defaultdict

from capabilities.keys import load_operator_key
from execution.store.reads.rechecks import find_recheck
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.operations.approvals import approvals
from tests.adapters.database.laptop import Laptop, call, reach
from tests.benchmarks.baselines import Unavailable, npm_program, print_ratio
from tests.server.console.visitor import Visitor
from tests.testbeds.postgres_cluster import private_postgres, program

PEER = "@modelcontextprotocol/server-postgres@0.6.2"
SCALE = float(os.environ.get("BENCH_SCALE", "1"))
TABLES = {"small": 1000, "large": int(1_000_000 * SCALE)}
FEW = int(1000 * SCALE)
MANY = 10 * FEW
ONE_ROW_ROUNDS = max(2, int(20 * SCALE))
BULK_ROUNDS = max(1, int(5 * SCALE))
READ_ROUNDS = max(5, int(100 * SCALE))
EXPECTED_CREDITS = [(ONE_ROW_ROUNDS + 1,), (ONE_ROW_ROUNDS + 1 + (BULK_ROUNDS + 1) * (FEW + MANY),)]
TABLE = """
CREATE TABLE {name} (id integer PRIMARY KEY, name text, email text, credit numeric(10, 2), joined timestamptz);
INSERT INTO {name} SELECT n, 'Customer ' || n, n || '@example.com', 0, now() FROM generate_series(1, {rows}) n;
ANALYZE {name}; CHECKPOINT
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print("median wait of a stdio client (PostgreSQL on loopback, SQLite journal)")
    with private_postgres(fsync="on") as server:
        url = server.create_database("shop")
        for name, rows in TABLES.items():
            server.sql(TABLE.format(name=name, rows=rows), "shop")
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", url, "--yes")
        with laptop.up():
            asyncio.run(report_changes(laptop))
            assert [server.sql(f"SELECT sum(credit) FROM {name}", "shop")[0] for name in TABLES] == EXPECTED_CREDITS
            asyncio.run(report_page(laptop))
            asyncio.run(report_read(laptop, [peer_program(), url]))


def peer_program():
    return npm_program(PEER, "mcp-server-postgres")


async def medians_ms(jobs, rounds):
    """Run the jobs in turns, and print their medians. The first round only warms up."""
    times = defaultdict(list)
    for number in range(rounds + 1):
        for name, job in jobs.items():
            began = time.perf_counter()
            await job(number)
            times[name].append(time.perf_counter() - began)
    medians = [statistics.median(taken[1:]) * 1000 for taken in times.values()]
    for name, median in zip(jobs, medians, strict=True):
        print(f"  {name:36}{median:9.1f} ms")
    return medians


async def report_changes(laptop):
    key = load_operator_key(laptop.operator_key)
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as at:

        def change(table, rows):
            async def run(number):
                sql = f"UPDATE {table} SET credit = credit + 1 WHERE id BETWEEN {number + 1} AND {number + rows}"
                arguments = {"title": "Add credit", "statements": [{"sql": sql, "rows": rows}]}
                status = await call(client, "propose_shop_sql", arguments=arguments, wait_seconds=20)
                status = await reach(client, status, "AWAITING_APPROVAL")
                shown = await approvals.load_pending_approval(at, status["command_id"])
                signature = approvals.sign_with_local_key(shown, key)
                await approvals.approve(at, shown, shown.approval.content_hash, key.name, signature)
                await reach(client, status, "SUCCESS")

            return run

        jobs = {f"change 1 row of {rows:,}": change(table, 1) for table, rows in TABLES.items()}
        small, large = await medians_ms(jobs, ONE_ROW_ROUNDS)
        print_ratio("small table", large / small, at_most=1.5)
        jobs = {f"change {rows:,} rows": change("large", rows) for rows in (FEW, MANY)}
        few, many = await medians_ms(jobs, BULK_ROUNDS)
        print_ratio(f"{FEW:,} rows", many / few, at_most=15)


async def report_page(laptop):
    """Time a proposal until its page and the last page of its rows are rendered, and the rows are compared again."""
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as at:
        console = Visitor(console_app(at), f"http://remit.localhost:{at.config.settings.console.port}")
        await console.logs_in(key=load_operator_key(laptop.operator_key))

        def page(rows):
            async def run(number):
                sql = f"UPDATE large SET credit = credit + {number + 2} WHERE id <= {rows}"
                arguments = {"title": "Add credit", "statements": [{"sql": sql, "rows": rows}]}
                status = await call(client, "propose_shop_sql", arguments=arguments, wait_seconds=20)
                command_id = (await reach(client, status, "AWAITING_APPROVAL"))["command_id"]
                assert f"rises by {number + 2} in {rows:,} rows" in (await console.get(f"/approvals/{command_id}")).text
                assert f"large {rows} " in (await console.get(f"/commands/{command_id}/changes?page={rows}")).text
                await recheck_ended(at, command_id)
                await call(client, "propose_undo", command_id=command_id)

            return run

        few, many = await medians_ms({f"page of {rows:,} rows": page(rows) for rows in (FEW, MANY)}, BULK_ROUNDS)
        print_ratio(f"{FEW:,} rows", many / few, at_most=15)


async def recheck_ended(at, command_id):
    """Opening a page makes the worker compare the rows again. The next job must not pay for that."""
    while True:
        recheck = await at.store.read(lambda conn: find_recheck(conn, command_id, at.clock.now_ms()))
        if recheck is None or not recheck.is_open:
            return
        await asyncio.sleep(0.02)


async def report_read(laptop, peer_command, rounds=READ_ROUNDS, at_most=None):
    async with laptop.client() as remit, laptop.client(peer_command) as peer:

        def read(client, tool, wrap):
            async def run(number):
                sql = f"SELECT * FROM large WHERE id > {number} ORDER BY id LIMIT 100"
                result = await client.call_tool(tool, wrap({"sql": sql}))
                assert f"{number + 100}@example.com" in result.content[0].text

            return run

        jobs = {
            "read 100 rows, Remit": read(remit, "query_shop_sql", lambda query: {"arguments": query}),
            "read 100 rows, reference server": read(peer, "query", dict),
        }
        ours, theirs = await medians_ms(jobs, rounds)
        print_ratio("reference", ours / theirs, at_most=at_most)
