"""`remit connect` serves a client that grew impatient, or that started before the gateway was ready."""

import asyncio
import contextlib
import json
import os

import mcp_types
import pytest

from server.endpoints.connect import stdio_proxy
from server.endpoints.mcp_stdio import ProtocolStreams, read_lines, serve
from tests.support.transport.stdio_proxy import TOOLS, written

CLIENT = {"name": "test", "version": "1"}
HANDSHAKE = {"protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": CLIENT}
ENVELOPE = {
    mcp_types.PROTOCOL_VERSION_META_KEY: "2026-07-28",
    mcp_types.CLIENT_CAPABILITIES_META_KEY: {},
    mcp_types.CLIENT_INFO_META_KEY: CLIENT,
}


class Pipes:
    """The client's side of stdio."""

    def __init__(self, requests, lines):
        self.requests = requests
        self.lines = lines
        self.answered = []

    def send(self, method, **params):
        """The request's ID is its method."""
        message = {"jsonrpc": "2.0", "id": method, "method": method, "params": params}
        os.write(self.requests, json.dumps(message).encode() + b"\n")

    async def receive(self, method):
        """Return the response to that request, or the notification of that name."""
        async with asyncio.timeout(60):
            async for line in self.lines:
                message = json.loads(line)
                self.answered.append(message.get("id"))
                if method in (message.get("id"), message.get("method")):
                    return message
        pytest.fail("the proxy closed the connection")

    async def ask(self, method, **params):
        self.send(method, **params)
        return await self.receive(method)


@contextlib.asynccontextmanager
async def proxy_on_pipes(url, token_file):
    stop = asyncio.Event()
    reads, requests = os.pipe()
    responses, writes = os.pipe()
    async with stdio_proxy.open_remote_gateway(url, token_file, "0") as remote:
        serving = asyncio.create_task(serve(remote.as_server(), ProtocolStreams(reads, writes), stop))
        try:
            async with contextlib.aclosing(read_lines(responses)) as lines:
                yield Pipes(requests, lines)
        finally:
            stop.set()
            await serving
            for descriptor in (reads, requests, responses, writes):
                os.close(descriptor)


@pytest.mark.parametrize("token", [b"new.b.c", b""], ids=["gateway asked", "answered at once"])
async def test_a_handshake_replaces_a_probe_that_the_client_gave_up_on(gateway, tmp_path, token):
    async with proxy_on_pipes(gateway.url, written(tmp_path / "token", token)) as client:
        client.send("server/discover", _meta=ENVELOPE)
        hello = await client.ask("initialize", **HANDSHAKE)
        assert hello["result"]["protocolVersion"] == "2025-06-18"
        assert (await client.ask("tools/list"))["result"]["tools"]
        assert client.answered == ["initialize", "tools/list"]


async def test_a_handshake_is_refused_once_the_client_uses_the_newer_protocol(gateway, tmp_path):
    async with proxy_on_pipes(gateway.url, written(tmp_path / "token", b"new.b.c")) as client:
        await client.ask("server/discover", _meta=ENVELOPE)
        assert "result" in await client.ask("tools/list", _meta=ENVELOPE)
        assert (await client.ask("initialize", **HANDSHAKE))["error"]["code"] == mcp_types.UNSUPPORTED_PROTOCOL_VERSION


async def test_a_listening_client_gets_the_right_tools_once_the_first_token_exists(gateway, tmp_path, monkeypatch):
    monkeypatch.setattr(stdio_proxy, "_RELIST_S", 0.01)
    async with proxy_on_pipes(gateway.url, tmp_path / "token") as client:
        about = await client.ask("server/discover", _meta=ENVELOPE)
        assert about["result"]["capabilities"]["tools"]["listChanged"]
        client.send("subscriptions/listen", notifications={"toolsListChanged": True}, _meta=ENVELOPE)
        await client.receive("notifications/subscriptions/acknowledged")
        early = await client.ask("tools/list", _meta=ENVELOPE)
        assert [tool["name"] for tool in early["result"]["tools"]] == ["query_command_status"]
        written(tmp_path / "token", b"new.b.c")
        await client.receive("notifications/tools/list_changed")
        assert (await client.ask("tools/list", _meta=ENVELOPE))["result"]["tools"] == TOOLS["tools"]
