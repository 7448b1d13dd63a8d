"""What a pair does about the parts of an object that a call does not name."""

import json
import re

import pytest

from execution.store.approvals.dropped_writes import dropped_writes
from tests.server.console.visitor import text
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.console import operating
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.server.setup.wrapping.selections import key_file
from tests.support.wrapping.tracker import ISSUE, PAIR, comment, delete, page, update
from tests.support.wrapping.tracker import tracker as tracker


async def test_the_object_that_is_written_is_the_one_that_was_shown(desk, tracker):
    async with serving(desk) as agent:
        for number, call in enumerate((update(1, state="closed"), comment(2), delete(3)), 1):
            waiting = await agent.propose(*call)
            tracker.edit(number, other={"id": 7000})
            ended = await approved(agent, waiting)
            assert (ended["state"], "another issue" in json.dumps(ended)) == ("FAILED", True), ended

        for number in (4, 5):  # these have no ID but their number
            tracker.edit(number, other={"id": number})
        waiting = await agent.propose(*update(4, state="closed"))
        tracker.edit(4, title="Pay the rent")
        assert "Pay the rent" in json.dumps(await approved(agent, waiting))
        assert set(tracker.calls()) == {"get_issue"}


async def test_a_write_to_a_part_shows_and_guards_the_whole_object(desk, tracker):
    desk.edit("bugs", "add_comment", pair=PAIR | {"action": "update", "part": True})
    tracker.set(has_load=True)
    async with serving(desk) as agent, operating(desk) as operator:
        waiting = await agent.propose(*comment(1))
        shown = text(await operator.proposal(waiting))
        assert [each in shown for each in ("As it is now", "to repeat", "Bye", "does not guard `load`")] == [True] * 4
        tracker.edit(1, state="closed")
        ended = await approved(agent, waiting)
        assert (ended["state"], "`state`" in json.dumps(ended)) == ("FAILED", True), ended

        done = await agent.run(*comment(2))
        assert (done["state"], done["verified"], "`commentsList`" in done["say_to_user"]) == ("SUCCESS", False, True)
        assert (await undo(agent, done))["code"] == "not_undoable"
    assert [tracker.issue(number)["comments"] for number in (1, 2)] == [[], ["Bye"]]


async def test_a_null_beside_a_record_of_that_name_is_not_taken_for_the_value(desk, tracker):
    tracker.edit(1, other={"note": None, "shared_note": {"id": 7, "note": "Ours"}})
    async with serving(desk) as agent:
        waiting = await agent.propose(*update(1, note="Mine"))
        tracker.edit(1, other={"note": None, "shared_note": {"id": 7, "note": "Theirs"}})
        ended = await approved(agent, waiting)
        assert ("Ours" in page(agent), ended["state"], "note" in tracker.issue(1)) == (True, "FAILED", False)


async def test_a_recovered_write_with_an_unread_argument_is_not_called_different(desk, tracker):
    async with serving(desk) as agent:
        tracker.set(exit="after")
        done = await agent.run(*update(1, body="New", note="Mine"))
    assert (done["state"], done["verified"]) == ("SUCCESS", False)
    assert "could not compare `note`" in done["say_to_user"]
    assert "no longer matches" not in done["say_to_user"]


async def test_the_terminal_names_the_object_that_was_read(desk, tracker):
    async with serving(desk) as agent:
        waiting = await agent.propose(*update(1, title="Logout fails"))
        shown = await desk.asks("approve", waiting["command_id"], "--show", as_json=False)
    assert re.search("title +Update issue: 1 “Login fails”", shown.stdout), shown.stdout


async def test_a_loss_beyond_the_page_is_reported_and_the_earlier_object_is_kept(desk, tracker):
    async with serving(desk) as agent, operating(desk) as operator:
        tracker.set(edits_during_write={"1": {"labels": ["bug"]}})
        done = await agent.run(*update(1, body="New"))
        assert (done["verified"], "`labels`" in done["say_to_user"]) == (False, True), done
        at = operator.at
        alerted = await at.store.read(lambda conn: dropped_writes(conn, at.tenant, 0))
        assert [(each.command_id, each.code) for each in alerted] == [(done["command_id"], "values_lost")]
        assert "remit_deleted" not in json.dumps(done)
        link = re.search(r'href="([^"]*/deleted)"', (await operator.get(f"/commands/{done['command_id']}")).text)
        assert [each["name"] for each in (await operator.get(link[1])).json()["labels"]] == ["bug", "docs"]
        undone = await undo(agent, done)
        assert undone["error_code"] == "changed_since", "repeating the write could lose the other label too"
        assert "has set `labels` since" in undone["untrusted"]["messages"][0]["text"]
        assert tracker.issue(1)["body"] == "New"

        tracker.set(edits_during_write={"3": {"labels": []}})
        planned = await plan(agent, "Edit", [update(3, body="New"), update(4, body="New")])
        assert (planned["state"], planned["verified"], "`labels`" in planned["say_to_user"]) == ("SUCCESS", False, True)

        tracker.edit(2, other={"resolution": "Fixed"})
        tracker.set(edits_during_write={"2": {"other": {"resolution": None}}})
        done = await agent.run(*update(2, state="closed"))
        assert (done["verified"], "`resolution`" in done["say_to_user"]) == (True, True), done


