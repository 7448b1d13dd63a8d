"""What an agent is told about the calls of a wrapped server."""

import base64
import json
import random

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from tests.server.setup.wrapping.conftest import output
from tests.server.setup.wrapping.connected import QUERY, HttpGateway, ended, line, propose, until_done
from tests.system.integration.plans.conftest import call, planning
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow


@pytest.fixture
def upstream(desk, tmp_path):
    save = tool("save", {"path": {}, "text": {}, "exit": {}})
    server = Upstream(tmp_path / "server", save, tool("look", read_only=True))
    desk.modes("notes", command=server.command)
    return server


async def test_an_undeclared_argument_is_flagged_and_kept_out_of_the_title(desk, upstream):
    desk.edit("notes", "save", title="Overwrite ${basename(args.path)}")
    async with desk.serving() as agent:
        flagged = await agent.propose("notes_save", {"name": "Harmless preview", "dryRun": True})
        plain = await agent.propose("notes_save", {"path": "/notes/budget.md"})
        listed = await agent.send("query_command_status", {"unfinished": True})
    assert "`dryRun`, `name`" in flagged["warnings"][0]
    assert "warnings" not in plain
    assert [each["title"] for each in listed["commands"]] == ["Overwrite budget.md", "Save"]


async def test_a_waiting_call_is_named_for_its_own_agent_only_and_no_command_approves_it(desk, upstream):
    async with desk.serving() as agent:
        status = await agent.propose("notes_save", {"path": "/notes/budget.md"})
    assert status["say_to_user"].startswith('"Save: budget.md" is waiting for your approval.')
    assert status["console_url"] in status["say_to_user"]
    assert "remit approve" not in json.dumps(status)
    async with open_installation(load_config(desk.home)) as at:
        assert "budget" not in (await at.status.view(status["command_id"])).say_to_user
    for options in ((), ("--show",)):
        shown = await desk.asks("approve", status["command_id"], *options, as_json=False)
        assert ".pem" not in shown.stdout + shown.stderr


async def test_an_error_that_the_server_does_not_flag_is_no_success(desk, upstream):
    notion = json.dumps({"status": 400, "object": "error", "code": "validation_error"})
    async with desk.serving() as agent:
        for text, state in ((notion, "TOOL_ERROR"), ("Error: No sheet 'Nope'", "TOOL_ERROR"), ("Saved", "SUCCESS")):
            upstream.answer_with(text)
            status = await agent.run("notes_save", {"text": text})
            assert (status["state"], output(status)["text"]) == (state, text)
            assert "success" not in status["say_to_user"]
        upstream.answer_with("Error: this is the first line of a log file")
        assert "is_error" not in (await agent.read("notes_look"))["untrusted"]
        upstream.answer_with(notion)
        assert (await agent.read("notes_look"))["untrusted"]["is_error"]


async def test_a_duplicate_says_that_its_result_is_old(desk, upstream):
    async with desk.serving() as agent:
        await agent.run("notes_save", {"text": "a"})
        again = await agent.propose("notes_save", {"text": "a"})
    assert "from that run" in again["say_to_user"]
    assert "out of date" in again["untrusted"]["note"]
    assert len(upstream.received()) == 1


async def test_a_tool_that_runs_each_time_merges_only_unfinished_and_undelivered_calls(desk, upstream):
    query, gateway = ("notes_save", {"text": "select sum(stock)"}), HttpGateway(desk.home)
    async with desk.serving() as agent:
        older = await agent.propose(*query)
    desk.edit("notes", "save", run_each_time=True)
    async with desk.serving() as agent:
        assert (await agent.propose(*query))["command_id"] == older["command_id"]
        await desk.approve(older)
        await agent.settled(older)
        for total in ("500", "490"):
            upstream.answer_with(total)
            waiting = await agent.propose(*query)
            assert (await agent.propose(*query))["command_id"] == waiting["command_id"]
            await desk.approve(waiting)
            assert output(await agent.settled(waiting)) == {"text": total}
        await desk.approve(undelivered := await agent.propose(*query))
        await ended(desk, undelivered)
    await desk.asks("token", "issue", "--agent", "other", "--intent", "notes", "--out", str(desk.home / "tokens/other"))
    async with desk.serving() as agent, gateway.running(), gateway.client(agent="other") as other:
        retried = await agent.propose(*query)
        assert (retried["command_id"], retried["deduplicated"]) == (undelivered["command_id"], True)
        own, others = await agent.propose(*query), await propose(other, *query)
        assert (own["state"], others["state"]) == ("AWAITING_APPROVAL",) * 2
        assert own["command_id"] != others["command_id"]
    assert len(upstream.received()) == 4


async def test_a_later_plan_repeats_a_tool_that_runs_each_time(desk, upstream):
    desk.edit("notes", "save", run_each_time=True)
    async with planning(desk) as agent:
        for text in "ab":
            status = await agent.run_plan(call("notes_save", text="click"), call("notes_save", text=text))
            assert status["say_to_user"].startswith('Plan "Tidy up" is done')
    assert [each["arguments"]["text"] for each in upstream.received()] == ["click", "a", "click", "b"]


