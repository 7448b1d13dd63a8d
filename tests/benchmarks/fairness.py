"""Times one bot's proposal and approved change under `remit up`, alone and behind another bot's queued previews.

A proposal is timed until it awaits approval, and a change from its signature until the bot has the result. Between the
two series Remit is stopped, and a gateway without a worker accepts 1,600 proposals of the other bot for the same
database. Each series begins with two changes that are not timed, and the medians are compared. The section checks every
balance, and that at least 1,000 previews are still queued. The series cannot take turns, so use an idle machine.
"""

import asyncio
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import httpx

from capabilities.keys import load_operator_key
from execution.core.states import State
from execution.store.commands import registry
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.system.pipelines.shop import new_shop
from tests.system.pipelines.ticket_job import signed_in
from tests.testbeds.child import Child
from tests.testbeds.shared_server import is_listening

QUEUED_MIN = 1_000
BACKLOG = 1_600
"""The worker previews some hundreds of these during the measurement."""
WARM_UP = 2
ROUNDS = 15
RATIO_MAX = 3
TIMED_CUSTOMERS = 100
WAIT_S = 20


def credit(customer, amount, wait_seconds):
    sql = f"UPDATE customer SET credit = credit + {amount} WHERE id = {customer}"
    change = {"title": "Give credit", "statements": [{"sql": sql, "rows": 1}]}
    return {"arguments": change, "request_id": f"T-{customer}-{amount}", "wait_seconds": wait_seconds}


class Support:
    """The bot that is timed, and its approver. Each change credits another customer."""

    def __init__(self, shop, call):
        self.changes = 0
        self._call = call
        self._home = shop.desk.home
        self._key = load_operator_key(next(self._home.glob("operators/*.pem")))

    async def measure(self):
        """Return the seconds of each proposal and of each approved change, and the previews that are still queued."""
        async with open_installation(load_config(self._home)) as at:
            rounds = [await self._time_change(at) for _ in range(WARM_UP + ROUNDS)]
            states = await at.store.read(registry.counts_by_state)
        proposals, changes = zip(*rounds[WARM_UP:], strict=True)
        return proposals, changes, states.get(State.QUEUED, 0)

    async def _time_change(self, at):
        began = time.perf_counter()
        status = self._call("propose_shop_sql", credit(self.changes, 5, WAIT_S))
        self._wait_for(status, "AWAITING_APPROVAL")
        proposal_s = time.perf_counter() - began

        shown = await approvals.load_pending_approval(at, status["command_id"])
        signature = approvals.sign_with_local_key(shown, self._key)
        began = time.perf_counter()
        await approvals.approve(at, shown, shown.approval.content_hash, self._key.name, signature)
        # In a thread, because a task of this loop sends the worker its wake-up.
        await asyncio.to_thread(self._wait_for, status | {"state": "APPROVED"}, "SUCCESS")
        self.changes += 1
        return proposal_s, time.perf_counter() - began

    def _wait_for(self, status, state):
        while status.get("state") != state:
            assert status.get("done") is False, status
            status = self._call("query_command_status", {"command_id": status["command_id"], "wait_seconds": WAIT_S})


def queue_previews(shop, bot, call):
    """Propose through a gateway without a worker, so that the backlog has a known size."""

    def propose(number):
        status = call("propose_shop_sql", credit(TIMED_CUSTOMERS + number % 1_000, number + 1, 0))
        assert "command_id" in status, status

    port = urlsplit(bot.variables["REMIT_URL"]).port
    command = [sys.executable, "-m", "remit", "serve", "--http", "--no-worker", "--home", shop.desk.home]
    gateway = Child(command, shop.folder / "gateway.log", stop_signal="TERM", env=shop.server.env)
    try:
        gateway.wait_for(lambda: is_listening(port))
        with ThreadPoolExecutor(4) as threads:
            list(threads.map(propose, range(BACKLOG)))
    finally:
        gateway.stop()


def compare(name, idle_s, behind_s):
    idle = statistics.median(idle_s)
    behind = statistics.median(behind_s)
    print(f"{name}: {idle * 1000:.0f} ms idle, {behind * 1000:.0f} ms behind (at most {max(behind_s) * 1000:.0f} ms)")
    print_ratio("idle", behind / idle, at_most=RATIO_MAX)


def report(folder):
    with new_shop(folder) as shop, httpx.Client(timeout=120, trust_env=False) as http:
        with shop.desk.settings.open("a") as settings:
            settings.write(f"\n[limits]\nopen_commands = {2 * BACKLOG}\n")
        shop.server.start()
        nightly = shop.add_bot("nightly", "--open", str(2 * BACKLOG), "--uses", str(2 * BACKLOG))
        nightly_call = signed_in(http, nightly.variables)
        support = Support(shop, signed_in(http, shop.add_bot("support").variables))
        idle_proposals, idle_changes, _ = asyncio.run(support.measure())

        shop.server.stop()
        queue_previews(shop, nightly, nightly_call)
        shop.server.start()
        proposals, changes, queued = asyncio.run(support.measure())
        assert shop.sql("SELECT credit FROM customer WHERE credit != 0") == [(5,)] * support.changes
    print(f"{BACKLOG} previews of another bot were queued at the start, and {queued} at the end")
    if queued < QUEUED_MIN:
        raise Unavailable(f"fewer than {QUEUED_MIN} previews stayed queued; raise BACKLOG")
    compare("A proposal, until it awaits approval", idle_proposals, proposals)
    compare("An approved change, until its result", idle_changes, changes)
