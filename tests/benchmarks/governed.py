"""Compares what an agent waits for behind Remit with a plain MCP tool that sends the same HTTP request.

The gateway and the worker are separate processes on SQLite, as under `remit up`. Governed and plain calls alternate, so
both see the same load. Set BENCH_CALLS=15000 to measure again after that many calls of the approval rule.

Run as a module, this is the plain MCP server.
"""

import asyncio
import itertools
import json
import os
import socket
import statistics
import sys
import threading
import time
from collections import Counter
from contextlib import ExitStack, asynccontextmanager, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import httpx2
import tomlkit
from mcp import Client
from mcp.client.streamable_http import streamable_http_client
from mcp.server import MCPServer

from server.configuration.loader import load_config
from tests.benchmarks.baselines import output_of, print_ratio
from tests.support.overrides import last_values
from tests.support.services import free_port
from tests.testbeds.child import Child

WARM_UP = 10
SAMPLE = 100
CALLS = 1_500
AT_ONCE = 8
"""The calls between two samples are not timed, and this many of them run together."""
INTENT = """\
name = "note"
summary = "Add a note"
key = "note_id"
arguments = { note_id = "string" }

[systems.api]
url = "${settings.url}"

[[steps]]
name = "add"
request = "POST /notes"
json = { id = "${key}" }
lookup = { request = "GET /notes/${key}", match = "item.id == key" }
"""
NOTE_ID = {"name": "note_id", "in": "path", "required": True, "schema": {"type": "string"}}
GET_NOTE = {"operationId": "get", "parameters": [NOTE_ID], "responses": {"200": {"description": "The note"}}}
OPENAPI = {
    "openapi": "3.0.3",
    "info": {"title": "Notes", "version": "1"},
    "paths": {"/notes/{note_id}": {"get": GET_NOTE}},
}


def report(folder):
    print("median wait of an agent (MCP over HTTP, SQLite, separate gateway and worker)")
    calls = max(CALLS, int(os.environ.get("BENCH_CALLS", CALLS)))
    with notes_api() as api, ExitStack() as stack:
        home, plain_port = Home(folder / "home", api.url, calls), free_port()
        commands = {
            "gateway": home.command("serve", "--http", "--no-worker"),
            "worker": home.command("worker"),
            "plain": [sys.executable, "-m", __name__, api.url, plain_port],
        }
        children = {name: Child(command, folder / f"{name}.log") for name, command in commands.items()}
        for child in children.values():
            stack.callback(child.stop)
        children["gateway"].wait_for(lambda: is_listening(home.port))
        children["plain"].wait_for(lambda: is_listening(plain_port))
        children["worker"].wait_for(lambda: "worker is up" in children["worker"].log.read_text())
        asyncio.run(measure(home, plain_port, sorted({CALLS, calls})))
        assert set(api.writes.values()) == {1}, "a note was written twice"
        assert sum(not name.startswith("plain") for name in api.writes) == calls


async def measure(home, plain_port, totals):
    numbers = itertools.count()
    async with connected(plain_port, "none") as plain:

        async def plain_write():
            assert "id" in await plain("add", note_id=f"plain-{time.perf_counter_ns()}")

        async def plain_read():
            assert await plain("get", note_id="plain") == {"id": "plain"}

        await plain("add", note_id="plain")
        async with home.agent() as agent:
            first = await compare("rule-approved call", lambda: write(agent, next(numbers)), plain_write, WARM_UP)
            print_ratio("plain tool", first, at_most=8)
            print_ratio("plain tool", await compare("read", lambda: read(agent), plain_read, WARM_UP), at_most=4)
        done = WARM_UP + SAMPLE
        for total in totals:
            while (count := min(CALLS, total - SAMPLE - done)) > 0:
                await fill(home, itertools.islice(numbers, count))
                done += count
            async with home.agent() as agent:
                late = await compare(f"after {total:,} calls", lambda: write(agent, next(numbers)), plain_write, 0)
            print_ratio("first 100", late / first, at_most=1.2)
            done += SAMPLE


async def compare(name, governed, plain, warm_up):
    """Call both in turn. Print their median times and return the ratio."""
    times = {governed: [], plain: []}
    for _ in range(warm_up + SAMPLE):
        for call, taken in times.items():
            began = time.perf_counter()
            await call()
            taken.append(time.perf_counter() - began)
    governed_ms, plain_ms = (statistics.median(taken[warm_up:]) * 1000 for taken in times.values())
    print(f"  {name:20}{governed_ms:6.1f} ms, plain tool {plain_ms:4.1f} ms")
    return governed_ms / plain_ms


