"""Times what a pipeline and its approver wait for, under `remit up`: an outcome, and a long queue of proposals."""

import asyncio
import statistics
import time
from contextlib import ExitStack

import httpx

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.benchmarks.baselines import print_ratio
from tests.server.console.visitor import Visitor
from tests.system.pipelines.shop import new_shop
from tests.system.pipelines.ticket_job import proposal, signed_in

FEW = 100
MANY = 1_000
ROUNDS = 15
RATIO_MAX = 1.5
OUTCOME_MAX_S = 2


class Queue:
    """One home, whose bot has left proposals waiting."""

    def __init__(self, folder, stack):
        folder.mkdir()
        shop = stack.enter_context(new_shop(folder))
        with shop.desk.settings.open("a") as settings:
            settings.write(f"\n[limits]\nopen_commands = {2 * MANY}\n")
        shop.server.start()
        self.bot = shop.add_bot("nightly", "--open", str(2 * MANY), "--uses", str(2 * MANY))
        self.bot.start_receiver()
        self.call = signed_in(stack.enter_context(httpx.Client(timeout=120, trust_env=False)), self.bot.variables)
        self.key = load_operator_key(next(shop.desk.home.glob("operators/*.pem")))
        self.console = Visitor(None, shop.server.summary["console_url"].rstrip("/"))
        self.home = shop.desk.home
        self.waiting = []

    async def propose(self):
        status = self.call("propose_shop_sql", proposal(len(self.waiting)) | {"wait_seconds": 20})
        assert status.get("state") == "AWAITING_APPROVAL", status
        self.waiting.append(status["command_id"])

    async def show_inbox(self):
        assert self.waiting[0] in (await self.console.get("/")).text

    async def outcome_s(self, at):
        """Return the time from an approval until the receiver has stored the outcome, which includes the write."""
        heard = len(self.bot.outcomes())
        shown = await approvals.load_pending_approval(at, self.waiting.pop(0))
        signature = approvals.sign_with_local_key(shown, self.key)
        began = time.perf_counter()
        await approvals.approve(at, shown, shown.approval.content_hash, self.key.name, signature)
        async with asyncio.timeout(60):
            while len(self.bot.outcomes()) == heard:  # noqa: ASYNC110 (waits for another process)
                await asyncio.sleep(0.01)
        return time.perf_counter() - began


async def compare(name, action, queues):
    seconds = {size: [] for size in queues}
    for _ in range(ROUNDS):
        for size, queue in queues.items():
            began = time.perf_counter()
            await action(queue)
            seconds[size].append(time.perf_counter() - began)
    few, many = map(statistics.median, seconds.values())
    print(f"{name}: {few * 1000:.0f} ms with {FEW} waiting, {many * 1000:.0f} ms with {MANY}")
    print_ratio(f"{FEW} waiting", many / few, at_most=RATIO_MAX)


async def measure(queues):
    for size, queue in queues.items():
        for _ in range(size):
            await queue.propose()
        await queue.console.logs_in(queue.key.name, key=queue.key)
    await compare("A proposal, until it awaits approval", Queue.propose, queues)
    await compare("The inbox", Queue.show_inbox, queues)
    for queue in queues.values():
        await queue.console.leaves()
    async with open_installation(load_config(queues[MANY].home)) as at:
        seconds = [await queues[MANY].outcome_s(at) for _ in range(ROUNDS)]
    print(f"From approval to receiver: {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s")
    print_ratio(f"{OUTCOME_MAX_S} s", max(seconds) / OUTCOME_MAX_S, at_most=1)


def report(folder):
    with ExitStack() as stack:
        asyncio.run(measure({size: Queue(folder / str(size), stack) for size in (FEW, MANY)}))
