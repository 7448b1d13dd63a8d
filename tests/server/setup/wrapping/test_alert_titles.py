"""Alerts and notifications name the call of a wrapped server, although `remit wrap` makes it erasable."""

from server.app import open_installation
from server.configuration.loader import load_config
from server.jobs.alerts.waiting import describe_change
from tests.testbeds.tools_mcp import Upstream, tool


async def test_an_alert_names_the_call_and_its_argument(desk, tmp_path):
    upstream = Upstream(tmp_path / "server", tool("write_file", {"path": {"type": "string"}}))
    await desk.wrapped("files", command=upstream.command)
    async with desk.serving() as agent:
        status = await agent.propose("files_write_file", {"path": "/notes/budget.md"})
    async with open_installation(load_config(desk.home)) as at:
        assert "budget.md" in await at.store.read(lambda conn: describe_change(conn, status["command_id"]))
