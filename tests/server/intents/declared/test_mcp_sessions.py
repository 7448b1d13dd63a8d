"""The sessions and processes of MCP servers: when they end, and which of their responses are understood."""

import asyncio
import contextlib
import json
import os
import sys
from functools import partial
from pathlib import Path

import pytest
from mcp.server import MCPServer
from starlette.responses import JSONResponse, RedirectResponse, Response

from adapters.upstream.calls import ToolRequest
from adapters.upstream.mcp_client import McpServerConnection
from adapters.upstream.mcp_upstream import McpUpstream
from execution.core.outcomes import Landed, Receipt, Unprepared
from tests.repo.tree import ROOT
from tests.support.intents.mcp_servers import serving
from tests.support.waiting import until
from tests.testbeds import asking_mcp
from tests.testbeds.faulty_mcp import FaultyServer


def connected(**server):
    return contextlib.aclosing(McpUpstream(McpServerConnection(name="notes", **server)))


async def write(upstream, tool, **arguments):
    def classify(response):
        return Landed(receipt=Receipt(resource_id=response.text))

    prepared = await upstream.prepare(ToolRequest(tool=tool, arguments=arguments), classify)
    assert await prepared.connect() is None
    try:
        return await prepared.send(60)
    finally:
        await prepared.close()


class Hosted:
    """A server built on the SDK. `intercept` may return an application that handles a request in its place."""

    def __init__(self):
        self.halves, self.resume, self.requests = [], asyncio.Event(), []
        self.intercept = lambda scope: None

    def app(self, url):
        server = MCPServer("notes", log_level="CRITICAL")

        @server.tool()
        async def save(wait: bool = False) -> str:
            self.halves.append("first")
            if wait:
                await self.resume.wait()
            self.halves.append("second")
            return "saved"

        inner = server.streamable_http_app()

        async def app(scope, receive, send):
            if scope["type"] == "http":
                scope["session"] = dict(scope["headers"]).get(b"mcp-session-id")
                self.requests.append((scope["method"], scope["path"]))
            await ((scope["type"] == "http" and self.intercept(scope)) or inner)(scope, receive, send)

        return app

    def fail_next(self, response):
        waiting = [response]
        self.intercept = lambda scope: waiting.pop() if waiting and scope["method"] == "POST" else None


@pytest.fixture
async def hosted():
    server = Hosted()
    async with serving(server.app) as server.url:
        yield server


@pytest.fixture
def faulty(tmp_path):
    return FaultyServer(tmp_path / "server")


async def cut_off(scope, receive, send):
    headers = [(b"content-type", b"application/json"), (b"content-length", b"99")]
    await send({"type": "http.response.start", "status": 200, "headers": headers})


@pytest.mark.parametrize("failure", [Response(status_code=502), cut_off])
async def test_a_failed_listing_leaves_a_running_write_its_session(hosted, failure):
    async with connected(url=f"{hosted.url}/mcp") as upstream:
        writing = asyncio.create_task(write(upstream, "save", wait=True))
        await until(lambda: hosted.halves)
        hosted.fail_next(failure)
        with pytest.raises(Unprepared):
            await upstream.tools()
        assert await upstream.tools()
        assert ("DELETE", "/mcp") not in hosted.requests
        hosted.resume.set()
        assert (await writing).receipt.resource_id == "saved"
        await until(lambda: ("DELETE", "/mcp") in hosted.requests)
    assert hosted.halves == ["first", "second"]


async def test_a_failed_listing_leaves_a_running_write_its_process(faulty):
    async with connected(command=faulty.command) as upstream:
        writing = asyncio.create_task(write(upstream, "save", until="go"))
        await until(lambda: faulty.logged("call"))
        faulty.set("refuse")
        for _ in range(2):
            with pytest.raises(Unprepared):
                await upstream.tools()
        faulty.set("go")
        assert isinstance(await writing, Landed)
    assert len(faulty.logged("start")) == 1


@pytest.mark.parametrize(
    "refusal",
    [
        Response(status_code=404),
        JSONResponse({"jsonrpc": "2.0", "id": None, "error": {"code": -32000, "message": "No valid session ID"}}, 400),
    ],
)
@pytest.mark.parametrize("for_agent", [True, False])
async def test_a_read_is_repeated_in_a_new_session_after_a_restart(hosted, refusal, for_agent):
    async with connected(url=f"{hosted.url}/mcp") as upstream:
        read, sessions = partial(upstream.read, ToolRequest(tool="save", for_agent=for_agent)), set()
        hosted.intercept = lambda scope: sessions.add(scope["session"])
        await read()
        hosted.intercept = lambda scope: refusal if scope["session"] in sessions - {None} else None
        assert (await read()).text == "saved"
    assert len(hosted.halves) == 4


