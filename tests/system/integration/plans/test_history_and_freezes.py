"""The approver of a plan is told of the earlier calls and the freezes that concern any of its calls."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow

CALLS = (call("notes_tag", text="urgent"), call("notes_comment", text="Fixed, reworded"))


@pytest.fixture
async def notes(desk, tmp_path):
    arguments = {"text": {"type": "string"}, "error": {"type": "string"}}
    server = Upstream(tmp_path / "server", tool("comment", arguments), tool("tag", arguments))
    await desk.wrapped("notes", command=server.command)
    desk.edit("notes", "comment", unknown="text == 'timeout'")
    return server


async def screens(desk, status):
    terminal = await desk.asks("approve", status["command_id"], "--show", as_json=False)
    async with operating(desk) as operator:
        page = await operator.proposal(status)
    return [" ".join(each.replace("|", "").split()) for each in (terminal.stdout, page.text)]


async def approve(desk, status, *options):
    signed = (
        "--hash",
        status["approval"]["content_hash"],
        "--operator-key",
        str(next(desk.home.glob("operators/*.pem"))),
    )
    return await desk.asks("approve", status["command_id"], *signed, *options)


async def test_an_earlier_call_that_may_have_taken_effect_is_named(desk, notes):
    async with connected(desk) as agent:
        plan = await agent.plan(*CALLS)
        assert all("may have taken effect" not in screen for screen in await screens(desk, plan))
        lost = await agent.propose("notes_comment", {"text": "Fixed", "error": "timeout"})
        assert (await agent.approve(lost))["answers"]["executed"] == "unknown"
    for screen in await screens(desk, plan):
        assert f"Call 2: {lost['command_id']} may have taken effect." in screen


async def test_a_freeze_of_a_calls_system_is_shown_and_no_time_in_a_window_is_accepted(desk, notes):
    async with connected(desk) as agent:
        plan = await agent.plan(*CALLS)
    assert (await desk.asks("freeze", "on", "--scope", "system:notes", "--reason", "stocktaking")).code == 0
    for screen in await screens(desk, plan):
        assert "stocktaking" in screen

    begins, inside, ends, after = (
        datetime.now(UTC).replace(microsecond=0) + timedelta(minutes=n) for n in (-9, 9, 20, 30)
    )
    window = f'[[window]]\nzone = "UTC"\nfrom = {begins.isoformat()}\nuntil = {ends.isoformat()}\n'
    desk.settings.write_text(f"{desk.settings.read_text()}\n{window}")
    for screen in await screens(desk, plan):
        assert "freeze window" in screen
    refused = await approve(desk, plan, "--at", inside.isoformat())
    assert (refused.code, "in a freeze window" in refused.stdout) == (2, True)
    assert (await approve(desk, plan, "--at", after.isoformat())).code == 0
    assert notes.received() == []
