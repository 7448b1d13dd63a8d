"""Times the undo of an agent's one-row changes with one approval, against a tenth as many and against single undos.

A time runs from `remit undo` through `remit approve` to the result. Both run in this process, so it includes neither
the start of Python nor any time for reading. AGENT_UNDO_CHANGES sets the larger size.
"""

import asyncio
import gc
import itertools
import os
import time

from server.cli.main import GC_THRESHOLDS
from tests.adapters.database.beds import SqliteBed
from tests.adapters.database.wrapping import wrapped
from tests.benchmarks.baselines import print_ratio
from tests.support.administration import issue
from tests.support.agent_work import working
from tests.support.connectors import connector_home

MANY = int(os.environ.get("AGENT_UNDO_CHANGES", "200"))
FEW = MANY // 10


def report(folder):
    print("one-row updates of an SQLite database (journal on SQLite, one process)")
    usual = gc.get_threshold()
    gc.set_threshold(*GC_THRESHOLDS)  # as in Remit's own processes
    try:
        asyncio.run(measure(folder))
    finally:
        gc.set_threshold(*usual)


async def measure(folder):
    desk = connector_home(folder / "home")
    database = SqliteBed(folder)
    rows = ", ".join(f"({number}, 0)" for number in range(MANY))
    database.sql(f"CREATE TABLE item (id integer PRIMARY KEY, price integer); INSERT INTO item VALUES {rows}")
    await wrapped(desk, database)
    prices = itertools.count(1)
    async with working(desk) as bot:

        async def timed(undo, count):
            price = next(prices)
            commands = [await bot.sql(f"UPDATE item SET price = {price} WHERE id = {row}") for row in range(count)]
            await issue(desk, "--intent", "shop", "--uses", "500")  # a token has only 500 status queries
            began = time.perf_counter()
            await undo(bot, commands)
            seconds = time.perf_counter() - began
            assert database.sql("SELECT max(price) FROM item") == [(0,)]
            return seconds

        await timed(undo_together, 2)  # warms up
        few = await timed(undo_together, FEW)
        many = await timed(undo_together, MANY)
        singly = await timed(undo_singly, MANY)
    for name, seconds in ((f"{FEW} together", few), (f"{MANY} together", many), (f"{MANY} singly", singly)):
        print(f"  {name:20}{seconds:7.2f} s")
    print_ratio(f"{FEW} together", many / few, at_most=12)
    print_ratio("singly", many / singly, at_most=1)


async def undo_together(bot, commands):
    await undo_and_approve(bot, "--agent", "writer", "--since", "1d")


async def undo_singly(bot, commands):
    for command_id in reversed(commands):
        await undo_and_approve(bot, command_id)


async def undo_and_approve(bot, *subject):
    proposed = await bot.desk.asks("undo", *subject)
    waiting = await bot.settled(proposed.document)
    key = str(bot.desk.home / "operators/olivia.pem")
    signed = ("--hash", waiting["approval"]["content_hash"], "--operator-key", key)
    await bot.desk.asks("approve", waiting["command_id"], *signed)
    assert (await bot.settled(waiting))["state"] == "SUCCESS"
