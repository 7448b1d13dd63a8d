"""Advice about expired or spent access works, and `remit up` follows a renewal from the console."""

import contextlib
import sqlite3

import pytest

from execution.bus.memory import MemoryBus
from execution.engine.orchestrator import run_saga
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.console.app import console_app
from server.intents.ports import build_adapters
from tests.server.console.visitor import Visitor, forms, text
from tests.system.e2e.agent_home import Session

DAY_S = 86_400


class QuickStart(Session):
    skipped_s = 0

    async def start(self, new=False):
        self.renewal = TokenRenewal(
            who=acting_operator(self.at, None, OperatorVerb.TOKEN_ISSUE), agent="writer", ttl_s=900
        )
        await self.renewal.choose_decision(None, new=new, days=30)
        await self.renewal.check()

    async def wait(self, seconds):
        self.skipped_s += seconds
        await self.renewal.check()

    async def propose(self, name="hello"):
        article = {"site": "blog", "article_id": name, "version": 1, "title": name, "content": "Hello."}
        return await self.call("propose_publish", **article, wait_seconds=0)

    async def operator(self):
        visitor = Visitor(console_app(self.at))
        await visitor.logs_in(key=self.renewal.who.key)
        return visitor


@pytest.fixture
async def home(office, monkeypatch):
    desk = office
    assert (await desk.asks("migrate")).code == 0
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        made, real = QuickStart(desk, at), type(at.clock).now_ms
        monkeypatch.setattr(type(at.clock), "now_ms", lambda clock: real(clock) + int(made.skipped_s * 1000))
        await made.start()
        yield made


async def prepared(visitor):
    path = (await visitor.submit(await visitor.get("/access"), "/access", days="30", proposals="3000")).json()["go"]
    return await visitor.get(path), path


@pytest.mark.parametrize(("days", "reminder"), [(25, "ends soon"), (32, "has expired")])
async def test_a_renewal_keeps_the_permissions_and_needs_no_restart(home, days, reminder):
    first = home.renewal.decision
    for number in range(2):
        await home.wait(days * DAY_S)
        visitor = await home.operator()
        assert reminder in text(await visitor.get("/"))
        await visitor.submit(*await prepared(visitor))
        assert reminder not in text(await visitor.get("/"))
        await home.wait(2)
        assert (await home.propose(f"a{number}"))["decision_id"] == home.renewal.decision.dec != first.dec
    for name in ("permissions", "reads", "queries", "may_unpublish", "risk_class"):
        assert getattr(home.renewal.decision, name) == getattr(first, name)


async def test_access_that_ends_soon_is_renewed_on_one_page(home):
    first = home.renewal.decision
    await home.wait(25 * DAY_S)
    visitor = await home.operator()
    page = await visitor.get("/access")
    (signed,) = (form for form in forms(page) if form.action.startswith("/access/"))
    await visitor.submit(page, signed.action)
    await home.wait(2)
    assert round((home.renewal.decision.valid_until_s - first.valid_until_s) / DAY_S) == 25
    assert home.renewal.decision.budget.uses == first.budget.uses


async def test_an_expired_article_is_in_the_inbox_until_it_is_proposed_again(home):
    first = await home.propose()
    async with contextlib.aclosing(build_adapters(home.at)) as outside:
        env = home.at.worker(outside.ports, MemoryBus()).env
        await run_saga(env, first["command_id"])
        await home.wait(4 * DAY_S)
        await run_saga(env, first["command_id"])
    visitor = await home.operator()
    assert "expired without a decision" in text(await visitor.get("/"))
    assert (await home.propose())["command_id"] != first["command_id"]
    assert "expired without a decision" not in text(await visitor.get("/"))


async def test_the_command_that_an_expired_token_names_restores_access(home):
    await home.wait(32 * DAY_S)
    assert "`remit up --new-access`" in (await home.propose())["fix"]
    await home.start(new=True)
    assert "command_id" in await home.propose()


async def test_exhausted_token_error_says_how_long_to_wait_for_renewal(home, monkeypatch):
    monkeypatch.setattr("server.cli.run.renewal.USES_PER_TOKEN", 20)
    await home.start(new=True)
    for number in range(20):
        command_id = (await home.propose(f"a{number}"))["command_id"]
    await home.remit("cancel", command_id)  # the limit of open commands is also 20
    async with contextlib.aclosing(build_adapters(home.at)) as outside:
        await run_saga(home.at.worker(outside.ports, MemoryBus()).env, command_id)
    refused = await home.propose()
    assert (refused["code"], refused["retryable"]) == ("token_exhausted", True)
    assert refused["retry_after_s"] <= 5
    await home.wait(refused["retry_after_s"])
    assert "command_id" in await home.propose()


async def test_a_renewal_without_a_valid_signature_is_not_followed(home, world):
    first, visitor = home.renewal.decision.dec, await home.operator()
    form, stale = await prepared(visitor), await prepared(visitor)
    key, visitor.key = visitor.key, None
    assert (await visitor.submit(*form)).json()["error"] == "bad_signature"
    visitor.key = key
    assert (await visitor.submit(*form)).status_code == 200
    assert (await visitor.submit(*stale)).json()["error"] == "overtaken"
    with contextlib.closing(sqlite3.connect(world.database)) as journal, journal:
        journal.execute("UPDATE decisions SET uses_max = 9999 WHERE decision_id != ?", (first,))
    await home.wait(2)
    assert (home.renewal.decision.dec, home.renewal.problem) == (first, None)


async def test_a_revoked_agent_cannot_be_renewed(home):
    visitor = await home.operator()
    form = await prepared(visitor)
    await home.remit("revoke", "agent", "writer")
    assert "remit reinstate agent writer" in (await visitor.submit(*form)).json()["say"]


async def test_the_token_is_replaced_as_soon_as_a_revoked_key_is(home):
    (key,) = (await home.desk.asks("keys", "ls")).document["keys"]
    await home.desk.asks("revoke", "key", key["kid"])
    await home.wait(2)
    assert "remit keys rotate" in home.renewal.problem
    await home.desk.asks("keys", "rotate")
    await home.wait(2)
    assert "command_id" in await home.propose()
