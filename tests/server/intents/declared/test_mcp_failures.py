"""What the failures and limits of an upstream MCP server mean for a step, on each transport."""

import asyncio
import contextlib
import json
import sys
import tracemalloc
from pathlib import Path

import pytest

from adapters.http.network import NetworkSettings, Proxy
from adapters.upstream.mcp_client import McpServerConnection, ToolCall
from adapters.upstream.mcp_limits import VALUES_MAX
from execution.core.outcomes import Lost
from execution.intents.redaction import contains_secret
from tests.adapters.raw_server import self_signed
from tests.support.intents.http import one_step
from tests.support.intents.mcp_servers import EVENTS, JSON, LOOKUP, harness, serve_tools, serving
from tests.testbeds import notes_mcp, plain_mcp

MAKE = 'tool = "make"\narguments.ref = "${key}"\n'
STDIO = [sys.executable, "-I", plain_mcp.__file__]
MIB = 1024 * 1024


@pytest.mark.parametrize(
    ("rule", "response", "state", "sent"),
    [
        ("contains(text, 'Not Found')", {"error": {"code": -32603, "message": "Not Found"}}, "FAILED", 1),
        ("contains(text, 'Not Found')", {"error": {"code": -32000, "message": "Not Found"}}, "FAILED", 1),
        ("contains(text, 'Not Found')", {"error": {"code": -32603, "message": "Oops"}}, "NEEDS_REVIEW", 1),
        ("contains(text, 'Not Found')", (403, ""), "SUCCESS", 2),
        ("is_error", (401, ""), "SUCCESS", 2),
        ("is_error", (429, "", ("Retry-After", "30")), "SUCCESS", 2),
        ("is_error", (502, "Not Found"), "NEEDS_REVIEW", 1),
        ("is_error", (404, {}, JSON), "NEEDS_REVIEW", 1),
        ("is_error", (408, {}, JSON), "NEEDS_REVIEW", 1),
        ("is_error", (307, "", ("Location", "/")), "SUCCESS", 2),
        ("is_error", (308, "", ("Location", "https://example.com/mcp")), "FAILED", 1),
        ("is_error", (302, "", ("Location", "/")), "NEEDS_REVIEW", 1),
        ("is_error", (202, ""), "NEEDS_REVIEW", 1),
        ("is_error", (200, "<html>"), "NEEDS_REVIEW", 1),
        ("is_error", (200, '{"jsonrpc": ', JSON), "NEEDS_REVIEW", 1),
        ("is_error", (200, "", EVENTS), "NEEDS_REVIEW", 1),
    ],
)
async def test_only_an_error_from_the_server_reaches_the_rules(api, rule, response, state, sent):
    calls = serve_tools(api, lambda _: plain_mcp.text("done") if calls[1:] else response)
    async with one_step(api, f'{MAKE}rejected = "{rule}"') as h:
        assert ((await h.run(ref="a")).state, len(calls)) == (state, sent)


async def test_a_command_waits_for_a_lookup_tool_whose_backend_is_down(short_waits, api):
    made, down = [], True

    def respond(call):
        made.extend(call["params"].get("arguments", {}).values())
        return plain_mcp.text("503 Service Unavailable" if down else json.dumps(made), isError=down)

    serve_tools(api, respond)
    async with one_step(api, MAKE + 'lookup = { tool = "list", items = "body", match = "item == key" }') as h:
        out = await h.run(ref="a")
        assert (out.state, made) == ("RUNNING", [])
        down = False
        assert ((await h.settle(out.command_id)).state, len(made)) == ("SUCCESS", 1)


async def call(server, tool, **arguments):
    return await ToolCall(server, (await server.tools())[0], tool, arguments).run(60)


@pytest.mark.parametrize("streamed", [False, True])
async def test_an_http_result_is_limited_to_8_mib(api, streamed):
    def respond(message):
        result = {"jsonrpc": "2.0", "id": message["id"], **plain_mcp.text("x" * message["params"]["arguments"]["size"])}
        return (200, f"data: {json.dumps(result)}\n\n", EVENTS) if streamed else result

    serve_tools(api, respond)
    async with contextlib.aclosing(McpServerConnection(name="big", url=api.url)) as server:
        assert await call(server, "make", size=9 * MIB) == Lost(code="answer_too_large")
        assert len((await call(server, "make", size=2 * MIB)).text) == 2 * MIB


@pytest.mark.parametrize("streamed", [False, True])
async def test_an_http_result_is_limited_in_its_number_of_values(api, streamed):
    def respond(message):
        values = {"values": [0] * message["params"]["arguments"]["count"]}
        result = {"jsonrpc": "2.0", "id": message["id"], **plain_mcp.text("", structuredContent=values)}
        return (200, f"data: {json.dumps(result)}\n\n", EVENTS) if streamed else result

    serve_tools(api, respond)
    async with contextlib.aclosing(McpServerConnection(name="big", url=api.url)) as server:
        assert await call(server, "make", count=VALUES_MAX) == Lost(code="answer_too_large")
        assert (await call(server, "make", count=3)).structured == {"values": [0, 0, 0]}


@pytest.mark.parametrize("id_first", [False, True])
async def test_an_oversized_stdio_result_is_not_kept_and_spares_other_calls(id_first):
    async with contextlib.aclosing(McpServerConnection(name="big", command=STDIO)) as server:
        await server.tools()
        tracemalloc.start()
        try:
            calls = (call(server, "make", size=size, id_first=id_first) for size in (40 * MIB, 3))
            large, small = await asyncio.gather(*calls)
            peak = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert (large, small.text) == (Lost(code="answer_too_large"), "xxx")
    assert peak < 20 * MIB


async def test_a_stdio_server_gets_the_network_settings(api, tmp_path):
    ca_file = self_signed(tmp_path)[1]
    network = NetworkSettings(proxy=Proxy(url=api.url, login=("me", "p@ss")), ca_file=ca_file)
    async with contextlib.aclosing(
        McpServerConnection(name="env", command=STDIO, env={"NO_PROXY": "own"}, network=network)
    ) as it:
        env = (await call(it, "list")).body
        bundle, own = [await asyncio.to_thread(Path(name).read_text) for name in (env["SSL_CERT_FILE"], ca_file)]
        assert contains_secret(env, ())
    assert env["HTTPS_PROXY"] == env["http_proxy"] == api.url.replace("//", "//me:p%40ss@")
    assert (env["NO_PROXY"], env.get("no_proxy"), env["NODE_EXTRA_CA_CERTS"]) == ("own", None, ca_file)
    assert bundle.endswith(own)


async def test_a_server_with_the_older_sse_transport_works(tmp_path):
    (notes := tmp_path / "notes").touch()
    async with (
        serving(lambda _: notes_mcp.notes_server(notes).sse_app()) as url,
        harness(f'url = "{url}/sse", bearer = "${{secrets.token}}"', LOOKUP) as h,
    ):
        h.lose_response("add")
        assert (await h.run(text="fine")).verified
        assert (await h.run(text="forbidden")).state == "FAILED"
    assert len(notes.read_text().splitlines()) == 1
