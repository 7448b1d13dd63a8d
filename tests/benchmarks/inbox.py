"""Compares the CPU time of the console's pages with 200 and 20 waiting proposals, and the last page with the first.

No worker runs while the pages are measured. They are opened in turns, so all of them see the same load.

The proposals are one agent's, and the inbox shows 20 and 50 of them to an administrator. Each SQL call changes one row,
the wrapped calls have no preview, and a plan has one of each. The inbox's number of queries depends on the kinds of
rows, and not on how many there are, up to SQLite's 500 lookups in one statement.
"""

import asyncio
import statistics
import time
from contextlib import AsyncExitStack

from tests.benchmarks.baselines import print_ratio
from tests.support.console.busy_home import KINDS, busy_home

FEW = 20
MANY = 200
WARM_UP = 1
ROUNDS = 5
LAST_TO_FIRST_MAX = 3


def report(folder):
    for kind in KINDS:
        asyncio.run(_compare(folder / f"{kind} apart", kind, is_one_object=False))
        if kind != "articles":  # a new version of an article replaces the one that waits
            asyncio.run(_compare(folder / f"{kind} together", kind, is_one_object=True))


async def _compare(folder, kind, *, is_one_object):
    pages = {}
    async with AsyncExitStack() as stack:
        for count in (FEW, MANY):
            home_folder = folder / str(count)
            home_folder.mkdir(parents=True)
            home = await stack.enter_async_context(busy_home(home_folder))
            command_ids = await _fill(home, kind, count, is_one_object=is_one_object)
            operator = await stack.enter_async_context(home.console())
            pages["inbox", count] = operator, "/"
            pages["first page", count] = operator, f"/approvals/{command_ids[0]}"
            pages["last page", count] = operator, f"/approvals/{command_ids[-1]}"
        used_ms = await _median_cpu_ms(pages)

    print(f"{kind}, on {'one object' if is_one_object else 'different objects'}")
    for page in ("inbox", "first page", "last page"):
        few, many = used_ms[page, FEW], used_ms[page, MANY]
        print(f"  {page:12}{many:5.0f} ms of CPU with {MANY} waiting, {few:.0f} ms with {FEW}: {many / few:.2f} times")
    print_ratio("first page", used_ms["last page", MANY] / used_ms["first page", MANY], at_most=LAST_TO_FIRST_MAX)


async def _fill(home, kind, count, *, is_one_object):
    command_ids = []
    async with home.agent() as agent:
        for number in range(1, count + 1):
            command_ids.append(await home.propose(agent, kind, number, target=1 if is_one_object else number))
    return command_ids


async def _median_cpu_ms(pages):
    samples = {name: [] for name in pages}
    for _ in range(WARM_UP + ROUNDS):
        for name, (operator, path) in pages.items():
            began_s = time.process_time()
            page = await operator.get(path)
            samples[name].append((time.process_time() - began_s) * 1000)
            assert page.status_code == 200, page.text
    return {name: statistics.median(times[WARM_UP:]) for name, times in samples.items()}
