"""Puts a fault at each position of a five-call plan on a real HTTP system. The worker is a process that can be killed.

A job is five calls on objects of their own, and has:

    arguments(failing)  a context that yields the tool and arguments of the plan, in which the system refuses that call
    undo(command_id)    the tool and arguments that undo it
    state()             what the system holds, which must be `before` or `after`
    writes              the beginnings of the requests that change its objects
"""

import asyncio
import contextlib
import os
import signal

import tomlkit

from server.app import open_installation
from server.cli.main import main
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from tests.server.setup.wrapping.conftest import QuickApprover
from tests.server.setup.wrapping.profiled import until
from tests.stage.processes import Forked
from tests.support.administration import issue
from tests.support.sampling import IS_FULL, sampled
from tests.testbeds.fault_proxy import Armed, Fault

POSITIONS = range(1, 6)
PLAN_MAX_S = 240


def run_worker(home, variables):
    os.environ.update(variables)
    main(["worker", "--home", str(home)])


class Stage:
    """One home, with an agent and an approver in this process."""

    def __init__(self, desk, at, proxy):
        self.desk, self.at, self.proxy = desk, at, proxy
        self.tools, self.approver = at.tools(), QuickApprover(desk, at)
        self.start_worker()

    def start_worker(self):
        variables = {name: value for name, value in os.environ.items() if name.startswith("REMIT_")}
        self.worker = Forked(run_worker, self.desk.home, variables, log=self.desk.home / "worker.log")

    async def call(self, tool, arguments):
        call = IncomingToolCall(name=tool, arguments=arguments, caller=self.at.token_file(), envelope=arguments)
        return (await self.tools.call(call)).result.model_dump(mode="json", exclude_none=True)

    async def settled(self, status):
        async with asyncio.timeout(PLAN_MAX_S):
            while status.get("next_action") == "wait":
                status = await self.call(
                    "query_command_status", {"command_id": status["command_id"], "wait_seconds": 5}
                )
        return status

    async def start(self, tool, arguments):
        status = await self.settled(await self.call(tool, arguments))
        await self.approver.approve(status)
        return status | {"next_action": "wait"}

    def landed(self, job):
        """Return how many of the job's writes the system has received and responded to."""
        return sum(each.line.startswith(job.writes) and each.status is not None for each in self.proxy.seen)

    def arm(self, job, fault, **options):
        for match in job.writes:
            self.proxy.arm(Armed(fault=fault, match=match, times=99, **options))

    async def losing_responses(self, job, tool, arguments):
        self.arm(job, Fault.DROP_AFTER)
        return await self.settled(await self.start(tool, arguments))

    async def killing_the_worker(self, job, tool, arguments):
        """Kill it five times, each after the system has made a change and before the worker has the response."""
        self.arm(job, Fault.DELAY_AFTER, delay_s=PLAN_MAX_S)
        earlier, status = self.landed(job), await self.start(tool, arguments)
        for position in POSITIONS:
            await until(lambda count=earlier + position: self.landed(job) >= count)
            self.worker.end()
            assert self.worker.exit_code == -signal.SIGKILL
            self.start_worker()
        return await self.settled(status)


@contextlib.asynccontextmanager
async def staged(desk, proxy, *scope):
    settings = tomlkit.parse(desk.settings.read_text())
    settings.setdefault("engine", {}).update(lease_s=1.5, renew_s=0.3, sweep_s=0.1)
    desk.settings.write_text(tomlkit.dumps(settings))
    await issue(desk, "--uses", "200", *scope)
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        stage = Stage(desk, at, proxy)
        try:
            # A read fails with `no_worker` after five seconds, which a start can take on a busy machine.
            await until(lambda: stage.worker.log.exists() and "worker is up" in stage.worker.log.read_text())
            yield stage
        finally:
            stage.worker.end()
            print(
                stage.worker.log.read_text(),
                *(each for each in proxy.seen if not each.line.startswith("GET")),
                sep="\n",
            )


async def check_effects(stage, job, state, writes):
    found = await job.state(), stage.landed(job)
    assert found == (state, writes), f"{found} instead of {state, writes}"


async def check_failures(stage, job):
    """Each earlier call is made once and undone once, the refused one is sent once, and no later one is sent."""
    for position in sampled((1, 5), full=POSITIONS):
        earlier = stage.landed(job)
        async with job.arguments(failing=position) as proposal:
            ended = await stage.settled(await stage.start(*proposal))
        assert (ended["state"], ended["calls"].get("FAILED")) == ("FAILED", str(position)), str(ended)
        await check_effects(stage, job, job.before, earlier + 2 * position - 1)


async def check_recovery(stage, job, run, run_undo):
    """`run` puts a fault at every position of the plan, and `run_undo` at every position of its undo."""
    stage.proxy.disarm()
    earlier = stage.landed(job)
    async with job.arguments() as proposal:
        done = await run(job, *proposal)
    assert (done["state"], done["calls"]) == ("SUCCESS", {"DONE": "1-5"}), str(done)
    await check_effects(stage, job, job.after, earlier + 5)
    stage.proxy.disarm()
    undone = await run_undo(job, *job.undo(done["command_id"]))
    assert (undone.get("state"), undone.get("calls")) == ("SUCCESS", {"DONE": "1-5"}), str(undone)
    await check_effects(stage, job, job.before, earlier + 10)


async def check_every_position(stage, new_job, run, run_undo):
    """Check refusals, and then recovery from those two kinds of fault. A full run also swaps them.

    The first plan that succeeds corrects those that failed, so it has their objects and keys.
    """
    job = await new_job()
    await check_failures(stage, job)
    await check_recovery(stage, job, run, run_undo)
    if IS_FULL:
        await check_recovery(stage, await new_job(), run_undo, run)
