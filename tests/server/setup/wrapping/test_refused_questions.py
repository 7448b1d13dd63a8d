"""Remit never answers a server's question, and says so wherever it has refused one."""

import asyncio
import json

import pytest
from mcp_types import CallToolResult

from adapters.upstream.mcp_client import McpServerConnection, ToolCall
from server.endpoints.brief import brief_result
from tests.server.setup.wrapping.profiled import plan, serving
from tests.testbeds.asking_mcp import QUESTION, command


@pytest.fixture
def log(tmp_path):
    return tmp_path / "calls"


def brief_text(document):
    return brief_result(CallToolResult(content=[], structured_content=document)).model_dump_json()


@pytest.mark.parametrize(("protocol", "error"), [("legacy", "link"), ("modern", "capability")])
async def test_a_refused_question_leads_the_status_and_stops_a_plan(desk, log, protocol, error):
    await desk.wrapped("tables", command=command(log, protocol))
    async with serving(desk) as agent:
        for ask in (error, "question"):
            status = await agent.run("tables_drop", {"ask": ask})
            assert (status["state"], status["next_action"]) == ("TOOL_ERROR", "stop")
            assert "question" in status["say_to_user"].rpartition('"')[2].partition(".")[0]
            assert "corrected" not in status["fix"]
        assert QUESTION in brief_text(status)
        assert QUESTION not in status["say_to_user"]
        assert QUESTION in (await desk.asks("status", status["command_id"], as_json=False)).stdout

        read = brief_text(await agent.read("tables_show", ask="question"))
        assert (QUESTION in read, "refused" in read) == (True, True)

        planned = await plan(agent, "Clean up", [("tables_drop", {"ask": "question", "n": 2}), ("tables_drop", {})])
        assert "question" in planned["say_to_user"]
        assert QUESTION in json.dumps(planned["untrusted"])
        assert not log.exists()

        assert (await agent.run("tables_drop", {}))["state"] == "SUCCESS"
    assert log.read_text() == "drop\n"


@pytest.mark.parametrize(
    ("keys", "state"),
    [
        ({"success": "!is_error"}, "NEEDS_REVIEW"),
        ({"rejected": "contains(text, 'cancelled')"}, "FAILED"),
        ({"success": "contains(text, 'Operation')"}, "SUCCESS"),
    ],
)
async def test_only_a_rule_about_the_response_settles_a_call_that_asked(desk, log, keys, state):
    await desk.wrapped("tables", command=command(log))
    desk.edit("tables", "drop", **keys)
    async with serving(desk) as agent:
        status = await agent.run("tables_drop", {"ask": "question"})
    assert (status["state"], "MCP elicitation" in status["say_to_user"]) == (state, True)
    assert QUESTION in json.dumps(status["untrusted"])


@pytest.mark.parametrize(("protocol", "state"), [("legacy", "SUCCESS"), ("modern", "TOOL_ERROR")])
async def test_a_refused_request_for_a_model_is_named(desk, log, protocol, state):
    await desk.wrapped("tables", command=command(log, protocol))
    async with serving(desk) as agent:
        status = await agent.run("tables_drop", {"ask": "model"})
    assert (status["state"], log.exists()) == (state, state == "SUCCESS")
    assert status["say_to_user"].count("MCP sampling") == 1


async def test_a_question_during_two_calls_may_belong_to_either(log):
    connection = McpServerConnection(name="tables", command=command(log))
    try:
        session, _ = await connection.tools()
        calls = [ToolCall(connection, session, "show", {"ask": "overlap"}).run(60) for _ in range(2)]
        responses = await asyncio.gather(*calls)
    finally:
        await connection.aclose()
    assert [(each.is_error, "may belong" in each.note) for each in responses] == [(True, True)] * 2


async def test_a_secret_in_a_question_is_masked(desk, log, monkeypatch):
    monkeypatch.setenv("API_TOKEN", "all 12 tables")
    await desk.wrapped("tables", "--env", "API_TOKEN", command=command(log))
    async with serving(desk) as agent:
        results = [await agent.run("tables_drop", {"ask": "question"}), await agent.read("tables_show", ask="question")]
    assert all("Really drop [redacted]" in json.dumps(each) for each in results)
    assert "12 tables" not in json.dumps(results)