async def fill(home, numbers):
    async def write_all(agent):
        for number in numbers:
            await write(agent, number)

    async with home.agent() as agent:
        await asyncio.gather(*(write_all(agent) for _ in range(AT_ONCE)))


async def write(agent, number):
    status = await agent("propose_note", note_id=f"governed-{number}")
    async with asyncio.timeout(60):
        while status.get("state") != "SUCCESS":
            assert status.get("next_action") == "wait", status
            status = await agent("query_command_status", command_id=status["command_id"], wait_seconds=10)


async def read(agent):
    result = await agent("query_notes_get", arguments={"note_id": "plain"})
    assert "plain" in json.dumps(result.get("untrusted")), result


class NotesHome:
    """A home with one intent. Only the daily quota is raised."""

    def __init__(self, path, url, calls):
        self.path = path
        self.run("init")
        (path / "note.toml").write_text(INTENT)
        config = tomlkit.parse((path / "remit.toml").read_text())
        config["intent"] = {"note": {"file": "note.toml", "url": url}}
        config["limits"]["proposals_per_day"] = calls
        (path / "remit.toml").write_text(tomlkit.dumps(config))
        self.port = load_config(path).settings.http.port

    def command(self, *words):
        return [sys.executable, "-m", "remit", *map(str, words), "--home", str(self.path)]

    def run(self, *words):
        return output_of(*self.command(*words), input=b"").decode()

    def connect(self, *options):
        """Connect with a new token, because a long run outlasts one."""
        token = self.run(*last_values("token", "issue", "--agent", "writer", "--uses", CALLS, *options))
        return connected(self.port, token.strip())


class Home(NotesHome):
    """A rule approves its intent, and it also has one wrapped read."""

    def __init__(self, path, url, calls):
        super().__init__(path, url, calls)
        (path / "notes.json").write_text(json.dumps(OPENAPI))
        self.run("wrap", "notes", "--openapi", path / "notes.json", "--url", url, "--read", "get", "--yes")
        key = next(path.glob("operators/*.pem"))
        self.run("rule", "add", "notes", "--intent", "note", "--count", calls, "--operator-key", key)

    def agent(self):
        return self.connect("--intent", "note,notes", "--open", 2 * AT_ONCE, "--allow-rules")


@asynccontextmanager
async def connected(port, token):
    async with (
        httpx2.AsyncClient(headers={"Authorization": f"Bearer {token}"}, timeout=60, trust_env=False) as http,
        Client(streamable_http_client(f"http://127.0.0.1:{port}/mcp", http_client=http)) as client,
    ):

        async def call(tool, /, **arguments):
            result = await client.call_tool(tool, arguments)
            return result.structured_content or json.loads(result.content[0].text)

        yield call


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class NotesHandler(BaseHTTPRequestHandler):
    wbufsize = -1  # one packet for each response

    def do_GET(self):
        note_id = self.path.removeprefix("/notes/")
        self.respond(200 if note_id in self.server.writes else 404, note_id)

    def do_POST(self):
        note_id = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["id"]
        self.server.writes[note_id] += 1
        self.respond(201, note_id)

    def respond(self, status, note_id):
        body = json.dumps({"id": note_id} if status < 400 else {}).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class NotesServer(ThreadingHTTPServer):
    request_queue_size = 128  # a connection that does not fit is tried again only after a second


@contextmanager
def notes_api():
    with NotesServer(("127.0.0.1", 0), NotesHandler) as server:
        server.writes, server.url = Counter(), f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


def serve_plain(url, port):
    server, client = MCPServer("plain", log_level="ERROR"), httpx.AsyncClient(base_url=url, trust_env=False)

    @server.tool()
    async def add(note_id: str) -> dict:
        return (await client.post("/notes", json={"id": note_id})).json()

    @server.tool()
    async def get(note_id: str) -> dict:
        return (await client.get(f"/notes/{note_id}")).json()

    server.run("streamable-http", host="127.0.0.1", port=int(port), json_response=True)


if __name__ == "__main__":
    serve_plain(*sys.argv[1:])
