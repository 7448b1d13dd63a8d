"""Measures what comparing a write with its agent's reads costs, in the CPU time of a gateway and a worker together.

Each round has a new agent, which proposes before its reads, after them, and after ten times as many.
The read of the written row is the oldest, so the search meets all others.
"""

import asyncio
import itertools
import statistics
import time

from tests.adapters.database.beds import SqliteBed
from tests.adapters.database.wrapping import change, wrapped
from tests.benchmarks.baselines import print_ratio
from tests.support.connectors import connected, connector_home

READS = 100
ROUNDS = 3
PROPOSALS = 7
RATIO_MAX = 1.15
TENFOLD_RATIO_MAX = 1.5


def report(folder):
    print("a one-row proposal to an SQLite database, until it awaits approval (journal on SQLite, one process)")
    asyncio.run(measure(folder))


async def measure(folder):
    desk = connector_home(folder / "home")
    database = SqliteBed(folder)
    rows = ", ".join(f"({number}, 'Item {number}', 0)" for number in range(1, 11 * READS))
    database.sql(
        f"CREATE TABLE item (id integer PRIMARY KEY, name text, price integer); INSERT INTO item VALUES {rows}"
    )
    await wrapped(desk, database)
    prices = itertools.count(1)

    async def propose(agent, row):
        return await agent.propose("shop_sql", change(f"UPDATE item SET price = {next(prices)} WHERE id = {row}"))

    async def read(agent, row):
        result = await agent.read("shop_sql", sql=f"SELECT * FROM item WHERE id = {row}")
        assert "untrusted" in result, result

    async def proposal_s(agent, row):
        began = time.process_time()
        status = await propose(agent, row)
        seconds = time.process_time() - began
        assert status["state"] == "AWAITING_APPROVAL", status
        withdrawal = {"command_id": status["command_id"], "wait_seconds": 20}
        assert (await agent.send("propose_undo", withdrawal))["done"]
        return seconds

    before = []
    after = []
    after_tenfold = []
    for row in range(1, ROUNDS + 1):
        async with connected(desk, "--agent", f"agent{row}") as agent:
            await proposal_s(agent, row)  # warms up
            before += [await proposal_s(agent, row) for _ in range(PROPOSALS)]
            for offset in range(READS):
                await read(agent, row + offset)
            after += [await proposal_s(agent, row) for _ in range(PROPOSALS)]
            for offset in range(READS, 10 * READS):
                await read(agent, row + offset)
            after_tenfold += [await proposal_s(agent, row) for _ in range(PROPOSALS)]
            database.sql(f"UPDATE item SET price = -1 WHERE id = {row}")
            assert (await propose(agent, row))["error_code"] == "changed_since_read", (
                "the search must reach the oldest read"
            )
    none = statistics.median(before)
    many = statistics.median(after)
    print(f"  CPU time: {none * 1000:.1f} ms after no read, {many * 1000:.1f} ms after {READS}")
    print_ratio("no read", many / none, at_most=RATIO_MAX)
    tenfold = statistics.median(after_tenfold)
    print(f"  CPU time: {tenfold * 1000:.1f} ms after {10 * READS} reads")
    print_ratio(f"{READS} reads", tenfold / many, at_most=TENFOLD_RATIO_MAX)
