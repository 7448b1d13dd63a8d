"""A read that fails at the preview does not leave a write without its guard."""

import pytest

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.wrapping.rules import DONE, WAITS, add
from tests.support.wrapping.tracker import ISSUE, page, update
from tests.support.wrapping.tracker import tracker as tracker


async def test_one_failed_read_is_made_again_and_a_lasting_failure_asks_again_with_a_diff(desk, tracker):
    async with serving(desk) as agent:
        tracker.set(failing_reads=1)
        guarded = await agent.propose(*update(1, body="New"))
        tracker.edit(1, body="A colleague's")
        assert (await approved(agent, guarded))["error_code"] == "current_value_changed"

        tracker.set(failing_reads=99)
        blind = await agent.propose(*update(2, body="New"))
        tracker.set(failing_reads=0)
        tracker.edit(2, body="A colleague's")
        asked_again = await approved(agent, blind)
        assert asked_again["state"] == WAITS
        assert tracker.issue(2)["body"] == "A colleague's"

        done = await approved(agent, asked_again)
        assert "A colleague's" in page(agent)
        assert any("can read it now" in note for note in agent.desk.shown.notes)
        assert (await undo(agent, done))["state"] == DONE

        tracker.set(failing_reads=99)
        assert (await agent.run(*update(3, body="New")))["state"] == DONE
    assert [tracker.issue(number)["body"] for number in (1, 2, 3)] == ["A colleague's", "A colleague's", "New"]


async def test_a_plan_asks_again_once_the_object_can_be_read(desk, tracker):
    tool, arguments = update(1, body="New")
    async with serving(desk) as agent:
        tracker.set(failing_reads=99)
        calls = [{"tool": f"propose_{tool}", "arguments": arguments}]
        plan = await agent.settled(await agent.send("propose_plan", {"title": "Update", "calls": calls}))
        tracker.set(failing_reads=0)
        assert not (await approved(agent, plan))["done"]
    assert tracker.issue(1) == ISSUE


@pytest.mark.parametrize("is_planned", [False, True])
async def test_no_rule_approves_the_update_of_an_object_that_was_not_found(desk, tracker, is_planned):
    assert (await add(desk, "--intent", "bugs", "--plans")).code == 0
    tool, arguments = update(9, body="New")
    async with serving(desk, "--allow-rules") as agent:
        if is_planned:
            calls = [{"tool": f"propose_{tool}", "arguments": arguments}]
            status = await agent.settled(await agent.send("propose_plan", {"title": "Update", "calls": calls}))
        else:
            status = await agent.propose(tool, arguments)
    assert status["state"] == WAITS
    assert tracker.issue(9) is None
