"""What becomes of the calls that follow a paired write: those that wait for it, and those that look like it."""

import asyncio
from dataclasses import replace

import pytest

from execution.core.retry import RetryPolicy
from server import app
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, until
from tests.support.wrapping.rules import add
from tests.testbeds.tracker_mcp import Tracker

pytestmark = pytest.mark.slow
ISSUE = {"title": "Login fails", "state": "open", "body": "Steps", "milestone_id": 1, "labels": [], "comments": []}
PAIR = {"read": "get_issue", "noun": "issue", "arguments": {"issue_number": "${args.issue_number}"}}
DELETE = "bugs_delete_issue", {"issue_number": 1}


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


def put_in_place(tracker, **values):
    """Give the number 1 to an issue, as a system does that reuses or shifts its numbers."""
    tracker.set(issues=tracker.state()["issues"] | {"1": ISSUE | values})


@pytest.mark.parametrize("call", [DELETE, ("bugs_update_issue", {"issue_number": 1, "state": "closed"})])
async def test_the_same_call_on_another_object_is_a_new_proposal_that_no_rule_approves(desk, tracker, call):
    tool = call[0].removeprefix("bugs_")
    assert (await add(desk, "--intent", f"bugs.{tool}", "--repeats")).code == 0
    async with serving(desk, "--allow-rules") as agent:
        first = await agent.propose(*call)
        assert first["state"] == "SUCCESS", first
        assert (await agent.propose(*call))["command_id"] == first["command_id"]

        put_in_place(tracker, id=977)
        withdrawn = await agent.propose(*call)
        await agent.send("propose_undo", {"command_id": withdrawn["command_id"], "wait_seconds": 20})
        second = await agent.propose(*call)
        assert len({each["command_id"] for each in (first, withdrawn, second)}) == 3
        assert (second["state"], tracker.calls().count(tool)) == ("AWAITING_APPROVAL", 1), second
        assert (await agent.propose(*call))["command_id"] == second["command_id"]

        assert (await approved(agent, second))["state"] == "SUCCESS"
        assert (await agent.propose(*call))["command_id"] == second["command_id"]
    assert tracker.calls().count(tool) == 2


async def test_a_retry_without_the_first_result_does_not_reach_the_next_object(desk, tracker):
    async with serving(desk) as agent:
        first = await agent.propose(*DELETE)
        await agent.desk.approve(first)
        await until(lambda: tracker.calls()[-2:] == ["delete_issue", "get_issue"])
        put_in_place(tracker, id=977)
        assert (await desk.asks("watch", first["command_id"])).code == 0
        assert (await agent.propose(*DELETE))["command_id"] == first["command_id"]
    assert (tracker.calls().count("delete_issue"), tracker.issue(1)["id"]) == (1, 977)


async def test_without_id_or_name_a_deletion_is_repeated_if_other_values_are_at_its_address(desk, tracker):
    async with serving(desk) as agent:
        tracker.set(read_result='{"rows": 12, "columns": 3}', keeps_deleted=True)
        first = await agent.run(*DELETE)
        assert (await agent.propose(*DELETE))["command_id"] == first["command_id"]
        tracker.set(read_result='{"rows": 40, "columns": 2}')
        assert (await agent.propose(*DELETE))["state"] == "AWAITING_APPROVAL"


async def test_without_ids_a_deletion_is_repeated_only_if_the_object_was_gone_or_has_another_name(desk, tracker):
    async with serving(desk) as agent:
        tracker.set(read_result='{"title": "Login fails", "state": "open"}', keeps_deleted=True)
        first = await agent.run(*DELETE)
        tracker.set(read_result='{"title": "Login fails", "state": "in the bin"}')
        assert (await agent.propose(*DELETE))["command_id"] == first["command_id"]

        tracker.set(read_result='{"title": "Pay the rent", "state": "open"}')
        second = await agent.propose(*DELETE)
        assert second["state"] == "AWAITING_APPROVAL", second

        tracker.set(keeps_deleted=False)
        other = "bugs_delete_issue", {"issue_number": 2}
        await agent.run(*other)
        tracker.set(issues={"2": ISSUE})
        assert (await agent.propose(*other))["state"] == "AWAITING_APPROVAL"
    assert tracker.calls().count("delete_issue") == 2
