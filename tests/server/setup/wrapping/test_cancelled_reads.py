"""A read that its client cancels ends at once, so that it does not keep one of its server's turns."""

import asyncio
import contextlib
import sys
from unittest.mock import Mock

import pytest

from execution.intents.reads.runner import PER_SYSTEM_MAX
from server.endpoints.connect.stdio_proxy import open_remote_gateway
from server.endpoints.mcp_http import build_mcp_app
from tests.repo.tree import ROOT
from tests.server.setup.wrapping.profiled import until
from tests.support.intents.mcp_servers import serving


@contextlib.asynccontextmanager
async def reader(desk, agent, *, over_http):
    """Yield a function that reads, either in this process or through `remit connect`."""
    if not over_http:
        yield lambda name: agent.read("gated_show", name=name)
        return
    at = agent.installation
    app = build_mcp_app(at.tools(), at.config, Mock(store=at.store, clock=at.clock), "test")
    async with (
        serving(lambda _: app) as url,
        open_remote_gateway(f"{url}/mcp", desk.home / "tokens/writer", "0") as proxy,
    ):

        async def read(name):
            return (await proxy.call("query_gated_show", {"arguments": {"name": name}})).structured_content

        yield read


@pytest.mark.parametrize("over_http", [False, True])
async def test_cancelled_reads_end_and_their_server_is_told(desk, tmp_path, over_http):
    folder = tmp_path / "server"
    folder.mkdir()
    await desk.wrapped("gated", command=[sys.executable, "-S", ROOT / "tests/testbeds/gated_mcp.py", folder])
    (folder / "show-slow").touch()
    log = folder / "reads"
    log.touch()
    async with desk.serving() as agent, reader(desk, agent, over_http=over_http) as read:
        slow = [asyncio.create_task(read("slow")) for _ in range(PER_SYSTEM_MAX)]
        await until(lambda: log.read_text().count("show") == PER_SYSTEM_MAX)
        for each in slow:
            each.cancel()
        assert (await read("quick"))["untrusted"] == {"text": "done"}
        await until(lambda: log.read_text().count("cancelled") == PER_SYSTEM_MAX)
    codes = [each["error_code"] for each in (await desk.asks("reads")).document["reads"]]
    assert codes.count("read_cancelled") == PER_SYSTEM_MAX
