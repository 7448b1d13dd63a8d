"""The stdio proxy reports timeouts, refusals and wrong servers, and never resends a call."""

import asyncio
import json
import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from execution.articles.publishing.site.reads import READ_S
from server.endpoints.connect import stdio_proxy
from server.gateway.errors import standard_refusal
from tests.adapters.raw_server import Behaviour, RawServer, answering, reply, self_signed, serving
from tests.support.ports import free_port
from tests.support.transport.stdio_proxy import (
    ARGUMENTS,
    REFUSED,
    RESULT,
    UNANSWERED,
    connected,
    rpc,
    told,
    written,
)


@pytest.fixture
def token_file(tmp_path: Path) -> Path:
    return written(tmp_path / "token", b"a.b.c\n")


async def silent(server: RawServer, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await server.request(reader)
    await reader.read()


@pytest.mark.behaviour("connect.unknown")
@pytest.mark.parametrize("behaviour", UNANSWERED.values(), ids=UNANSWERED.keys())
async def test_proposal_without_a_response_is_outcome_unknown_and_not_resent(
    token_file: Path, behaviour: Behaviour
) -> None:
    async with serving(behaviour) as server, connected(server.url + "/mcp", token_file) as client:
        found = await told(client)
        assert (found["code"], found["retryable"]) == ("outcome_unknown", True)
        assert "failed" in found["fix"]
        assert len(server.requests) == 1
    async with serving(behaviour) as server, connected(server.url + "/mcp", token_file) as client:
        assert (await told(client, "query_command_status"))["code"] == "no_answer"


async def test_unresponsive_gateway_times_out_as_outcome_unknown(
    token_file: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stdio_proxy, "ANSWER_S_MAX", 0.3)
    async with serving(silent) as server, connected(server.url, token_file) as client:
        assert (await told(client))["code"] == "outcome_unknown"
        assert len(server.requests) == 1


def test_the_proxy_waits_longer_than_a_read_of_a_slow_site():
    assert stdio_proxy._requested_wait_s("query_command_status", {"search": "tea", "wait_seconds": 0}) > READ_S


@pytest.mark.parametrize(("answer", "code"), REFUSED.values(), ids=REFUSED.keys())
async def test_gateway_refusal_is_returned_with_its_error_code(
    token_file: Path, answer: bytes, code: str, monkeypatch
) -> None:
    monkeypatch.setattr("server.endpoints.token_wait.RENEWAL_S_MAX", 0.01)
    async with serving(answering(answer)) as server, connected(server.url, token_file) as client:
        assert (await told(client))["code"] == code
        assert (server.connects, len(server.requests)) == (1, 1)


async def test_a_call_with_an_expired_token_is_sent_again_with_the_next_one(token_file: Path) -> None:
    answers = answering(REFUSED["expired"][0], reply(200, rpc(result=RESULT)))
    async with serving(answers) as server, connected(server.url, token_file) as client, asyncio.timeout(30):
        result = asyncio.create_task(told(client))
        while not server.requests:  # noqa: ASYNC110 (no event to wait for)
            await asyncio.sleep(0.01)
        token_file.with_name("next").touch(mode=0o600)
        token_file.with_name("next").write_text("new.b.c")
        token_file.with_name("next").replace(token_file)
        assert await result == {"code": "from_afar"}
        assert "new.b.c" in str(server.requests[1])


async def test_tool_list_failure_logs_the_fix_and_uses_the_built_in_list(
    token_file: Path, caplog: pytest.LogCaptureFixture
) -> None:
    answer, _ = REFUSED["expired"]
    async with serving(answering(answer, answer)) as server, connected(server.url, token_file) as client:
        assert [tool.name for tool in (await client.list_tools()).tools] == ["query_command_status"]
    assert f"using the built-in tool list: expired. {standard_refusal('expired').fix}" in caplog.text


async def test_connection_failure_is_reported_as_gateway_unreachable(token_file: Path) -> None:
    port = free_port()
    async with connected(f"http://127.0.0.1:{port}/mcp", token_file) as client:
        refusal = await told(client)
        assert (refusal["code"], "waiting for its database" in refusal["fix"]) == ("gateway_unreachable", True)


async def test_token_is_sent_only_if_the_certificate_is_trusted(tmp_path: Path, token_file: Path) -> None:
    tls, trusted = self_signed(tmp_path)
    async with serving(answering(reply(200, rpc(result=RESULT))), tls) as server:
        async with connected(server.url, token_file) as client:
            assert (await told(client))["code"] == "gateway_untrusted"
            assert server.requests == []
        async with connected(server.url, token_file, ca=trusted) as client:
            assert await told(client) == {"code": "from_afar"}


def absent(path: Path) -> Path:
    return path / "nothing"


def linked(path: Path) -> Path:
    (path / "link").symlink_to(path / "missing")
    return path / "link"


def piped(path: Path) -> Path:
    os.mkfifo(path / "pipe", 0o600)
    return path / "pipe"


FILES: dict[str, tuple[Callable[[Path], Path], str]] = {
    "absent": (absent, "token_file_unreadable"),
    "a folder": (lambda path: path, "token_file_not_regular"),
    "a broken link": (linked, "token_file_unreadable"),
    "a pipe": (piped, "token_file_not_regular"),
    "open to others": (lambda path: written(path / "token", b"a.b.c", 0o644), "token_file_open_permissions"),
    "large": (lambda path: written(path / "token", b"a" * 9_000), "token_file_too_large"),
    "not ASCII": (lambda path: written(path / "token", b"\xff.b.c"), "malformed_token"),
    "two lines": (lambda path: written(path / "token", b"a.b.c\r\nX-Evil: 1"), "malformed_token"),
    "empty": (lambda path: written(path / "token", b""), "malformed_token"),
}


@pytest.mark.behaviour("connect.token-file")
@pytest.mark.parametrize(("make", "code"), FILES.values(), ids=FILES.keys())
async def test_token_file_error_is_returned_as_the_tool_result(
    tmp_path: Path, make: Callable[[Path], Path], code: str
) -> None:
    async with serving(answering(reply())) as server, connected(server.url, make(tmp_path)) as client:
        assert [tool.name for tool in (await client.list_tools()).tools] == ["query_command_status"]
        assert (await told(client))["code"] == code
        assert (await told(client, "query_command_status"))["code"] == code
        assert server.connects == 0


async def test_a_token_that_was_replaced_is_used_at_the_next_call(token_file: Path) -> None:
    answer = reply(200, rpc(result=RESULT))
    async with serving(answering(answer, answer)) as server, connected(server.url, token_file) as client:
        await told(client)
        written(token_file, b"d.e.f\n")
        await told(client)
    sent = [next(line for line in head.split(b"\r\n") if line.lower().startswith(b"auth")) for head in server.requests]
    assert sent == [b"Authorization: Bearer a.b.c", b"Authorization: Bearer d.e.f"]


async def test_client_cancellation_closes_the_gateway_request(token_file: Path) -> None:
    async with serving(silent) as server, connected(server.url, token_file, mode="legacy") as client:
        call = asyncio.create_task(client.session.call_tool("propose_publish", ARGUMENTS))
        await asyncio.wait_for(server.requested.wait(), 30)
        call.cancel()
        await asyncio.wait_for(server.hung_up.wait(), 30)
        assert len(server.requests) == 1


async def test_only_trace_context_is_forwarded_from_call_metadata(token_file: Path) -> None:
    trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    async with (
        serving(answering(reply(200, rpc(result=RESULT)))) as server,
        connected(server.url, token_file) as client,
    ):
        meta: Any = {"traceparent": trace, "x": "y"}
        await client.session.call_tool("propose_publish", ARGUMENTS, meta=meta)
    meta = json.loads(server.requests[0].partition(b"\r\n\r\n")[2])["params"]["_meta"]
    assert meta["traceparent"] == trace
    assert "x" not in meta
