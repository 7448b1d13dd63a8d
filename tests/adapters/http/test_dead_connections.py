"""A pooled connection that has died costs one more request, and a slow server is not taken for a dead one."""

import asyncio
from contextlib import aclosing

import pytest

from adapters.http.system import HttpSystem
from execution.core.quiescence import Bounds
from tests.adapters.raw_server import answering, reply, reset, serving

pytestmark = pytest.mark.usefixtures("steady_timeouts")


def system(server):
    return aclosing(HttpSystem(server.url, bounds=Bounds(), headers={}))


@pytest.mark.parametrize("is_reset", [False, True], ids=["silent", "reset"])
async def test_the_first_read_after_a_change_of_network_succeeds_and_replaces_the_pool(is_reset):
    network = 0

    async def behave(server, reader, writer):
        own_network = network
        while await server.request(reader) and own_network == network:
            writer.write(reply())
        if is_reset:
            reset(writer)
        await reader.read()

    async with serving(behave) as server, system(server) as http:
        await asyncio.gather(*(http.get("/") for _ in range(4)))
        network += 1
        assert (await http.get("/")).status == 200
        replies = await asyncio.gather(*(http.get("/") for _ in range(4)))
        assert [each.status for each in replies] == [200] * 4
        assert (len(server.requests), http.lost_connections) == (10, 1)


async def test_a_slow_response_counts_although_the_server_turns_the_second_request_away():
    turned_away = asyncio.Event()

    async def behave(server, reader, writer):
        if server.connects > 1:
            await answering(reply(503, b"{}", "Connection: close"))(server, reader, writer)
            await reader.read()
            turned_away.set()
            return
        await answering(reply())(server, reader, writer)
        await turned_away.wait()
        await answering(reply(200, b"slow"))(server, reader, writer)

    async with serving(behave) as server, system(server) as http:
        await http.get("/")
        assert (await http.get("/")).body == b"slow"
        assert http.lost_connections == 0


@pytest.mark.parametrize(("status", "lines"), [(200, [b"", b"one", b"two"]), (403, [])])
async def test_a_stream_yields_only_the_complete_lines_of_a_success(status, lines):
    async with serving(answering(reply(status, b"one\ntwo\nthr"))) as server, system(server) as http:
        assert [line async for line in http.follow("/", {})] == lines
