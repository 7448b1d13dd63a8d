"""Compares the CPU time of the console's inbox with that of the last release, with 100 waiting proposals.

Run as a module, this fills a home in the current folder with the Remit that it imports. For each line on its input,
it then opens the inbox and prints the milliseconds of CPU. The two versions take turns, so both see the same load.
"""

import asyncio
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import execution
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.last_release import CURRENT, RELEASE, environments

PROPOSALS = 100
KINDS = 5
WARM_UP = 2
ROUNDS = 9
RATIO_MAX = 0.5
WORKLOADS = {
    "tickets": "SQL with request IDs, for 20 customers",
    "mixed": "SQL, wrapped calls, articles, plans and undos, and 20 failed calls",
}


def report(folder):
    versions = environments(folder)
    for workload, description in WORKLOADS.items():
        with ExitStack() as stack:
            consoles = {name: _start(folder / workload / name, workload, versions[name], stack) for name in versions}
            sources = {_reply(console) for console in consoles.values()}
            assert len(sources) == len(consoles), "both processes imported the same version"
            rounds = [{name: _open_inbox(each) for name, each in consoles.items()} for _ in range(WARM_UP + ROUNDS)]
        current, released = (statistics.median(each[name] for each in rounds[WARM_UP:]) for name in (CURRENT, RELEASE))
        print(f"{PROPOSALS} proposals ({description}): {current:.0f} ms of CPU, {RELEASE} {released:.0f} ms")
        print_ratio(RELEASE, current / released, at_most=RATIO_MAX)


def _start(folder, workload, environment, stack):
    folder.mkdir(parents=True)
    command = [sys.executable, "-P", "-m", __name__, workload]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    return stack.enter_context(subprocess.Popen(command, cwd=folder, env=environment, **pipes))


def _open_inbox(console):
    print(file=console.stdin, flush=True)
    return float(_reply(console))


def _reply(console):
    line = console.stdout.readline()
    if not line:
        raise Unavailable("a console has stopped; its error is above")
    return line


async def serve(workload):
    from tests.support.console.busy_home import busy_home  # only these processes need the test servers

    async with busy_home(Path.cwd()) as home:
        await _fill(home, workload)
        async with home.console() as operator:
            print(execution.__file__, flush=True)
            while await asyncio.to_thread(sys.stdin.readline):
                began_s = time.process_time()
                page = await operator.get("/")
                used_s = time.process_time() - began_s
                assert page.text.count("<li data-id=") == 50
                print(used_s * 1000, flush=True)


async def _fill(home, workload):
    if workload == "tickets":
        async with home.agent() as agent:
            for number in range(PROPOSALS):
                await home.propose_ticket(agent, number)
        return
    await home.add_rule()
    async with home.agent() as agent:
        for _ in range(PROPOSALS // KINDS):
            await home.propose_one_of_each(agent)


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1]))
