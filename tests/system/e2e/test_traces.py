"""A proposal's trace context is stored, displayed, and linked from later spans."""

import json
import sys
from pathlib import Path
from typing import Any

import anyio
import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from tests.repo.tree import ROOT
from tests.support.diagnostics import collecting
from tests.system.cluster.deployment import configure
from tests.system.e2e.http_world import http_agent, reachable, token_of
from tests.system.e2e.world import ARTICLE, REMIT, Home, answer, environment

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
META: Any = {"traceparent": f"00-{TRACE}-00f067aa0ba902b7-01", "tracestate": "congo=t61rcWkgMzE"}
RECORDING_SERVER = """
import json, sys
sys.path.insert(0, sys.argv[1])
from plain_mcp import handshake, text
TOOLS = [{"name": name, "description": name, "inputSchema": {"type": "object"}} for name in ("look", "make")]
for line in sys.stdin:
    with open(sys.argv[2], "a") as log:
        log.write(line)
    request = json.loads(line)
    if "id" in request:
        body = {"result": {"tools": TOOLS}} if request["method"] == "tools/list" else handshake(request) or text("done")
        print(json.dumps({"jsonrpc": "2.0", "id": request["id"]} | body), flush=True)
"""


@pytest.mark.behaviour("trace.linked")
async def test_trace_context_is_stored_displayed_and_linked_from_spans(home: Home) -> None:
    token = token_of(home, "--uses", "2", "--open", "2")
    with collecting() as (endpoint, received):
        with (home.path / "remit.toml").open("a") as file:
            file.write(f'\n[traces]\nendpoint = "{endpoint}"\n')
        with reachable(home) as at:
            async with http_agent(at.mcp, token) as writer:
                proposed = answer(await writer.client.call_tool("propose_publish", dict(ARTICLE), meta=META))
                assert "trace_id" not in proposed
                command_id = proposed["command_id"]
                await writer.settled(command_id)
                asked = {"command_id": command_id, "detail": "detailed"}
                assert answer(await writer.call("query_command_status", **asked))["trace_id"] == TRACE
                forged: Any = {"traceparent": "00-" + "0" * 32 + "-00f067aa0ba902b7-01"}
                other = {**ARTICLE, "article_id": "article-other", "wait_seconds": 0}
                found = answer(await writer.client.call_tool("propose_publish", other, meta=forged))
                assert home.remit("why", command_id, as_json=False).stdout.count(TRACE) == 1
                assert "Trace ID" not in home.remit("why", found["command_id"], as_json=False).stdout
        sent = b"".join(received)
    assert bytes.fromhex(TRACE) in sent
    assert b"remit Execute" in sent
    assert b"CREATE_WORDPRESS_DRAFT" in sent
    assert token.encode() not in sent
    assert b"Use fresh water" not in sent


@pytest.mark.parametrize("is_configured", [False, True])
async def test_spans_take_only_the_proxy_of_the_configuration(home: Home, is_configured: bool) -> None:
    with collecting() as (endpoint, direct), collecting() as (named, configured), collecting() as (other, ambient):
        configure(home.path, traces={"endpoint": endpoint})
        if is_configured:
            configure(home.path, network={"proxy": named.removesuffix("/v1/traces"), "no_proxy": []})
        proxies = dict.fromkeys(("HTTP_PROXY", "http_proxy", "ALL_PROXY"), other.removesuffix("/v1/traces"))
        with reachable(home, "--no-worker", **proxies, NO_PROXY="", no_proxy="") as at:
            async with http_agent(at.mcp, token_of(home)) as writer:
                await writer.propose(wait_seconds=0)
    assert (bool(direct), bool(configured), ambient) == (not is_configured, is_configured, [])


@pytest.mark.parametrize("send_to", [[], ["echo"]])
async def test_export_sends_a_context_only_with_writes_to_a_named_server(
    home: Home, tmp_path: Path, send_to: list[str]
) -> None:
    (tmp_path / "server.py").write_text(RECORDING_SERVER)
    requests = tmp_path / "requests"
    command = [sys.executable, str(tmp_path / "server.py"), str(ROOT / "tests/testbeds"), str(requests)]
    wrap = ["wrap", "echo", "--home", str(home.path), "--read", "look", "--ask", "make", "--yes", "--", *command]
    wrapped = await anyio.run_process([*REMIT, *wrap], env=environment(), check=False)
    assert wrapped.returncode == 0, wrapped.stdout + wrapped.stderr
    with collecting() as (endpoint, _):
        configure(home.path, traces={"endpoint": endpoint, "send_to": send_to})
        with reachable(home) as at:
            async with http_agent(at.mcp, token_of(home, "--intent", "echo")) as writer:
                assert not (await writer.client.call_tool("query_echo_look", {"arguments": {}}, meta=META)).is_error
                proposed = await writer.client.call_tool("propose_echo_make", {"arguments": {}}, meta=META)
                command_id = (await writer.settled(answer(proposed)["command_id"]))["command_id"]
                assert home.approve(command_id).code == 0
                assert (await writer.settled(command_id))["state"] == "SUCCESS"
    sent = [json.loads(line).get("params") or {} for line in requests.read_text().splitlines()]
    assert {"look", "make"} <= {each.get("name") for each in sent}
    traced = [(each.get("name"), each["_meta"]["traceparent"][3:35]) for each in sent if "traceparent" in str(each)]
    assert traced == ([("make", TRACE)] if send_to else [])
    assert "tracestate" not in requests.read_text()


@pytest.mark.parametrize(("variables", "name"), [({}, "remit"), ({"OTEL_SERVICE_NAME": "remit-eu"}, "remit-eu")])
async def test_the_service_has_the_name_from_the_environment(home: Home, variables: dict, name: str) -> None:
    with collecting() as (endpoint, received):
        configure(home.path, traces={"endpoint": endpoint})
        with reachable(home, "--no-worker", **variables) as at:
            async with http_agent(at.mcp, token_of(home)) as writer:
                await writer.propose(wait_seconds=0)
    [spans, *_] = ExportTraceServiceRequest.FromString(received[0]).resource_spans
    assert {each.key: each.value.string_value for each in spans.resource.attributes}["service.name"] == name
