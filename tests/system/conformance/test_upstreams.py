"""What every `Upstream` must do. A new kind adds one fixture and its name to `bed`."""

import asyncio
import json
import threading
from contextlib import aclosing
from types import SimpleNamespace

import pytest

from adapters.http.network import DIRECT
from adapters.upstream.calls import DeclaredRequest, ToolRequest
from adapters.upstream.http_upstream import HttpExchange, HttpUpstream
from adapters.upstream.mcp_client import McpServerConnection
from adapters.upstream.mcp_upstream import McpUpstream
from execution.core.outcomes import FailureClass, Landed, Lost, Receipt, Unprepared, Unsent
from tests.server.intents.declared.conftest import api as api
from tests.testbeds import plain_mcp
from tests.testbeds.faulty_mcp import FaultyServer

JSON = ("Content-Type", "application/json")


class NoLogin:
    async def headers(self):
        return {}

    def note_status(self, status):
        pass


def classify(response):
    return Landed(receipt=Receipt(resource_id=response.text))


def served_over_http(api, route, upstream, call):
    """`route` takes a request and a function that performs the call."""
    calls, released = [], threading.Event()

    def perform(arguments):
        calls.append(arguments)
        if "until" in arguments:
            released.wait(60)
        return "saved"

    def stop():
        api.shutdown()
        api.server_close()

    api.routes["POST /call"] = lambda request: route(request, perform)
    return SimpleNamespace(upstream=upstream, call=call, calls=lambda: len(calls), stop=stop, release=released.set)


@pytest.fixture
def http_api(api):
    return served_over_http(
        api,
        lambda request, perform: (200, perform(json.loads(request.body))),
        HttpUpstream(HttpExchange(api.url, NoLogin(), DIRECT, plain_http=False), api.url),
        lambda **arguments: DeclaredRequest("POST", "/call", dict([JSON]), json.dumps(arguments).encode()),
    )


@pytest.fixture
def mcp_over_http(api):
    def route(request, perform):
        if "id" not in (message := json.loads(request.body)):
            return 202, ""
        body = plain_mcp.handshake(message) or plain_mcp.text(perform(message["params"]["arguments"]))
        return 200, {"jsonrpc": "2.0", "id": message["id"], **body}, JSON

    upstream = McpUpstream(McpServerConnection(name="tools", url=f"{api.url}/call"))
    return served_over_http(api, route, upstream, lambda **arguments: ToolRequest(tool="make", arguments=arguments))


@pytest.fixture
def mcp_over_stdio(tmp_path):
    server = FaultyServer(tmp_path / "server")
    return SimpleNamespace(
        upstream=McpUpstream(McpServerConnection(name="tools", command=server.command)),
        call=lambda **arguments: ToolRequest(tool="save", arguments=arguments),
        calls=lambda: len(server.logged("call")),
        stop=lambda: server.set("crash"),
        release=lambda: server.set("released"),
    )


@pytest.fixture(params=["http_api", "mcp_over_http", "mcp_over_stdio"])
async def bed(request):
    found = request.getfixturevalue(request.param)
    async with aclosing(found.upstream):
        yield found
        found.release()


async def test_a_read_returns_the_response(bed):
    response = await bed.upstream.read(bed.call())
    assert (response.text[:5], response.is_error, bed.calls()) == ("saved", False, 1)


async def test_only_send_makes_a_write_and_the_classifier_decides(bed):
    assert await bed.upstream.is_up(bed.call())
    write = await bed.upstream.prepare(bed.call(), classify)
    assert (await write.connect(), bed.calls()) == (None, 0)
    outcome = await write.send(60)
    await write.close()
    assert (outcome.receipt.resource_id[:5], bed.calls()) == ("saved", 1)


async def test_the_digest_depends_only_on_the_call(bed):
    first, again, other = [await bed.upstream.prepare(bed.call(text=text), classify) for text in "aab"]
    assert first.request_digest == again.request_digest != other.request_digest


async def test_a_write_without_a_response_is_lost_and_not_sent_again(bed):
    write = await bed.upstream.prepare(bed.call(until="released"), classify)
    await write.connect()
    assert await write.send(0.2) == Lost(code="no_answer_in_time")
    await write.close()
    async with asyncio.timeout(60):
        while not bed.calls():  # noqa: ASYNC110 - the server is another thread or process
            await asyncio.sleep(0.01)
    bed.release()
    await bed.upstream.read(bed.call())
    assert bed.calls() == 2


async def test_a_system_that_is_down_gets_no_write(bed):
    await asyncio.to_thread(bed.stop)
    for attempt in (bed.upstream.read, bed.upstream.is_up):
        with pytest.raises(Unprepared) as caught:
            await attempt(bed.call())
        assert (caught.value.failure, caught.value.code[:8]) == (FailureClass.TRANSIENT, "connect_")
    try:
        failure = await (await bed.upstream.prepare(bed.call(), classify)).connect()
    except Unprepared as error:
        failure = Unsent(code=error.code)
    assert (type(failure), bed.calls()) == (Unsent, 0)
