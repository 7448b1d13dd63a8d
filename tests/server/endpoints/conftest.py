"""A scripted gateway for the stdio proxy."""

import pytest

from tests.adapters.raw_server import reply, serving
from tests.support.transport.stdio_proxy import REFUSED, TOOLS, rpc


@pytest.fixture
async def gateway():
    """Lists its tools for the token new.b.c, and refuses any other as expired."""

    async def behave(server, reader, writer):
        while await server.request(reader):
            writer.write(
                reply(200, rpc(result=TOOLS)) if "new.b.c" in str(server.requests[-1]) else REFUSED["expired"][0]
            )

    async with serving(behave) as server:
        yield server
