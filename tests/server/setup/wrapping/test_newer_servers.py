"""Servers that speak only protocol version 2026-07-28, have an MCP App, or page their tools in their own way."""

import json

import pytest

from adapters.upstream.mcp_client import list_tools
from adapters.upstream.responses import CallResponse
from execution.core.outcomes import Unprepared
from server.endpoints.content import attached_blocks
from tests.server.intents.declared.conftest import api as api
from tests.support.intents.mcp_servers import JSON
from tests.testbeds import plain_mcp
from tests.testbeds.tools_mcp import Upstream, tool


async def test_a_refused_handshake_does_not_hide_that_the_server_wants_a_sign_in(api):
    def respond(request):
        message = json.loads(request.body)
        if message["method"] != "initialize":
            return 401, {"error": "invalid_token"}, JSON
        return 400, {"jsonrpc": "2.0", "id": message["id"], "error": {"code": -32020, "message": "No header"}}, JSON

    api.routes["POST /"] = respond
    with pytest.raises(Unprepared) as refused:
        await list_tools(url=f"{api.url}/")
    assert refused.value.code == "not_authenticated"


@pytest.mark.parametrize(
    ("second_page", "names"),
    [
        ({"result": {"tools": [tool("two")]}}, ["one", "two"]),
        ({"result": {"tools": [tool("one")], "nextCursor": ""}}, ["one"]),
        ({"error": {"code": -32602, "message": "Invalid cursor"}}, ["one"]),
        ({"error": {"code": -32603, "message": "int('') failed"}}, ["one"]),
    ],
)
async def test_an_empty_cursor_is_followed_unless_the_server_means_the_end(api, second_page, names):
    def respond(request):
        message = json.loads(request.body)
        if "id" not in message:
            return 202, ""
        if message["method"] != "tools/list":
            found = plain_mcp.handshake(message)
        elif "cursor" in (message.get("params") or {}):
            found = second_page
        else:
            found = {"result": {"tools": [tool("one")], "nextCursor": ""}}
        return 200, {"jsonrpc": "2.0", "id": message["id"], **found}, JSON

    api.routes["POST /"] = respond
    assert [each.name for each in await list_tools(url=f"{api.url}/")] == names


def test_a_tool_that_is_only_for_an_mcp_app_stays_off(desk, tmp_path):
    visibilities = {"get_view": ["app"], "get_chart": ["model", "app"]}
    tools = [
        tool(name, read_only=True) | {"_meta": {"ui": {"visibility": each}}} for name, each in visibilities.items()
    ]
    upstream = Upstream(tmp_path / "server", *tools)
    assert desk.modes("charts", command=upstream.command) == {"get_view": "off", "get_chart": "read"}


def test_setup_turns_off_a_tool_of_an_mcp_app_once_in_an_earlier_file(desk, tmp_path):
    view = tool("get_view", read_only=True)
    upstream = Upstream(tmp_path / "server", view)
    assert desk.modes("charts", command=upstream.command) == {"get_view": "read"}
    upstream.offer(view | {"_meta": {"ui": {"visibility": ["app"]}}})
    assert desk.modes("charts") == {"get_view": "off"}
    assert desk.modes("charts", "--read", "get_view") == {"get_view": "read"}
    assert desk.modes("charts") == {"get_view": "read"}


def test_a_picture_is_delivered_after_a_refused_request():
    picture = {"type": "image", "data": "AAAA", "mimeType": "image/png"}
    response = CallResponse(
        text="", body=None, is_error=True, content=[picture], structured=[], note="n", refused="sampling", question="q"
    )
    assert [block.type for block in attached_blocks({"untrusted": response.for_agent()}, ())] == ["image"]
