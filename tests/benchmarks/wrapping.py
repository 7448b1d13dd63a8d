"""Compares wrapping and listing 200 tools with 20, and counts the server processes that a worker starts.

It runs in one warm process, because the constant cost of starting Python would hide how the work grows.
"""

import asyncio
import statistics
import time

from server.cli.options import with_installation
from server.endpoints.mcp_server import listed_tool
from tests.benchmarks.baselines import print_ratio
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.testbeds.tools_mcp import Upstream, tool

ROUNDS = 3
CALLS = 5


def report(folder):
    measure(folder / "warm-up", 2)
    totals = []
    for count in (20, 200):
        rounds = [measure(folder / f"{count}-{index}", count) for index in range(ROUNDS)]
        wrap_ms, list_ms = (statistics.median(each[part] for each in rounds) for part in (0, 1))
        started = asyncio.run(processes(*rounds[0][2:]))
        print(f"{count} tools: wrap {wrap_ms:.0f} ms, load and list {list_ms:.0f} ms, {started} server process")
        totals.append(wrap_ms + list_ms)
    print_ratio("20 tools", totals[1] / totals[0], at_most=10)


def measure(folder, count):
    folder.mkdir()
    fields = {f"field_{index}": {"type": "string", "description": "A value. " * 8} for index in range(6)}
    upstream = Upstream(folder / "server", *(tool(f"t{n}", fields, read_only=n % 2 == 0) for n in range(count)))
    desk, began = WrapDesk(folder / "home"), time.perf_counter()
    desk.modes("many", command=upstream.command)
    wrapped = time.perf_counter()
    assert len(with_installation(desk.home, tool_list)) == count + 3  # with status, plan and undo
    return (wrapped - began) * 1000, (time.perf_counter() - wrapped) * 1000, desk, upstream


async def tool_list(at):
    return [listed_tool(text).model_dump_json() for text in at.tools().texts]


async def processes(desk, upstream):
    (upstream.folder / "requests").unlink()
    async with desk.serving() as agent:
        for index in range(CALLS):
            await agent.read(f"many_t{2 * index}")
            await agent.propose(f"many_t{2 * index + 1}", {})
    assert len(upstream.received()) == CALLS
    return len(upstream.received("initialize"))
