"""A proposal's trace ID finds its command, and reaches the systems that the operator names."""

import asyncio
import json
import sys

import tomlkit

from server.gateway.tools import IncomingToolCall
from tests.server.setup.wrapping.profiled import approved
from tests.support.intents.shipped import enable_cloudflare, enable_indexnow
from tests.testbeds.third_party.servers import HERE

TRACE, OTHER = "4bf92f3577b34da6a3ce929d0e0e4736", "0af7651916cd43dd8448eb211c80319c"
PURGE = {"urls": ["https://example.com/a"]}
META_SERVER = """
import json, sys
from plain_mcp import handshake, text
for request in filter(lambda message: "id" in message, map(json.loads, sys.stdin)):
    body = handshake(request) or text(json.dumps(request["params"].get("_meta", {})))
    print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | body), flush=True)
"""


def traceparent(trace):
    return f"00-{trace}-00f067aa0ba902b7-01"


def send_to(desk, *names):
    with desk.settings.open("a") as file:
        file.write(f"\n[traces]\nsend_to = {json.dumps(names)}\n")
    config = tomlkit.parse(desk.settings.read_text())
    config.setdefault("engine", {})["sweep_s"] = 0.05  # notice approvals at once
    desk.settings.write_text(tomlkit.dumps(config))


async def run_in_trace(agent, trace, tool, arguments):
    at = agent.installation
    stored = trace and f"{traceparent(trace)} vendor=unreviewed"
    call = IncomingToolCall(name=tool, arguments=arguments, caller=at.token_file(), envelope=arguments, trace_id=stored)
    status = (await at.tools().call(call)).result.model_dump(mode="json", exclude_none=True)
    done = await approved(agent, await agent.settled(status))
    assert done["state"] == "SUCCESS", done
    return done


async def test_a_trace_finds_its_plan_and_reaches_only_the_named_system(desk, zone, engines):
    await asyncio.to_thread(enable_cloudflare, desk, zone)
    await asyncio.to_thread(enable_indexnow, desk, engines)
    send_to(desk, "cloudflare")
    calls = [
        {"tool": "propose_cloudflare_purge", "arguments": PURGE},
        {"tool": "propose_indexnow_announce", "arguments": {"urls": [f"{engines.url}/a"]}},
    ]
    async with desk.serving() as agent:
        plan = await run_in_trace(agent, TRACE, "propose_plan", {"title": "Refresh", "calls": calls})
        await run_in_trace(agent, None, "propose_cloudflare_purge", {"arguments": PURGE})
        both = [await run_in_trace(agent, OTHER, "propose_cloudflare_purge", {"arguments": PURGE}) for _ in range(2)]
    sent = [each.headers["traceparent"] for each in zone.writes]
    assert sent == [traceparent(TRACE), None, traceparent(OTHER), traceparent(OTHER)]
    assert not any("tracestate" in each.headers for each in zone.requests)
    assert [each.headers["traceparent"] for each in engines.writes] == [None]

    for typed in (TRACE, traceparent(TRACE).upper()):
        assert (await desk.asks("status", typed)).document["command_id"] == plan["command_id"]
    several = await desk.asks("status", OTHER)
    assert (several.error, all(each["command_id"] in several.stdout for each in both)) == ("ambiguous_name", True)
    assert (await desk.asks("status", "f" * 32)).error == "unknown_command"


async def test_an_mcp_server_gets_it_in_meta(desk):
    program = f"import sys; sys.path.insert(0, {str(HERE.parent)!r})\n{META_SERVER}"
    (script := desk.home.parent / "meta_server.py").write_text(program)
    await desk.wrapped("echo", "--ask", "make", command=[sys.executable, script])
    send_to(desk, "echo")
    async with desk.serving() as agent:
        done = await run_in_trace(agent, TRACE, "propose_echo_make", {"arguments": {}})
    assert f"00-{TRACE}-" in str(done["untrusted"])
    desk.rewrite('["echo"]', '["ecko"]')
    assert (await desk.asks("intent", "check")).error == "config_invalid"
