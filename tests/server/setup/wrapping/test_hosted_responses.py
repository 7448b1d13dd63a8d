"""Hosted servers that ask for headers, send slightly malformed responses, or pause a call."""

import json

import pytest

from tests.server.setup.wrapping.conftest import output
from tests.server.setup.wrapping.connected import HttpGateway, line, propose
from tests.testbeds.tools_mcp import tool
from tests.testbeds.vendors.base import Vendor

pytestmark = pytest.mark.slow
OWNER = {"owner": {"type": "string", "x-mcp-header": "Owner"}}
UNCACHED = {"ttlMs": 0, "cacheScope": "private"}


class Hosted(Vendor):
    """Speaks protocol 2026-07-28, and refuses a call without its header. A call is paused `pauses` times."""

    def __init__(self):
        super().__init__()
        self.calls = []
        self.text = "done"
        self.pauses = 0
        self.frame = lambda text: (text, "application/json")

    def respond(self, request):
        message = request.json
        response = {"jsonrpc": "2.0", "id": message.get("id")}
        result = self._result(message["method"], message.get("params", {}), request.headers)
        if result is None:
            return 400, response | {"error": {"code": -32601, "message": "Refused"}}
        body, media_type = self.frame(json.dumps(response | {"result": {"resultType": "complete"} | result}, indent=1))
        return 200, body.encode(), {"Content-Type": media_type}

    def _result(self, method, params, headers):
        if method == "server/discover":
            return {"supportedVersions": ["2026-07-28"], "capabilities": {"tools": {}}, **UNCACHED}
        if method == "tools/list":
            return {"tools": [tool("get_issue", OWNER, read_only=True), tool("star", OWNER)], **UNCACHED}
        if method != "tools/call" or headers["Mcp-Param-Owner"] != params["arguments"].get("owner"):
            return None
        self.calls.append(params["name"])
        paused = int(params.get("requestState", 0))
        if paused < self.pauses:
            return {"resultType": "input_required", "requestState": str(paused + 1)}
        return {"content": [{"type": "text", "text": self.text}]}


@pytest.fixture
async def hosted(desk):
    with Hosted() as server:
        await desk.wrapped("hub", "--url", server.url)
        yield server


def as_event(newline):
    def frame(text):
        lines = [": waiting", "", "event: message", *(f"data: {each}" for each in text.splitlines()), "", ""]
        return newline.join(lines), "text/event-stream"

    return frame


async def test_arguments_that_are_marked_as_headers_work_through_the_proxy(desk, hosted):
    async with desk.serving() as agent, HttpGateway(desk.home).running() as gateway, gateway.client() as client:
        assert "x-mcp-header" not in (await client.list_tools()).model_dump_json()
        read = await client.call_tool("query_hub_get_issue", {"arguments": {"owner": "acme"}})
        assert not read.is_error, line(read)
        status = await propose(client, "hub_star", {"owner": "acme"})
        await desk.approve(status)
        assert (await agent.settled(status))["state"] == "SUCCESS"
    assert hosted.calls == ["get_issue", "star"]


async def test_a_result_that_ends_in_half_an_emoji_is_understood(desk, hosted):
    hosted.text = "cut \ud83c"
    async with desk.serving() as agent:
        for number, frame in enumerate((hosted.frame, as_event("\n"), as_event("\r\n"))):
            hosted.frame = frame
            assert "cut ?" in json.dumps(await agent.read("hub_get_issue", owner="acme"))
            status = await agent.run("hub_star", {"owner": f"acme{number}"})
            assert (status["state"], "cut ?" in json.dumps(output(status))) == ("SUCCESS", True)
    assert hosted.calls == ["get_issue", "star"] * 3


async def test_a_paused_read_is_continued_and_a_paused_write_is_not_sent_again(desk, hosted):
    hosted.pauses = 2
    async with desk.serving() as agent:
        assert "done" in json.dumps((await agent.read("hub_get_issue", owner="acme")).get("untrusted"))
        assert (await agent.run("hub_star", {"owner": "acme"}))["state"] == "NEEDS_REVIEW"
        assert hosted.calls == [*["get_issue"] * 3, "star"]
        hosted.pauses = 1_000
        assert "paused" in (await agent.read("hub_get_issue", owner="acme"))["fix"]
    assert len(hosted.calls) < 20
