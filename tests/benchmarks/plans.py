"""Compares a plan of 50 calls with the same calls approved by a rule, and with a plan of five.

A plan's time runs from its proposal to its result. It includes the preview and the signature, but no time for reading.
"""

import asyncio
import itertools
import statistics
import time
from contextlib import ExitStack

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.benchmarks.baselines import print_ratio
from tests.benchmarks.governed import CALLS, Home, is_listening, notes_api, write
from tests.testbeds.child import Child

ROUNDS = 5
LONG, SHORT = 50, 5


def report(folder):
    print(f"median of {ROUNDS} jobs (MCP over HTTP, SQLite, separate gateway and worker)")
    with notes_api() as api, ExitStack() as stack:
        home = Home(folder / "home", api.url, CALLS)
        gateway = Child(home.command("serve", "--http", "--no-worker"), folder / "gateway.log")
        stack.callback(gateway.stop)
        worker = Child(home.command("worker"), folder / "worker.log")
        stack.callback(worker.stop)
        gateway.wait_for(lambda: is_listening(home.port))
        worker.wait_for(lambda: "worker is up" in worker.log.read_text())
        asyncio.run(measure(home))
        assert list(api.writes.values()) == [1] * (ROUNDS + 1) * (2 * LONG + SHORT), "each note is written once"


async def measure(home):
    numbers, key = itertools.count(), load_operator_key(next(home.path.glob("operators/*.pem")))
    async with home.agent() as agent, open_installation(load_config(home.path)) as at:

        async def by_rule(count):
            for number in itertools.islice(numbers, count):
                await write(agent, number)

        async def as_plan(count):
            notes = [{"note_id": f"planned-{number}"} for number in itertools.islice(numbers, count)]
            calls = [{"tool": "propose_note", "arguments": note} for note in notes]
            status = await agent("propose_plan", title="Add notes", calls=calls, wait_seconds=20)
            shown = await approvals.load_pending_approval(at, status["command_id"])
            signature = approvals.sign_with_local_key(shown, key)
            await approvals.approve(at, shown, shown.approval.content_hash, key.name, signature)
            status = await agent("query_command_status", command_id=status["command_id"], until="done")
            assert status["state"] == "SUCCESS", status

        jobs = {
            f"{LONG} calls by rule": lambda: by_rule(LONG),
            f"plan of {LONG}": lambda: as_plan(LONG),
            f"plan of {SHORT}": lambda: as_plan(SHORT),
        }
        times = {name: [] for name in jobs}
        for _ in range(ROUNDS + 1):
            for name, job in jobs.items():
                began = time.perf_counter()
                await job()
                times[name].append(time.perf_counter() - began)
    ruled, long, short = medians = [statistics.median(taken[1:]) for taken in times.values()]  # the first warms up
    for name, seconds in zip(jobs, medians, strict=True):
        print(f"  {name:20}{seconds * 1000:7.0f} ms")
    print_ratio("by rule", long / ruled)
    print_ratio(f"plan of {SHORT}", long / short, at_most=10)
