"""Times what a pipeline and its approver wait for, under `remit up`: an outcome, and a long queue of proposals.

Twenty bots also add 1 at the same moment under a rule, to twenty rows and to one row in turns. That part compares the
CPU time of Remit's processes until every bot has its result, and checks each row.
"""

import asyncio
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import httpx

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.benchmarks.baselines import print_ratio
from tests.benchmarks.daily import cpu_s
from tests.benchmarks.fairness import credit
from tests.server.console.visitor import Visitor
from tests.system.pipelines.shop import new_shop, process_tree
from tests.system.pipelines.ticket_job import proposal, signed_in

FEW = 100
MANY = 1_000
ROUNDS = 15
RATIO_MAX = 1.5
OUTCOME_MAX_S = 2
BOTS = 20
CREDIT_ROUNDS = 3
SAME_ROW_RATIO_MAX = 3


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

    async def show_status(self):
        """The status of a waiting proposal searches for others on the same object."""
        assert self.call("query_command_status", {"command_id": self.waiting[0]})["state"] == "AWAITING_APPROVAL"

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
    await compare("A waiting proposal's status", Queue.show_status, queues)
    await compare("The inbox", Queue.show_inbox, queues)
    for queue in queues.values():
        await queue.console.leaves()
    async with open_installation(load_config(queues[MANY].home)) as at:
        seconds = [await queues[MANY].outcome_s(at) for _ in range(ROUNDS)]
    print(f"From approval to receiver: {statistics.median(seconds):.2f} s, at most {max(seconds):.2f} s")
    print_ratio(f"{OUTCOME_MAX_S} s", max(seconds) / OUTCOME_MAX_S, at_most=1)


def give_credit(call, customer, request_id):
    status = call("propose_shop_sql", credit(customer, 1, 20) | {"request_id": request_id})
    while not status["done"] and status["approval"]["state"] != "PENDING":
        status = call("query_command_status", {"command_id": status["command_id"], "wait_seconds": 20})
    assert status["state"] == "SUCCESS", status


def compare_rows(folder):
    folder.mkdir()
    with new_shop(folder) as shop, httpx.Client(timeout=120, trust_env=False) as http, ThreadPoolExecutor(BOTS) as pool:
        rule = shop.desk.remit("rule", "add", "credits", "--system", "shop.sql", "--request-ids", "--count", "1000")
        assert rule.code == 0, rule.stdout
        shop.server.start()
        calls = [signed_in(http, shop.add_bot(f"bot{n}", "--allow-rules").variables) for n in range(BOTS)]
        pids = process_tree(shop.server._process.pid)

        def cpu_s_of(customers, name):
            began = cpu_s(pids)
            list(pool.map(give_credit, calls, customers, [name] * BOTS))
            used = cpu_s(pids) - began
            stored = shop.sql(f"SELECT credit FROM customer WHERE id BETWEEN {customers[0]} AND {customers[-1]}")
            assert stored == [(customers.count(each),) for each in sorted(set(customers))], stored
            return used

        rounds = []
        for first in range(0, (1 + CREDIT_ROUNDS) * 100, 100):
            apart = cpu_s_of(range(first, first + BOTS), f"apart-{first}")
            rounds.append((apart, cpu_s_of([first + BOTS] * BOTS, f"together-{first}")))
    apart, together = map(statistics.median, zip(*rounds[1:], strict=True))  # the first round warms up
    print(f"{BOTS} bots add 1 under a rule: {apart:.2f} s of CPU for a row each, {together:.2f} s for the same row")
    print_ratio("a row each", together / apart, at_most=SAME_ROW_RATIO_MAX)


def report(folder):
    compare_rows(folder / "rows")
    with ExitStack() as stack:
        asyncio.run(measure({size: Queue(folder / str(size), stack) for size in (FEW, MANY)}))
