"""`remit connect` offers the right tools even if its client starts before the gateway or the token is ready."""

import asyncio
import json
import os
from unittest.mock import AsyncMock, Mock

import pytest

from _remit import platform
from server.endpoints.connect import stdio_proxy
from server.endpoints.connect.process import run_connect
from server.endpoints.connect.stdio_proxy import open_remote_gateway
from server.endpoints.mcp_stdio import ProtocolStreams, read_lines
from tests.adapters.raw_server import reply, serving
from tests.support.intents.http import RESTART
from tests.support.transport.stdio_proxy import TOOLS, UNANSWERED, connected, rpc, told, written
from tests.system.e2e.agent_home import home_with, session


async def names(url, token_file):
    async with open_remote_gateway(url, token_file, "0") as proxy:
        return [tool.name for tool in await proxy.list_tools()]


async def test_saved_tool_list_of_the_same_gateway_is_used_after_a_restart(gateway, tmp_path):
    assert await names(gateway.url, written(tmp_path / "token", b"new.b.c")) == ["query_files_read"]
    expired = written(tmp_path / "token", b"a.b.c")
    assert await names(gateway.url, expired) == ["query_files_read"]
    assert "query_files_read" not in await names(f"{gateway.url}/other", expired)
    (tmp_path / ".token.tools").write_text("{")
    assert "query_command_status" in await names(gateway.url, expired)


async def test_publishing_is_not_offered_to_a_token_without_it(gateway, tmp_path):
    async with session(home_with(tmp_path, gateway.url, restart=RESTART)):
        assert await names(gateway.url, tmp_path / "tokens/current") == ["query_command_status"]


async def test_the_client_is_notified_when_the_token_was_renewed(gateway, tmp_path, monkeypatch):
    monkeypatch.setattr(stdio_proxy, "_RELIST_S", 0.01)
    stoppers, (reads, requests), (responses, writes) = [], os.pipe(), os.pipe()
    monkeypatch.setattr(platform, "on_termination", stoppers.append)
    token, lines = written(tmp_path / "token", b"a.b.c"), read_lines(responses)
    proxy = asyncio.create_task(run_connect(gateway.url, token, ProtocolStreams(reads, writes), "0", None))

    async def ask(method, **params):
        os.write(requests, rpc(method=method, params=params) + b"\n")
        return json.loads(await anext(lines))["result"]

    try:
        client = {"name": "test", "version": "1"}
        hello = await ask("initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo=client)
        assert hello["capabilities"]["tools"]["listChanged"]
        assert "`untrusted`" in hello["instructions"]
        assert (await ask("tools/list"))["tools"] != TOOLS["tools"]
        written(token, b"new.b.c")
        assert json.loads(await asyncio.wait_for(anext(lines), 30))["method"] == "notifications/tools/list_changed"
        assert (await ask("tools/list"))["tools"] == TOOLS["tools"]
    finally:
        stoppers[0]()
        await proxy
        await lines.aclose()
        for descriptor in (reads, requests, responses, writes):
            os.close(descriptor)


async def test_a_lost_read_has_no_unknown_outcome(tmp_path):
    token = written(tmp_path / "token", b"a.b.c")
    async with serving(UNANSWERED["closed"]) as server, connected(server.url, token) as client:
        assert (await told(client, "query_files_read"))["code"] == "no_answer"


@pytest.mark.parametrize("is_called", [True, False])
async def test_the_client_is_notified_when_a_tool_is_renamed(tmp_path, monkeypatch, is_called):
    monkeypatch.setattr(stdio_proxy, "_COMPARE_S", 600 if is_called else 0.01)
    result = TOOLS | {"content": [], "isError": True, "structuredContent": {"code": "unknown_tool", "fix": ""}}
    notified = asyncio.Event()
    context = Mock(protocol_version="2025-06-18", **{"session.send_tool_list_changed": AsyncMock(wraps=notified.set)})

    async def behave(server, reader, writer):
        while await server.request(reader):
            writer.write(reply(200, rpc(result=result)))

    token = written(tmp_path / "token", b"a.b.c")
    async with serving(behave) as gateway, open_remote_gateway(gateway.url, token, "0") as proxy:
        await proxy.list_tools(context)
        result["tools"] = [{"name": "propose_files_read", "inputSchema": {"type": "object"}}]
        if is_called:
            await proxy.call("query_files_read", {})
        await asyncio.wait_for(notified.wait(), 60)
    assert context.session.send_tool_list_changed.await_count == 1
