"""A read or a write clears a later write only in its own session, although all sessions share the agent's name."""

import contextlib
import json
from dataclasses import replace

import httpx
import pytest

from tests.server.setup.wrapping.connected import HttpGateway, line
from tests.support.connectors import ConnectorAgent, call
from tests.support.stale_reads import issues, let_pass, rows, sessions_of, sql_call

pytestmark = pytest.mark.slow

STALE = "changed_since_read"


def outcome(status):
    return status.get("error_code") or status["state"]


def through(system, call_tool):
    async def send(tool, given):
        return line(await call_tool(tool, given))

    return replace(system, agent=ConnectorAgent(system.agent.desk, send, {}))


async def test_two_chats_and_a_restart(desk, any_db):
    async with rows(desk, any_db) as system, HttpGateway(desk.home).running() as gateway:

        @contextlib.asynccontextmanager
        async def chat():
            async with gateway.client() as client:
                yield through(system, client.call_tool)

        async with chat() as first, chat() as second:
            for each in (first, second):
                await each.read(1)
                await each.read(2)
            assert outcome(await first.write(1, "note = 'plain. First.'")) == "SUCCESS"
            await first.read(1)
            assert outcome(await second.write(1, "note = 'plain. Second.'")) == STALE
            await second.read(1)
            assert outcome(await second.write(1, "note = 'plain. First. Second.'")) == "SUCCESS"
            assert outcome(await first.write(2, "note = 'First.'")) == "SUCCESS"
            await first.read(2)
        async with chat() as restarted:
            assert outcome(await restarted.write(2, "note = 'Second.'")) == STALE
        assert [system.value(each, "note") for each in (1, 2)] == ["plain. First. Second.", "First."]


@pytest.mark.parametrize("program", ["remit call", "HTTP"])
async def test_a_program_without_a_session_on_two_nights(desk, lite, program):
    async def remit_call(tool, given):
        return (await desk.asks("call", tool, json.dumps(given), "--url", gateway.url, "--token-file", token)).document

    async def post(tool, given):
        body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": given}}
        headers = {"Authorization": f"Bearer {secret}", "Accept": "application/json, text/event-stream"}
        async with httpx.AsyncClient(timeout=60, trust_env=False) as client:
            response = await client.post(gateway.url, json=body, headers=headers)
        return response.json()["result"]["structuredContent"]

    async with rows(desk, lite) as system, HttpGateway(desk.home).running() as gateway:
        token = str(desk.home / "tokens/writer")
        secret = (desk.home / "tokens/writer").read_text().strip()
        job = replace(system, agent=ConnectorAgent(desk, post if program == "HTTP" else remit_call, {}))
        assert outcome(await job.play(1, [("read",), ("write", "stock = 9"), ("write", "stock = 8")])) == "SUCCESS"
        assert outcome(await job.play(1, [("edit", "stock = 5"), ("write", "stock = 7")])) == STALE
        await let_pass(desk, 24)
        assert outcome(await job.write(1, "stock = 6")) == "SUCCESS"
        assert outcome(await job.play(1, [("read",), ("write", "stock = 4"), ("write", "stock = 3")])) == "SUCCESS"


async def test_what_a_session_inherits(desk, lite):
    async with rows(desk, lite) as system, sessions_of(system, 3) as (first, second, third):
        await first.play(1, [("read",), ("write", "stock = 9")])
        assert outcome(await second.write(1, "stock = 8")) == "SUCCESS"
        assert outcome(await second.write(1, "stock = 7")) == "SUCCESS"

        await first.play(2, [("read",), ("edit", "stock = 8")])
        await second.read(2)
        assert outcome(await third.write(2, "stock = 7")) == STALE
        assert outcome(await system.write(2, "stock = 6")) == STALE
        assert outcome(await second.write(2, "stock = 5")) == "SUCCESS"

        await first.play(3, [("read",), ("edit", "stock = 8")])
        await second.read(3, "SELECT id, note FROM product WHERE id = {n}")
        assert outcome(await second.write(3, "stock = 7")) == STALE
        await third.read(3)
        assert outcome(await third.write(3, "stock = 7")) == "SUCCESS"


async def test_an_older_version_of_a_document_in_another_session_stops_nothing(desk, lite):
    async with rows(desk, lite) as system, sessions_of(system, 3) as chats:
        system.edit(1, """note = '{"turn": 0}'""")
        for turn, chat in enumerate(chats, start=1):
            assert outcome(await chat.play(1, [("read",), ("write", f"""note = '{{"turn": {turn}}}'""")])) == "SUCCESS"


async def test_the_runs_of_a_bot_count_each_other_s_writes(desk, lite):
    async with rows(desk, lite) as system, sessions_of(system, 4, agent="ann.bot.sync") as runs:
        for stock, run in enumerate(runs[:2]):
            assert outcome(await run.play(1, [("read",), ("write", f"stock = {stock}")])) == "SUCCESS"
        assert outcome(await runs[2].write(1, "stock = 20")) == "SUCCESS"
        system.edit(1, "stock = 8")
        assert outcome(await runs[3].write(1, "stock = 30")) == STALE


async def test_the_calls_of_a_plan_belong_to_its_session(desk, lite):
    def plan(stock):
        return [call("shop_sql", **sql_call(number, f"stock = {stock}")) for number in (1, 2)]

    async with rows(desk, lite) as system, sessions_of(system, 2) as (first, second):
        for each in (first, second):
            await each.read(0, "SELECT * FROM product")
        assert outcome(await first.agent.run_plan(*plan(1))) == "SUCCESS"
        assert outcome(await first.write(1, "stock = 2")) == "SUCCESS"
        assert outcome(await second.agent.plan(*plan(3))) == STALE
        assert outcome(await system.write(2, "stock = 3")) == STALE


async def test_a_waiting_write_follows_only_those_of_its_session(desk, tmp_path):
    async with issues(desk, tmp_path / "tracker") as system, sessions_of(system, 2) as (first, second):
        assert (await desk.asks("rule", "revoke", "all")).code == 0
        for number, other, body in ((1, first, "Second"), (2, second, "First")):
            for each in (first, other):
                await each.read(number)
            waiting = [await first.write(number, {"body": "First"}), await other.write(number, {"body": "Second"})]
            for each in waiting:
                await system.agent.approve(each)
            assert system.store.issue(number)["body"] == body


async def test_a_malformed_session_is_refused(desk, lite):
    async with rows(desk, lite) as system, sessions_of(system, ["", 7, "a b", "x" * 65]) as malformed:
        for each in malformed:
            assert (await each.read(1))["code"] == "invalid_argument"
            assert (await each.write(1, "stock = 7"))["code"] == "invalid_argument"
        assert system.value(1, "stock") == 10