async def test_an_approver_can_leave_a_field_that_changes_by_itself_unguarded(desk, tracker):
    tracker.edit(1, other={"urgency": 1.5})
    async with serving(desk) as agent, operating(desk) as operator:
        waiting = await agent.propose(*delete(1))
        tracker.edit(1, other={"urgency": 1.6})
        assert 'name="unguard"' in (await operator.proposal(waiting)).text
        signed = ("--preview-again", "--unguard-changed", "--operator-key", str(key_file(desk)))
        renewed = await desk.asks("approve", waiting["command_id"], *signed)
        assert "does not guard `urgency`" in renewed.stdout
        tracker.edit(1, other={"urgency": 1.7})
        assert ((await approved(agent, waiting))["state"], tracker.issue(1)) == ("SUCCESS", None)

        waiting = await agent.propose(*delete(2))
        tracker.edit(2, other={"urgency": 1.6})
        await desk.asks("approve", waiting["command_id"], *signed)
        tracker.edit(2, body="Theirs")
        assert (await approved(agent, waiting))["state"] == "FAILED"

        waiting = await agent.propose(*update(3, body="New"))
        assert (await desk.asks("approve", waiting["command_id"], *signed)).code != 0


@pytest.mark.parametrize("action", ["update", "parent"])
async def test_a_value_on_the_page_is_sent_as_the_condition(desk, tracker, action):
    head = "9fceb02d0ae598e95dc970b74767f19372d61af8"
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": action, "condition": {"note": "head.sha"}})
    async with serving(desk) as agent:
        for number in (1, 2):
            tracker.edit(number, other={"head": {"sha": head}})
        await agent.run(*update(1, state="closed"))
        assert (head in page(agent), tracker.issue(1)["note"]) == (True, head)

        waiting = await agent.propose(*update(2, state="closed"))
        tracker.edit(2, other={"head": {"sha": head[::-1]}})
        assert ((await approved(agent, waiting))["state"], tracker.issue(2)["state"]) == ("FAILED", "open")


async def test_a_call_in_a_plan_keeps_the_terms_of_the_plans_page(desk, tracker):
    tracker.set(has_load=True)
    async with serving(desk) as agent:
        calls = [{"tool": "propose_bugs_delete_issue", "arguments": {"issue_number": number}} for number in (1, 2)]
        waiting = await agent.settled(await agent.send("propose_plan", {"title": "Tidy", "calls": calls}))
        tracker.set(has_load=False)
        for number in (1, 2):  # two reads at a call's turn would now take the field for a steady one
            tracker.edit(number, other={"load": 3})
        assert (await approved(agent, waiting))["state"] == "SUCCESS"

        tracker.set(edits_during_write={"4": {"other": {"id": 7000}}})
        assert (await plan(agent, "Renumbered", [comment(3), comment(4)]))["state"] != "SUCCESS"
    assert [tracker.issue(number)["comments"] for number in (3, 4)] == [["Bye"], []]


async def test_passing_errors_neither_end_a_call_nor_hide_its_write(desk, tracker):
    async with serving(desk) as agent:
        waiting = await agent.propose(*update(1, body="New"))
        tracker.set(failing_reads=2, write_result="Error: 504 Gateway Timeout")
        done = await approved(agent, waiting)
        assert (done["state"], done["verified"], "returned an error" in done["say_to_user"]) == ("SUCCESS", True, True)
        tracker.set(write_result="Done")
        await undo(agent, done)
        assert tracker.issue(1) == ISSUE

        tracker.set(write_result="Error: 504 Gateway Timeout", edits_during_write={"2": {"body": ISSUE["body"]}})
        assert (await agent.run(*update(2, body="New")))["state"] == "TOOL_ERROR"


async def test_a_shortened_text_is_refused_also_where_no_diff_compares_it(desk, tracker):
    cut = "Step one. " * 1000 + "[cut]"
    async with serving(desk) as agent:
        assert (await agent.propose(*update(1, note=cut)))["error_code"] == "cut_text"
        tracker.set(read_result="Error: no access")
        assert (await agent.propose(*update(1, body=cut)))["error_code"] == "cut_text"
    assert set(tracker.calls()) == {"get_issue"}


async def test_a_warning_does_not_stop_a_call_that_only_names_its_object(desk, tracker):
    desk.edit("bugs", "add_comment", warn=[{"message": "Customers can read this."}])
    async with serving(desk) as agent:
        assert (await agent.run(*comment(1)))["state"] == "SUCCESS"
        assert page(agent).count("Customers can read this.") == 1
