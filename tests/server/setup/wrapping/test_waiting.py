"""An agent waits through an approval, with a held call or a task, and carries on when its token is spent."""

import asyncio
import re

import pytest
from mcp import MCPError

from execution.views.status import StatusReader
from server.app import open_installation
from server.cli.options import acting_operator
from server.cli.run import renewal as renewals
from server.configuration.loader import load_config
from server.configuration.roles import OperatorVerb
from server.endpoints import http_guard
from server.endpoints.connect import stdio_proxy
from server.gateway.arguments import UNTIL_DONE_S
from server.gateway.queries import reads
from server.gateway.tools import GatewayTools
from tests.server.setup.wrapping.connected import QUERY, HttpGateway, Tasks, ask_task, ended, line, propose, until_done
from tests.support.administration import issue
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow


@pytest.fixture
def upstream(desk, tmp_path):
    server = Upstream(tmp_path / "server", tool("save"))
    desk.modes("notes", command=server.command)
    return server


async def test_a_held_call_ends_with_the_result_the_time_limit_or_a_revocation(desk, upstream):
    async with desk.serving(), HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        status = await propose(client, "notes_save", {"text": "a"})
        assert line(await until_done(client, status, wait_seconds=1))["state"] == "AWAITING_APPROVAL"
        held = asyncio.create_task(until_done(client, status))
        await desk.approve(status)
        assert line(await held)["state"] == "SUCCESS"

        status = await propose(client, "notes_save", {"text": "b"})
        held = asyncio.create_task(until_done(client, status))
        assert (await desk.asks("revoke", "agent", "writer", "--reason", "Lost laptop")).code == 0
        await desk.asks("cancel", status["command_id"], "--reason", "Ends the wait")
        assert line(await held)["code"] == "revoked"
    assert len(upstream.received()) == 1


@pytest.mark.parametrize("name", ["propose_notes_save", QUERY, "propose_undo"])
async def test_a_token_that_is_revoked_during_a_plain_wait_gets_no_status(desk, upstream, monkeypatch, name):
    wait = GatewayTools._wait_for_command

    async def revoke_and_wait(*arguments, **options):
        assert (await desk.asks("revoke", "agent", "writer", "--reason", "Lost laptop")).code == 0
        view = await wait(*arguments, **options)
        assert not view.done
        return view

    await issue(desk, "--intent", "notes")
    # No worker runs, so the wait lasts its whole second.
    async with HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        status = line(await client.call_tool("propose_notes_save", {"arguments": {}, "wait_seconds": 0}))
        monkeypatch.setattr(GatewayTools, "_wait_for_command", revoke_and_wait)
        target = {"arguments": {}} if name == "propose_notes_save" else {"command_id": status["command_id"]}
        refusal = line(await client.call_tool(name, {**target, "wait_seconds": 1}))
    assert (refusal.get("code"), refusal.get("command_id")) == ("revoked", status["command_id"]), refusal
    assert "state" not in refusal


async def test_a_wait_builds_no_status_before_a_worker_has_had_its_turn(desk, upstream, monkeypatch):
    events = []
    build = StatusReader._load_status_view

    def noted_build(*arguments, **options):
        events.append("status")
        return build(*arguments, **options)

    async def noted_wait(tools, *arguments, **options):
        events.append("wait")
        return True

    async def no_further_wait(tools, view, *arguments):
        return view

    async def events_of(client, status):
        events.clear()
        with monkeypatch.context() as patch:
            patch.setattr(StatusReader, "_load_status_view", noted_build)
            patch.setattr(GatewayTools, "_wait_for_signal_or_poll", noted_wait)
            patch.setattr(GatewayTools, "_wait_for_command", no_further_wait)
            result = line(await client.call_tool(QUERY, {"command_id": status["command_id"], "wait_seconds": 20}))
        return result["state"], *events

    await issue(desk, "--intent", "notes")
    async with HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        status = line(await client.call_tool("propose_notes_save", {"arguments": {}, "wait_seconds": 0}))
        assert await events_of(client, status) == ("QUEUED", "wait", "status")
        async with desk.serving(token=False) as agent:
            await agent.settled(status)
        assert await events_of(client, status) == ("AWAITING_APPROVAL", "status")


@pytest.mark.parametrize("extensions", [[], [Tasks()]], ids=["held call", "task"])
@pytest.mark.parametrize("ready_first", [False, True], ids=["ready during the wait", "ready before the wait"])
async def test_a_wait_first_returns_the_link_that_the_proposal_lacked(desk, upstream, extensions, ready_first):
    await issue(desk, "--intent", "notes")
    async with HttpGateway(desk.home).running() as gateway, gateway.client(brief=True, extensions=extensions) as client:
        status = line(await client.call_tool("propose_notes_save", {"arguments": {}, "wait_seconds": 0}))
        assert "console_url" not in status
        wait = None if ready_first else asyncio.create_task(until_done(client, status))
        async with desk.serving(token=False) as agent:
            pending = await agent.settled(status)
            first = line(await asyncio.wait_for(wait or until_done(client, status), UNTIL_DONE_S - 1))
            assert first["console_url"] == pending["console_url"]
            second = asyncio.create_task(until_done(client, status))
            if extensions:
                assert (await second).structured_content["status"] == "working"
            else:
                await desk.approve(pending)
                assert line(await second)["state"] == "SUCCESS"


