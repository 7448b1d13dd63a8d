"""Doing what a refusal advises solves the problem, and changes no other agent's access."""

import asyncio
import re
import sqlite3
from contextlib import closing

import pytest

from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run.renewal import TokenRenewal
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.gateway.errors import GatewayRefused
from server.machine import SystemClock
from server.operations.access import tokens
from server.operations.access.access import served_decisions
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.system.e2e.agent_home import Session

READ = {"arguments": {"sql": "SELECT count(*) FROM customer"}}


@pytest.fixture
def desk(tmp_path):
    made = WrapDesk(tmp_path / "home")
    for name in ("shop", "crm"):
        with closing(sqlite3.connect(tmp_path / f"{name}.db")) as database:
            database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY)")
        assert made.remit("wrap", name, "--database", str(tmp_path / f"{name}.db"), "--yes").code == 0
    return made


async def run(desk, line):
    done = await desk.asks(*line.split())
    assert done.code == 0, done.stdout
    return done.document


def commands_in(advice):
    return re.findall(r"`remit ([^`]+)`", advice)


async def read(desk, system):
    async with desk.serving(token=False) as agent:
        return await agent.send(f"query_{system}_sql", READ)


async def test_a_new_token_works_after_a_system_of_its_access_was_unwrapped(desk):
    access = (await run(desk, "access open --agent writer --system shop --system crm"))["decision_id"]
    issue = f"token issue --agent writer --access {access} --out {desk.home}/tokens/writer"
    await run(desk, issue)
    await run(desk, "unwrap shop --yes")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        assert "token issue" in commands_in((await Session(desk, at).call("query_command_status"))["fix"])
    await run(desk, issue)
    assert "code" not in await read(desk, "crm")

    await run(desk, "unwrap crm --yes")
    assert (await desk.asks(*issue.split())).error == "intent_not_decided"


async def test_a_watched_token_drops_an_unwrapped_system_when_it_is_renewed(desk, monkeypatch):
    written = []
    write_token = tokens.write_token

    def write_and_unwrap(path, raw):
        write_token(path, raw)
        written.append(raw)
        if len(written) == 2:
            raise OSError("ends the command")
        desk.rewrite("[intent.shop]", "[removed]")
        desk.settings.write_text(re.sub(r"\[removed\].*?(?=\n\[|\Z)", "", desk.settings.read_text(), flags=re.DOTALL))

    monkeypatch.setattr(tokens, "write_token", write_and_unwrap)
    monkeypatch.setattr("server.cli.access.token.renewal_delay_s", lambda ttl_s: 0.01)
    issue = f"token issue --agent writer --system shop --system crm --watch --until 1h --out {desk.home}/tokens/writer"
    await desk.asks(*issue.split())
    assert (len(written), "code" in await read(desk, "crm")) == (2, False)


@pytest.mark.parametrize("code", ["expired", "decision_closed", "read_not_granted"])
async def test_a_token_that_was_issued_by_hand_is_replaced_by_hand(desk, monkeypatch, code):
    out = f"--out {desk.home}/tokens/writer"
    issued = await run(desk, f"token issue --agent analyst --system shop {out}")
    async with desk.serving(token=False) as agent:
        if code == "expired":
            real = SystemClock.now_ms
            monkeypatch.setattr(SystemClock, "now_ms", lambda clock: real(clock) + 3_600_000)
        if code == "decision_closed":
            await run(desk, f"access close {issued['decision_id']}")
        refused = await agent.send("query_crm_sql" if code == "read_not_granted" else "query_shop_sql", READ)
        assert (refused["code"], "remit up" in refused["fix"]) == (code, False), refused
    if code != "read_not_granted":
        async with open_installation(load_config(desk.home)) as at:
            with pytest.raises(GatewayRefused) as over_http:
                await at.tools().gateway.authenticate((desk.home / "tokens/writer").read_text().strip())
        assert over_http.value.refusal.fix == refused["fix"]
    system = "crm" if code == "read_not_granted" else "shop"
    await run(desk, f"{commands_in(refused['fix'])[0]} --system {system} {out}")
    assert ("code" in await read(desk, system), served_decisions(desk.home)) == (False, {})


async def test_the_advice_for_a_token_of_remit_up_names_its_agent(desk):
    async def start(*, new):
        async with open_installation(load_config(desk.home)) as at:
            renewal = TokenRenewal(who=acting_operator(at, None, OperatorVerb.TOKEN_ISSUE), agent="support", ttl_s=900)
            await renewal.choose_decision(None, new=new, days=1)
            await renewal.check()
        await asyncio.to_thread(renewal.file.replace, desk.home / "tokens/writer")

    await start(new=False)
    await run(desk, f"access close {served_decisions(desk.home)['support']}")
    async with open_installation(load_config(desk.home, token_file=desk.home / "tokens/writer")) as at:
        refused = await Session(desk, at).call("query_command_status")
    assert commands_in(refused["fix"]) == ["up --agent support --new-access"]
    await start(new=True)
    assert "code" not in await read(desk, "shop")
