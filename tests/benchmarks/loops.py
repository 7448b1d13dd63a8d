"""Compares the CPU time of an order of a hundred lines with that of ten, as a loop and as plain steps.

Each order is proposed, approved and run in a `Harness`, whose journal is in memory. Every line is written and looked
up, and one payment follows. The sizes take turns, and the median of the rounds counts.
"""

import asyncio
import statistics
import time
from pathlib import Path
from typing import Any, Final

from pydantic import BaseModel

import remit
from remit.testing import Harness

ROUNDS: Final = 5
FEW: Final = 10
MANY: Final = 100
TARGET: Final = 15


class Line(BaseModel):
    sku: str
    quantity: int


class Order(BaseModel):
    order_id: str
    lines: list[Line]


async def _write(ctx: remit.Context[Order, set[str]]) -> str:
    ctx.client.add(ctx.key)
    return ctx.key


async def _find(ctx: remit.Context[Order, set[str]]) -> bool:
    return ctx.key in ctx.client


def _step(name: str, **options: Any) -> remit.Step:
    return remit.Step(name, _write, lookup=_find, compensation=remit.Compensation(_write, lookup=_find), **options)


def _intent(steps: list[remit.Step]) -> remit.Intent:
    pay = remit.Step("pay", _write, lookup=_find)
    return remit.Intent("order", summary="Place an order", arguments=Order, key="order_id", steps=[*steps, pay])


async def _cpu_s(intent: remit.Intent, count: int) -> float:
    written: set[str] = set()
    lines = [{"sku": f"sku-{number}", "quantity": 1} for number in range(count)]
    async with Harness(intent, client=written) as harness:
        started_s = time.process_time()
        outcome = await harness.run(order_id="o1", lines=lines)
        used_s = time.process_time() - started_s
    assert (outcome.state, len(written)) == ("SUCCESS", count + 1)
    return used_s


def report(folder: Path) -> None:
    """Print both ratios."""
    loop = _intent([_step("reserve", for_each="lines", max_items=MANY)])
    intents = {}
    for count in (FEW, MANY):
        intents["a loop", count] = loop
        intents["plain steps", count] = _intent([_step(f"reserve_{number}") for number in range(count)])
    asyncio.run(_cpu_s(loop, FEW))  # loads the modules and compiles the SQL
    runs: dict[tuple[str, int], list[float]] = {key: [] for key in intents}
    for _ in range(ROUNDS):
        for (form, count), intent in intents.items():
            runs[form, count].append(asyncio.run(_cpu_s(intent, count)))
    for form, target in (("a loop", f" (target {TARGET})"), ("plain steps", "")):
        few_s, many_s = (statistics.median(runs[form, count]) for count in (FEW, MANY))
        times = f"{FEW} lines {few_s * 1000:.0f} ms, {MANY} lines {many_s * 1000:.0f} ms of CPU"
        print(f"{form}: {times}, {many_s / few_s:.1f} times as much{target}")
