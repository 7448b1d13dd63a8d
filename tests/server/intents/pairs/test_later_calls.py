"""What becomes of the calls that follow a paired write: those that wait for it, and those that look like it."""

import asyncio
from dataclasses import replace

import pytest

from execution.core.retry import RetryPolicy
from server import app
from tests.server.wrapping.conftest import desk as desk
from tests.server.wrapping.profiled import serving, until
from tests.testbeds.tracker_mcp import Tracker

pytestmark = pytest.mark.slow
ISSUE = {"title": "Login fails", "state": "open", "body": "Steps", "milestone_id": 1, "labels": [], "comments": []}
PAIR = {"read": "get_issue", "noun": "issue", "arguments": {"issue_number": "${args.issue_number}"}}


@pytest.fixture
async def tracker(desk, tmp_path):
    server = Tracker(tmp_path / "tracker")
    server.folder.mkdir()
    server.store({"issues": dict.fromkeys("12", ISSUE)})
    await desk.wrapped("bugs", command=server.command)
    for tool, action in {"update_issue": "update", "delete_issue": "delete"}.items():
        desk.edit("bugs", tool, pair=PAIR | {"action": action})
    return server


async def status_of(agent, status):
    return await agent.send("query_command_status", {"command_id": status["command_id"]})


async def test_a_call_behind_an_unsettled_write_says_what_it_waits_for(desk, tracker, monkeypatch):
    settings = app.engine_settings
    looks = RetryPolicy(attempts_max=1000, base_s=0.1, cap_s=0.1)
    monkeypatch.setattr(app, "engine_settings", lambda config: replace(settings(config), looks=looks))
    async with serving(desk) as agent:
        lost = await agent.propose("bugs_update_issue", {"issue_number": 1, "body": "Late"})
        later = await agent.propose("bugs_update_issue", {"issue_number": 2, "body": "Next"})
        tracker.set(exit="before")
        await agent.desk.approve(lost)
        await until(lambda: "update_issue" in tracker.calls())
        reads = len(tracker.calls())
        await until(lambda: len(tracker.calls()) >= reads + 5)  # as many failures would pause the server
        tracker.set(exit=None)

        await agent.desk.approve(later)
        for _ in range(200):
            waiting = await status_of(agent, later)
            assert "unavailable" not in waiting["say_to_user"]
            if waiting["state"] == "AWAITING_TURN":
                break
            await asyncio.sleep(0.25)
        assert lost["command_id"] in waiting["waiting_for"]["what"]
        assert "outcome is not known yet" in waiting["say_to_user"]
        assert tracker.issue(2) == ISSUE

        tracker.edit(1, body="Late")
        assert [(await agent.settled(each))["state"] for each in (lost, later)] == ["SUCCESS", "SUCCESS"]
    assert tracker.calls().count("update_issue") == 2
