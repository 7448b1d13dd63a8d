"""Measures what comparing a write with its agent's reads costs, in the CPU time of a gateway and a worker together.

Each round has a new agent for each case. The read of the written row is the oldest, so the search meets all others.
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
ROUNDS = 15
RATIO_MAX = 1.15


def report(folder):
    print("a one-row proposal to an SQLite database, until it awaits approval (journal on SQLite, one process)")
    asyncio.run(measure(folder))


async def measure(folder):
    desk = connector_home(folder / "home")
    desk.rewrite("sweep_s = 0.05", "")
    database = SqliteBed(folder)
    rows = ", ".join(f"({number}, 'Item {number}', 0)" for number in range(1, 10 * READS))
    database.sql(
        f"CREATE TABLE item (id integer PRIMARY KEY, name text, price integer); INSERT INTO item VALUES {rows}"
    )
    await wrapped(desk, database)
    numbers = itertools.count(1)

    async def proposal_s(reads):
        row = next(numbers)
        async with connected(desk, "--agent", f"agent{row}") as agent:
            await agent.propose("shop_sql", change(f"UPDATE item SET name = 'Warm {row}' WHERE id = {10 * READS - 1}"))
            for offset in range(reads):
                await agent.read("shop_sql", sql=f"SELECT * FROM item WHERE id = {row + offset}")
            began = time.process_time()
            status = await agent.propose("shop_sql", change(f"UPDATE item SET price = 1 WHERE id = {row}"))
            seconds = time.process_time() - began
            assert status["state"] == "AWAITING_APPROVAL", status
            if reads:  # shows that the search reaches the oldest read
                database.sql(f"UPDATE item SET price = 5 WHERE id = {row}")
                status = await agent.propose("shop_sql", change(f"UPDATE item SET price = 2 WHERE id = {row}"))
                assert status["error_code"] == "stale_read", status
            return seconds

    await proposal_s(2)  # warms up
    rounds = [(await proposal_s(0), await proposal_s(READS)) for _ in range(ROUNDS)]
    none, many = (statistics.median(each) for each in zip(*rounds, strict=True))
    print(f"  CPU time: {none * 1000:.1f} ms after no read, {many * 1000:.1f} ms after {READS}")
    print_ratio("no read", many / none, at_most=RATIO_MAX)
