"""Writes that nobody approves directly, because a signature on something else covers them.

Each function of `KINDS` returns such a write before it has run. The worker runs only when a test asks it to, so the
test can alter the journal or the configuration between any two of its moves.
"""

import contextlib
import json
import shutil
import sqlite3
import time
from dataclasses import dataclass

import pytest

from execution.engine.leased_saga import LeasedSaga
from execution.engine.orchestrator import run_saga
from server.machine import SystemClock
from server.simulation.sandbox.running import Sandbox
from tests.repo.tree import ROOT
from tests.support.desk import furnish
from tests.system.reads.conftest import Newsroom

NAME = "plums"
"""The argument that was approved."""
SITE_URL = "http://127.0.0.1:1"
"""Replaced with the fake site's by the tests that publish."""
SECTIONS = """
[operator.pat]
key = "{key}"
[intent.item]
file = "shelf_intent.py"
folder = "{folder}"
[intent.mail]
file = "shelf_intent.py"
folder = "{folder}"
"""
ADDED_STEP = """
[site.blog.steps.item]
arguments = { name = "${article.title}" }
"""


class SteppedHome(Newsroom):
    """A home with the intents of `shelf_intent`, in which Olivia signs and Pat is another approver."""

    skipped_s = 0

    async def open(self, token_options):
        await self.token(token_options)
        await self.start(has_worker=False)

    def configure(self, sections):
        self.desk.settings.write_text(self.desk.settings.read_text() + sections)

    async def submit(self, tool, **arguments):
        status = await self.call(tool, {**arguments, "wait_seconds": 0})
        assert "state" in status, status
        return status["command_id"]

    async def run(self, command_id, *, until=lambda: False):
        """Let the worker take the command as far as it can, and return its saga."""
        self.skipped_s += 10  # past any pause between two polls
        async with self.worker.env.slots:
            await run_saga(self.worker.env, command_id, draining=until)
        return await self.at.status.saga(command_id)

    async def approve(self, command_id):
        request = (await self.run(command_id)).approvals[-1]
        await self.remit(f"approve {command_id} --hash {request.content_hash}")
        await self.run(command_id)

    async def leased(self, command_id):
        """Return the command as the engine's checks get it."""
        saga = await self.at.status.saga(command_id)
        env = self.worker.env
        return LeasedSaga(env, saga, env.catalog.definition(saga.root.command_type, saga.root.definition_version))

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.desk.home / "remit.db", timeout=30)) as journal, journal:
            return journal.execute(statement, values).fetchall()

    def alter(self, statement, *values):
        assert self.sql(f"{statement} RETURNING 1", *values), "no row was altered"

    def newest_command(self):
        return self.sql("SELECT command_id FROM commands WHERE parent_id IS NULL ORDER BY created_at_ms")[-1][0]

    def fault(self, name):
        (self.desk.home / name).touch()

    def effects(self):
        lines = map(json.loads, (self.desk.home / "effects").read_text().splitlines())
        return [f"{each['verb']} {each['name']}" for each in lines]


@pytest.fixture
async def stepped_home(tmp_path, monkeypatch):
    desk = furnish(tmp_path, installation="test", url=SITE_URL, smtp_port=1)
    sections = SECTIONS.format(key=desk.staffed("pat"), folder=tmp_path)
    desk.settings.write_text(desk.settings.read_text().partition("[site.shop]")[0] + sections)
    shutil.copy(ROOT / "tests/testbeds/shelf_intent.py", tmp_path)
    (tmp_path / "effects").touch()
    desk.create_journal()
    async with contextlib.AsyncExitStack() as stack:
        home = SteppedHome(desk, None, stack)
        monkeypatch.setenv("REMIT_OPERATOR_KEY", str(tmp_path / "operators/olivia.pem"))
        monkeypatch.setattr(SystemClock, "now_ms", lambda _: int((time.time() + home.skipped_s) * 1000))
        for name in ("awake_s", "boot_s"):
            monkeypatch.setattr(SystemClock, name, lambda _: time.monotonic() + home.skipped_s)
        yield home


@dataclass
class WaitingWrite:
    """`signed_id` is the command whose approval Olivia signed, or the act that she signed."""

    home: SteppedHome
    command_id: str
    signed_id: str
    effect: str = f"add {NAME}"

    async def run(self):
        return await self.home.run(self.command_id)

    async def run_until_approved(self):
        """Stop between the command's approval and its fence."""

        def approvals():
            return self.home.sql("SELECT state FROM approvals WHERE root_id = ?", self.command_id)

        await self.home.run(self.command_id, until=approvals)
        assert approvals() == [("APPROVED",)]
        assert self.effect not in self.home.effects()


async def propose_plan(home):
    await home.open("--intent item")
    calls = [{"tool": "propose_item", "arguments": {"name": name}} for name in (NAME, "figs")]
    return await home.submit("propose_plan", title="Restock", calls=calls)


async def call_of_a_plan(home):
    plan_id = await propose_plan(home)
    await home.approve(plan_id)
    return WaitingWrite(home, home.newest_command(), plan_id)


async def rollback_of_a_plan(home):
    first = await call_of_a_plan(home)
    await first.run()
    await home.remit(f"cancel {first.signed_id}")
    await home.run(first.signed_id)
    return WaitingWrite(home, home.newest_command(), first.signed_id, f"remove {NAME}")


async def added_step(home, step_keys="", token_options=""):
    site = Sandbox(home.desk.home / "sandbox.db", time.time)
    await site.start()
    home.stack.push_async_callback(site.stop)
    home.desk.rewrite(SITE_URL, site.url)
    home.configure(ADDED_STEP + step_keys)
    await home.open(f"--site blog --unpublish {token_options}")
    article = {"site": "blog", "article_id": "jam", "version": 1, "title": NAME, "content": "Boil them."}
    article_id = await home.submit("propose_publish", **article)
    await home.approve(article_id)
    return WaitingWrite(home, home.newest_command(), article_id)


async def step_of_a_run(home):
    first = await added_step(home)
    run_id = (await home.remit(f"repeat {first.signed_id} --step item --operator-key {pat_key(home)}"))["command_id"]
    await home.approve(run_id)
    return WaitingWrite(home, home.newest_command(), run_id)


def pat_key(home):
    return home.desk.home / "operators/pat.pem"


async def call_under_a_rule(home):
    await home.open("--intent item --allow-rules")
    rule = await home.remit(f"rule add fruit --intent item --count 9 --where name={NAME}")
    return WaitingWrite(home, await home.submit("propose_item", name=NAME), rule["rule_id"])


KINDS = (call_of_a_plan, rollback_of_a_plan, added_step, step_of_a_run, call_under_a_rule)