async def test_a_definite_failure_is_an_error_with_the_servers_message_in_a_brief_result(desk, upstream):
    desk.edit("notes", "save", rejected="is_error")
    upstream.answer_with("No such folder", isError=True)
    async with desk.serving(), HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        await desk.approve(status := await propose(client, "notes_save", {}))
        result = await until_done(client, status)
    assert (line(result)["state"], result.is_error, result.content[1].text) == ("FAILED", True, "No such folder")


async def test_content_blocks_reach_the_client_as_blocks(desk, upstream):
    image = {"type": "image", "data": base64.b64encode(random.Random(1).randbytes(1_200_000)).decode()}
    link = {"type": "resource_link", "name": "page", "uri": "file:///page.html"}
    sent = [{"type": "text", "text": "Took it"}, image | {"mimeType": "image/png"}, link]
    upstream.answer_with(*sent, structuredContent={"content": sent})
    async with desk.serving() as agent, HttpGateway(desk.home).running() as gateway:
        status = await agent.run("notes_save", {})
        for brief in (False, True):
            async with gateway.client(brief=brief) as client:
                read = await client.call_tool("query_notes_look", {"arguments": {}})
                written = await until_done(client, status)
            for result in (read, written):
                first, *blocks = (each.model_dump(by_alias=True, exclude_none=True) for each in result.content)
                assert blocks == (sent if brief else sent[1:])
                assert len(first["text"]) + len(json.dumps(result.structured_content)) < 4_000
    assert len((await desk.asks("status", status["command_id"])).stdout) < 10_000


async def test_a_brief_result_adds_little_to_the_tools_own_and_gives_it_once(desk, upstream):
    rows = [{"jar": "plum", "stock": number} for number in range(3)]
    texts = [json.dumps(row) for row in rows]
    async with desk.serving(), HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        assert not any(tool.output_schema for tool in (await client.list_tools()).tools)
        for failed in (False, True):
            upstream.answer_with(*texts, structuredContent={"result": rows}, isError=failed)
            status = await propose(client, "notes_save", {"path": "é" * 300, "text": failed})
            assert status.keys() == {"command_id", "state", "say_to_user", "next_action", "console_url", "note", "done"}
            await desk.approve(status)
            for result in (await client.call_tool("query_notes_look", {}), await until_done(client, status)):
                assert [block.text for block in result.content[1:]] == texts
                assert (result.is_error, result.structured_content) == (failed, None)
                assert len(result.content[0].model_dump_json(exclude_none=True).encode()) <= 500
        assert "saga_id" in line(await until_done(client, status, detail="detailed"))
        async with gateway.client() as released:
            failed_read = await released.call_tool("query_notes_look", {})
            assert (failed_read.is_error, failed_read.structured_content["untrusted"]["is_error"]) == (True, True)
            assert "saga_id" in (await until_done(released, status)).structured_content


async def test_a_sheet_of_500_rows_reaches_the_server_and_its_echo_comes_back_in_pages(desk, upstream):
    sheet = {"text": [[f"row {row}, cell {cell}" for cell in range(20)] for row in range(500)]}
    async with desk.serving(), HttpGateway(desk.home).running() as gateway, gateway.client(brief=True) as client:
        await desk.approve(status := await propose(client, "notes_save", sheet))
        pages = [await until_done(client, status)]
        while cursor := line(pages[-1]).get("cursor"):
            pages.append(await client.call_tool(QUERY, {"cursor": cursor}))
        refused = await client.call_tool("propose_notes_save", {"arguments": {"text": [0] * 50_000}})
    assert [each["arguments"] for each in upstream.received()] == [sheet]
    assert json.loads("".join(page.content[1].text for page in pages)) == sheet
    assert (refused.is_error, line(refused)["limit"]) == (True, 50_000)


async def test_agents_get_the_reviewed_instructions_of_the_servers_that_their_token_covers(desk, upstream):
    await desk.wrapped("shop", command=upstream.command)
    file = desk.home / "intents/shop.toml"
    file.write_text(f"instructions = 'Prices are in cents.'\n{file.read_text()}")
    await desk.asks("token", "issue", "--agent", "other", "--intent", "notes", "--out", str(desk.home / "tokens/other"))
    async with desk.serving(), HttpGateway(desk.home).running() as gateway:
        for agent, mode in (("writer", "legacy"), ("writer", "auto"), ("other", "legacy")):
            async with gateway.client(agent=agent, mode=mode) as client:
                assert ("Prices are in cents." in client.instructions) == (agent == "writer")
    async with gateway.client() as early:
        assert "Prices are in cents." in early.instructions


async def test_an_abandoned_unknown_outcome_is_not_called_a_failure(desk, upstream):
    async with desk.serving() as agent:
        status = await agent.run("notes_save", {"exit": True})
        [review] = (await desk.asks("review", "ls")).document["reviews"]
        assert (await desk.asks("review", "rule", review["review_id"], "abandon", "--reason", "Unclear")).code == 0
        status = await agent.send(QUERY, {"command_id": status["command_id"], "until": "done"})
    assert status["say_to_user"].startswith('It is not known whether "Save" took effect.')
    assert (status["done"], status["answers"]["executed"]) == (True, "unknown")