async def test_each_wait_names_a_different_next_call_and_the_tenth_ends_the_turn(desk, upstream):
    async with desk.serving(), HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        status = await propose(client, "notes_save", {})
        waits = [until_done(client, status, wait_seconds=1, attempt=attempt) for attempt in (None, 2, 9, 10)]
        notes = [line(result)["note"] for result in await asyncio.gather(*waits)]
    assert [re.findall(r"attempt=(\d+)", note) for note in notes] == [["2"], ["3"], ["10"], []]


async def test_a_bot_waits_briefly_for_remit_and_never_for_a_person(desk, upstream):
    token = str(desk.home / "tokens/writer")
    await desk.asks("token", "issue", "--agent", "ann.bot.nightly", "--intent", "notes", "--out", token)
    async with HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        status = line(await client.call_tool("propose_notes_save", {"arguments": {}, "wait_seconds": 0}))
        assert "attempt=1" in status["note"]
        last_wait = await asyncio.wait_for(until_done(client, status, attempt=3), UNTIL_DONE_S - 1)
        assert QUERY not in line(last_wait)["note"]
        async with desk.serving(token=False) as agent:
            waiting = await agent.settled(status)
            assert (waiting["state"], QUERY in waiting["note"]) == ("AWAITING_APPROVAL", False)
            await desk.approve(waiting)
            assert "note" not in await agent.settled(status)


async def test_a_read_outlasts_the_time_limits_of_other_calls(desk, tmp_path, monkeypatch):
    server = Upstream(tmp_path / "server", tool("report", read_only=True))
    await desk.wrapped("notes", command=server.command)
    await issue(desk, "--intent", "notes")
    async with HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        await client.list_tools()
        monkeypatch.setattr(http_guard, "REQUEST_S_MAX", 1)
        monkeypatch.setattr(stdio_proxy, "ANSWER_S_MAX", 1)
        monkeypatch.setattr(stdio_proxy, "WAIT_S_MAX", 0)
        monkeypatch.setattr(reads, "WORKER_START_S", 60)
        read = asyncio.create_task(client.call_tool("query_notes_report", {"arguments": {"text": "late"}}))
        assert not (await asyncio.wait([read], timeout=2))[0]
        async with desk.serving(token=False):
            assert "late" in line(await read)["untrusted"]["text"]


async def test_a_task_outlives_its_token_the_gateway_and_the_proxy(desk, upstream):
    gateway, options = HttpGateway(desk.home), {"brief": True, "extensions": [Tasks()]}
    async with desk.serving():
        async with gateway.running(), gateway.client(**options) as client:
            status = await propose(client, "notes_save", {"text": "a"})
            task = (await until_done(client, status)).structured_content
            task_id = status["command_id"]
            assert (task["taskId"], task["status"]) == (task_id, "working")
            assert status["console_url"] in task["statusMessage"]
            await ask_task(client, task_id, "tasks/cancel")
            with pytest.raises(MCPError, match="command_not_found"):
                await ask_task(client, f"cmd_{'0' * 26}")
        async with gateway.client(**options) as client:
            assert (await ask_task(client, task_id))["status"] == "working"
            async with gateway.running():
                (desk.home / "tokens/writer").unlink()
                assert (await ask_task(client, task_id))["status"] == "working"
                await issue(desk, "--intent", "notes")
                assert (await ask_task(client, task_id))["createdAt"] == task["createdAt"]
                await desk.approve(status)
                await ended(desk, status)
                task = await ask_task(client, task_id)
                assert (task["status"], task["result"]["content"][1]["text"]) == ("completed", '{"text": "a"}')
                assert line(await until_done(client, status))["state"] == "SUCCESS"


async def test_a_task_is_hidden_from_other_agents_and_from_clients_without_the_extension(desk, upstream):
    await desk.asks("token", "issue", "--agent", "other", "--intent", "notes", "--out", str(desk.home / "tokens/other"))
    async with desk.serving() as agent, HttpGateway(desk.home).running() as gateway:
        task_id = (await agent.propose("notes_save", {}))["command_id"]
        for options, code in (({"agent": "other", "extensions": [Tasks()]}, -32602), ({}, -32021)):
            async with gateway.client(**options) as client:
                with pytest.raises(MCPError) as refused:
                    await ask_task(client, task_id)
                assert refused.value.code == code
                for method in ("tasks/get", "tasks/cancel", "tasks/update"):
                    with pytest.raises(MCPError) as refused:
                        await ask_task(client, "unknown", method)
                    assert refused.value.code == code


async def test_a_spent_token_is_replaced_while_the_call_waits(desk, upstream, monkeypatch):
    monkeypatch.setattr(renewals, "USES_PER_TOKEN", 2)
    monkeypatch.setattr(renewals, "_PLAN_FACTOR", 1)
    async with desk.serving() as agent, open_installation(load_config(desk.home)) as at:
        who = acting_operator(at, None, OperatorVerb.TOKEN_ISSUE)
        renewal = renewals.TokenRenewal(who=who, agent="writer", ttl_s=900, lifts_limits=True)
        await renewal.choose_decision(None, new=True, days=1)
        await renewal.check()
        first = renewal.file.read_text()
        for text in "ab":
            await renewal.check()
            assert (await agent.propose("notes_save", {"text": text}))["state"] == "AWAITING_APPROVAL"
        refused = await agent.propose("notes_save", {"text": "c"})
        assert (refused["code"], refused["retry_after_s"], renewal.file.read_text()) == ("token_exhausted", 3, first)
        async with HttpGateway(desk.home).running() as gateway, gateway.client() as client:
            call = asyncio.create_task(propose(client, "notes_save", {"text": "c"}))
            assert not (await asyncio.wait([call], timeout=0.5))[0]
            await renewal.check()
            assert (await call)["state"] == "AWAITING_APPROVAL"
