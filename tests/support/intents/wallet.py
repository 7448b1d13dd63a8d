"""A home with the wallet's refund intent and a clock that can skip, for tests of approval rules."""

import contextlib
import shutil
import time

import pytest

from execution.bus.memory import MemoryBus
from execution.engine.orchestrator import run_saga
from server.app import open_installation
from server.configuration.loader import load_config
from server.gateway.tools import IncomingToolCall
from server.intents.ports import build_adapters
from server.machine import SystemClock
from tests.repo.tree import ROOT
from tests.support.desk import furnish
from tests.support.overrides import last_values
from tests.system.e2e.world import Home

SECTIONS = """
[intent.refund]
file = "wallet_intent.py"
ledger = "ledger"
[intent.refund.eu]
[intent.refund.us]
"""
SMALL = "rule add small --intent refund --amount amount --each 50 --total 100"


class Shop:
    """A home whose worker runs only when asked, on a clock that can skip."""

    def __init__(self, desk):
        self.desk, self.skipped_s = desk, 0

    async def remit(self, line):
        done = await self.desk.asks(*line.split())
        assert done.code == 0, done.stdout
        return done.document

    async def token(self, options="--allow-rules"):
        line = f"token issue --agent writer --uses 50 --open 50 --out {Home(self.desk.home).token} {options}"
        await self.remit(" ".join(last_values(*line.split())))

    async def propose(self, order, amount, **more):
        given = {"order_id": order, "amount": amount, "place": "eu", "wait_seconds": 0, **more}
        call = IncomingToolCall(name="propose_refund", arguments=given, caller=self.at.token_file(), envelope=given)
        return (await self.tools.call(call)).result.command_id

    async def run(self, command, after_s=0):
        self.skipped_s += after_s
        async with self.env.slots:
            for _ in range(2):  # after a freeze, the first pass only clears the blocker
                await run_saga(self.env, command)
        return await self.at.status.view(command)

    async def refund(self, order, amount, **more):
        return await self.run(await self.propose(order, amount, **more))

    async def why_manual(self, order, amount, **more):
        view = await self.refund(order, amount, **more)
        assert view.state == "AWAITING_APPROVAL"
        return view.approval.why_manual

    async def paused_before(self, system):
        command = await self.propose("a", 50)
        await self.remit(f"freeze on --scope system:{system}")
        assert (await self.run(command)).state == "HELD"
        await self.remit(f"freeze off --scope system:{system}")
        return command

    async def approve(self, command):
        shown = await self.remit(f"approve {command} --show")
        key = Home(self.desk.home).operator_key
        await self.remit(f"approve {command} --hash {shown['content_hash']} --operator-key {key}")
        return await self.run(command)

    async def used(self):
        used = (await self.remit("rule ls --all"))["rules"][0]["used"]
        return used["amount"], used["reserved"]

    def wrote(self, step="pay"):
        lines = map(str.split, (self.desk.home / "ledger").read_text().splitlines())
        return [order for name, order, _ in lines if name == step]

    def configure(self, more):
        self.desk.settings.write_text(self.desk.settings.read_text() + more)

    async def start(self):
        config = load_config(self.desk.home, token_file=Home(self.desk.home).token)
        self.at = await self.stack.enter_async_context(open_installation(config))
        outside = build_adapters(self.at)
        self.stack.push_async_callback(outside.aclose)
        self.tools, self.env = self.at.tools(), self.at.worker(outside.ports, MemoryBus()).env


@pytest.fixture
async def shop(tmp_path, monkeypatch):
    desk = furnish(tmp_path, installation="test", url="", smtp_port=1)
    desk.settings.write_text(desk.settings.read_text().partition("[site.blog]")[0] + SECTIONS)
    shutil.copy(ROOT / "tests/testbeds/wallet_intent.py", tmp_path)
    (tmp_path / "ledger").touch()
    made = Shop(desk)
    monkeypatch.setenv("REMIT_OPERATOR_KEY", str(Home(tmp_path).operator_key))
    monkeypatch.setattr(SystemClock, "now_ms", lambda _: int((time.time() + made.skipped_s) * 1000))
    for name in ("awake_s", "boot_s"):
        monkeypatch.setattr(SystemClock, name, lambda _: time.monotonic() + made.skipped_s)
    await made.remit("migrate")
    await made.token()
    async with contextlib.AsyncExitStack() as made.stack:
        await made.start()
        yield made