async def test_a_redirect_within_the_origin_is_followed_once_and_others_are_named(hosted):
    moves = {"/old": "/mcp", "/away": "https://example.com/mcp?key=hidden"}
    hosted.intercept = lambda scope: scope["path"] in moves and RedirectResponse(moves[scope["path"]])
    async with connected(url=f"{hosted.url}/old") as upstream:
        assert isinstance(await write(upstream, "save"), Landed)
    assert (hosted.requests.count(("POST", "/old")), len(hosted.halves)) == (1, 2)
    async with connected(url=f"{hosted.url}/away") as upstream:
        with pytest.raises(Unprepared) as caught:
            await upstream.tools()
    assert caught.value.message.endswith("https://example.com/mcp")


async def test_missing_scopes_are_named_for_a_read_and_a_write(hosted):
    refusal = Response(status_code=403, headers={"WWW-Authenticate": 'Bearer error="insufficient_scope", scope="a b"'})
    async with connected(url=f"{hosted.url}/mcp") as upstream:
        await upstream.check_tools([])
        hosted.intercept = lambda scope: refusal
        with pytest.raises(Unprepared) as caught:
            await upstream.read(ToolRequest(tool="save"))
        refused = await write(upstream, "save")
    assert {(each.code, each.message[-3:]) for each in (caught.value, refused)} == {("scope_not_configured", "a b")}


def result(text):
    return f'{{"jsonrpc": "2.0", "id": ID, "result": {text}}}'


SAVED = '{"content": [{"type": "text", "text": "saved"}]}'
MALFORMED = [
    (f'[info] saving\n{{"id": ID, "error": "only a log entry"}}\nSaving... {result(SAVED)} done', "saved", False),
    (f'{{"id": ID, "result": {SAVED}}}', "saved", False),
    (f'{{"jsonrpc": "2.0", "id": "ID", "error": null, "result": {SAVED}}}', "saved", False),
    (result(SAVED.replace("saved", "caf\xe9\tsaved")), "caf\ufffd\tsaved", False),
    (result(SAVED.replace("saved", "cut \\ud83d")), "cut ?", False),
    (result('{"content": "saved", "isError": null}'), "saved", False),
    (result('{"content": [{"type": "text", "text": {"n": NaN}}, "more"]}'), '{"n": NaN}\nmore', False),
    (result('{"content": [{"type": "json", "json": 1}], "isError": "true"}'), '{"type": "json", "json": 1}', True),
    (result('{"structuredContent": [1]}'), "[1]", False),
    (result('{"toolResult": 1}'), '{"toolResult": 1}', False),
    (result("{}"), "", False),
    (result("null"), "", False),
    ('{"jsonrpc": "2.0", "id": ID, "error": "no room"}', "no room", True),
]


async def test_slightly_malformed_responses_are_understood(faulty):
    faulty.set("schema", json.dumps({"properties": []}))
    async with connected(command=faulty.command) as upstream:
        for line, text, is_error in MALFORMED:
            response = await upstream.read(ToolRequest(tool="save", arguments={"line": line}))
            assert (response.text, response.is_error) == (text, is_error), line
    assert len(faulty.logged("start")) == 1


@pytest.mark.parametrize(("deadline_s", "calls"), [(60, "drop\n"), (0, "")])
async def test_a_write_that_asks_for_roots_is_continued_only_before_its_deadline(tmp_path, deadline_s, calls):
    log = tmp_path / "calls"
    log.touch()
    async with connected(command=asking_mcp.command(log, "modern"), roots=[tmp_path], roots_wait_s=0) as upstream:
        request = ToolRequest(tool="drop", arguments={"ask": "roots"}, patient=True)
        prepared = await upstream.prepare(request, lambda response: Landed(receipt=Receipt(resource_id="1")))
        await prepared.connect()
        outcome = await prepared.send(deadline_s)
        if getattr(outcome, "pending", None):
            outcome = await outcome.pending(60)
        await prepared.close()
    assert (log.read_text(), isinstance(outcome, Landed)) == (calls, bool(calls))


HOLDER = """import asyncio, sys
from adapters.upstream import mcp_stdio
from adapters.http.network import DIRECT
mcp_stdio.EXIT_S = 0
async def main():
    async with mcp_stdio.stdio_transport(sys.argv[1:], {}, None, DIRECT):
        print(flush=True)
        await asyncio.Event().wait()
asyncio.run(main())"""


def is_running(pid):
    with contextlib.suppress(OSError):
        return ") Z" not in Path(f"/proc/{pid}/stat").read_text()
    return False


@pytest.mark.slow
async def test_a_server_behind_a_launcher_ends_when_its_worker_is_killed(faulty):
    faulty.set("stay")
    launcher = ("sh", "-c", '"$@"; true', "sh", *faulty.command)
    worker = await asyncio.create_subprocess_exec(sys.executable, "-c", HOLDER, *launcher, cwd=ROOT, stdout=-1)
    try:
        await worker.stdout.readline()
        await until(lambda: faulty.logged("start"))
        pid = faulty.logged("start")[0].split()[1]
        assert is_running(pid)
        worker.kill()
        await until(lambda: not is_running(pid))
    finally:
        os.unlink(faulty.folder / "stay")
        with contextlib.suppress(ProcessLookupError):
            worker.kill()
        await worker.communicate()
