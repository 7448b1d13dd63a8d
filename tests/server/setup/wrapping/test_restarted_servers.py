"""A local server that restarts may give a handle to another object, so the page of an unguarded call says so."""

from unittest.mock import Mock

import pytest

from adapters.upstream.mcp_client import McpServerConnection
from adapters.upstream.mcp_upstream import McpUpstream
from execution.store.fleet import workers
from tests.server.console.visitor import text
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved
from tests.support.wrapping.one_resource import page_of
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
HANDLE = {"id": {"type": "string"}}
PAIR = {"read": "get_deck", "noun": "deck", "arguments": {"id": "${args.id}"}}
UNGUARDED = ("print_deck", "save_deck")


async def crash_server(agent):
    """The second read starts another process."""
    await agent.read("slides_get_deck", id="deck_1", exit=True)
    assert (await agent.read("slides_get_deck", id="deck_1")).get("code") is None


async def restart_remit(agent):
    at = agent.installation
    restarted = workers.Heartbeat(
        **dict.fromkeys(("id", "host", "version"), "new"),
        **dict.fromkeys(("pid", "running", "slots"), 1),
        **dict.fromkeys(("started_at_ms", "seen_at_ms"), at.clock.now_ms()),
        draining=False,
        configuration={},
    )
    await at.store.transact(lambda conn: workers.record(conn, restarted))


async def propose_each(agent, handle):
    """Return the statuses by tool, and by "plan of" that tool."""
    waiting = {}
    for name in (*UNGUARDED, "clear_deck"):
        waiting[name] = await agent.propose(f"slides_{name}", {"id": handle})
        calls = [{"tool": f"propose_slides_{name}", "arguments": {"id": f"{handle}_{each}"}} for each in "ab"]
        proposed = await agent.send("propose_plan", {"title": "Decks", "calls": calls})
        waiting[f"plan of {name}"] = await agent.settled(proposed)
    return waiting


@pytest.mark.parametrize("restart", [crash_server, restart_remit])
async def test_an_unguarded_call_or_plan_names_a_restart_and_can_be_approved(desk, tmp_path, restart):
    writes = [tool(name, HANDLE) for name in (*UNGUARDED, "clear_deck")]
    read = tool("get_deck", HANDLE | {"exit": {"type": "boolean"}}, read_only=True)
    upstream = Upstream(tmp_path / "server", read, *writes)
    await desk.wrapped("slides", command=upstream.command)
    desk.edit("slides", "print_deck", pair=False)
    desk.edit("slides", "save_deck", pair=PAIR | {"action": "parent"})
    desk.edit("slides", "clear_deck", pair=PAIR | {"action": "update", "part": True})

    async with desk.serving("--uses", "900", "--open", "50") as agent, operating(desk) as operator:

        async def warned(waiting):
            return [name for name, each in waiting.items() if "restarted" in text(await operator.proposal(each))]

        earlier = await propose_each(agent, "deck_1")
        named = await propose_each(agent, "budget")
        assert await warned(earlier) == []
        await restart(agent)
        assert await warned(earlier) == [*earlier][:5]  # the plan's `deck_1_a` is no handle
        assert await warned(named) == ["print_deck", "plan of print_deck", "save_deck", "plan of save_deck"]
        assert await warned(await propose_each(agent, "deck_2")) == []
        for name in ("save_deck", "plan of save_deck"):
            await restart(agent)  # on a busy machine, the new worker's one heartbeat has expired
            assert "restarted" in (await page_of(desk, earlier[name]))[0]
            assert (await approved(agent, earlier[name]))["state"] == "SUCCESS"
    assert [call["name"] for call in upstream.received()].count("save_deck") == 3


async def test_a_guard_on_one_field_does_not_hide_a_restart(desk, tmp_path):
    retitle = tool("retitle_deck", HANDLE | {"title": {"type": "string"}})
    upstream = Upstream(tmp_path / "server", tool("get_deck", HANDLE, read_only=True), retitle)
    upstream.answer_with('{"title": "Presentation", "slides": ["Costs"]}')
    await desk.wrapped("slides", command=upstream.command)
    desk.edit("slides", "retitle_deck", pair=PAIR | {"action": "update"})

    async with desk.serving() as agent:
        waiting = await agent.propose("slides_retitle_deck", {"id": "current", "title": "Budget"})
        assert "restarted" not in (await page_of(desk, waiting))[0]
        await restart_remit(agent)
        assert "restarted" in (await page_of(desk, waiting))[0]


async def test_the_first_start_after_a_survey_of_the_tools_is_no_restart(tmp_path):
    server = Upstream(tmp_path / "server", tool("print_deck", HANDLE))
    on_restart = Mock()
    upstream = McpUpstream(McpServerConnection(name="slides", command=server.command, on_restart=on_restart))
    try:
        await upstream.survey()
        assert not upstream.connection.is_connected
        await upstream.tools()
    finally:
        await upstream.aclose()
    on_restart.assert_not_called()
