"""What a pair shows, guards, settles and puts back. Effects are counted in the server's own state."""

import json

from execution.core.calls.shown_values import AS_SHOWN
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, plan, serving, undo
from tests.server.setup.wrapping.selections import key_file
from tests.support.wrapping.tracker import ISSUE, PAIR, comment, delete, page, update
from tests.support.wrapping.tracker import tracker as tracker
from tests.support.wrapping.undo import promises


def removed(agent):
    return " ".join(line for line in "\n".join(agent.desk.shown.signed_diffs()).split("\n") if line.startswith("-"))


async def test_an_update_is_named_shown_and_put_back(desk, tracker):
    tracker.edit(2, body=ISSUE["body"] + "<!-- hidden -->")
    async with serving(desk) as agent:
        done = await agent.run(*update(2, state="closed", body="Fixed.", labels=["bug", "urgent"], milestone_id=2))
        assert tracker.calls() == ["get_issue", "get_issue", "update_issue", "get_issue"]
        assert (done["state"], done["verified"]) == ("SUCCESS", True), done
        assert "Login fails" in page(agent)
        assert [each in removed(agent) for each in ("to repeat", "docs", "v1", "bug")] == [True, True, True, False]

        tracker.edit(2, title="Renamed")
        undone = await undo(agent, done)
        assert tracker.issue(2) == ISSUE | {"title": "Renamed"}, undone
        for said in (undone["say_to_user"], (await agent.settled(done))["say_to_user"]):
            assert (AS_SHOWN in said, "was undone" in said) == (True, False), said

        done = await agent.run(*update(3, body="Mine"))
        tracker.edit(3, body="Theirs")
        refused = await undo(agent, done)
        assert ("changed_since" in json.dumps(refused), tracker.issue(3)["body"]) == (True, "Theirs"), refused
        assert (await agent.propose(*update(3, body="Mine")))["command_id"] == done["command_id"]


async def test_a_declared_undo_does_not_claim_what_the_read_may_have_stripped(desk, tracker):
    current = {"tool": "get_issue", "arguments": PAIR["arguments"], "value": "body.issue.body", "proposed": "args.body"}
    restore = {"tool": "update_issue", "arguments": PAIR["arguments"] | {"body": "${before}"}}
    desk.edit("bugs", "update_issue", current=current, undo=[restore])
    async with serving(desk) as agent:
        undone = await undo(agent, await agent.run(*update(1, body="New")))
    assert (tracker.issue(1), AS_SHOWN in undone["say_to_user"]) == (ISSUE, True), undone


async def test_a_pair_can_count_and_can_declare_its_undo(desk, tracker):
    reopen = {"tool": "update_issue", "arguments": PAIR["arguments"] | {"state": "${before.state}", "note": "Back"}}
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": "update", "undo": [reopen]})
    desk.edit("bugs", "delete_issue", pair=PAIR | {"action": "count", "item": "length(body.issue.labels)"})
    async with serving(desk) as agent:
        await undo(agent, await agent.run(*update(1, state="closed")))
        assert tracker.issue(1) == ISSUE | {"note": "Back"}
        await agent.run(*delete(2))
        assert ("matched 2 issues" in page(agent), tracker.issue(2)) == (True, None)


async def test_only_an_edit_of_what_would_be_lost_stops_a_call(desk, tracker):
    cases = [
        (update(1, body="New"), {"body": "Theirs"}, "FAILED"),
        (update(1, labels=["urgent"]), {"labels": ["bug"]}, "FAILED"),
        (update(1, state="closed"), {"body": "Other"}, "SUCCESS"),
        (delete(2), {"comments": ["Wait"]}, "FAILED"),
        (delete(3), {}, "SUCCESS"),
        (comment(4), {"title": "Other"}, "SUCCESS"),
    ]
    async with serving(desk) as agent:
        for call, edit, expected in cases:
            waiting = await agent.propose(*call)
            tracker.edit(call[1]["issue_number"], **edit)
            assert (await approved(agent, waiting))["state"] == expected, call
            assert "Login fails" in page(agent)
    assert [each for each in tracker.calls() if each != "get_issue"] == ["update_issue", "delete_issue", "add_comment"]


async def test_a_plan_follows_its_own_calls_but_not_a_colleague(desk, tracker):
    async with serving(desk) as agent:
        calls = [*(update(number, milestone_id=2) for number in (1, 2, 3)), update(1, milestone_id=3, body="New")]
        moved = await plan(agent, "Move", calls)
        assert (moved["state"], set(promises(agent))) == ("SUCCESS", {"final"}), moved
        undone = await undo(agent, moved)
        assert [tracker.issue(number) for number in (1, 2, 3)] == [ISSUE] * 3, undone
        assert "was undone" not in undone["say_to_user"]

        assert (await plan(agent, "Tidy", [comment(4), update(4, state="closed"), delete(4)]))["state"] == "SUCCESS"

        tracker.set(edits_during_write={"2": {"body": "Theirs"}})
        assert (await plan(agent, "Edit", [update(1, body="A"), update(2, body="B")]))["state"] != "SUCCESS"
        tracker.set(edits_during_write={"3": {"body": "Theirs"}})
        assert (await plan(agent, "Close", [comment(3), update(3, body="C")]))["state"] != "SUCCESS"
    assert [tracker.issue(number)["body"] for number in (1, 2, 3)] == ["A", "Theirs", "Theirs"]


async def test_a_confirmed_pair_is_rolled_back_with_its_plan(desk, tracker):
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": "update", "confirmed": True})
    async with serving(desk) as agent:
        await agent.run(*update(5, body="New"))
        assert tracker.calls().count("get_issue") == 3
        tracker.set(edits_during_write={"2": {"body": "Theirs"}})
        await plan(agent, "Edit", [update(1, body="A"), update(2, body="B")])
        assert promises(agent) == ["undoable"] * 2
    assert [tracker.issue(number)["body"] for number in (1, 2)] == [ISSUE["body"], "Theirs"]


async def test_a_lost_response_is_settled_only_by_values_that_changed(desk, tracker):
    tracker.set(exit="after")
    async with serving(desk) as agent:
        done = await agent.run(*update(1, body="New"))
        assert (done["state"], tracker.calls().count("update_issue")) == ("SUCCESS", 1), done
        tracker.set(exit=None)
        await undo(agent, done)
        assert tracker.issue(1) == ISSUE

        tracker.set(exit="before")
        unknown = await agent.run(*update(2, state="open", note="Not shown"))
        assert "write_not_shown" in json.dumps(unknown)
        [review] = (await desk.asks("review", "ls")).document["reviews"]
        signed = ("--reason", "It is there.", "--operator-key", str(key_file(desk)))
        assert (await desk.asks("review", "rule", review["review_id"], "present", *signed)).code == 0
        ruled = await agent.send("query_command_status", {"command_id": unknown["command_id"], "until": "done"})
        assert (ruled["state"], ruled["verified"]) == ("SUCCESS", False), ruled
    assert tracker.calls().count("update_issue") == 3


async def test_a_bad_read_costs_the_diff_and_never_an_approved_guard(desk, tracker, monkeypatch):
    async with serving(desk) as agent:
        for text in ("Error: no access", json.dumps({"number": 7, "title": "Other", "body": "x"})):
            tracker.set(read_result=text)
            done = await agent.run(*update(1, body=text))
            assert (done["state"], done["verified"], tracker.issue(1)["body"]) == ("SUCCESS", False, text)
            assert ("could not read" in page(agent), "Other" in page(agent)) == (True, False)
            assert (await undo(agent, done))["code"] == "not_undoable"
        tracker.set(read_result=None)
        with monkeypatch.context() as patch:
            patch.setattr("server.intents.pairs.preview.PAGE_READ_S", 0)
            assert (await agent.run(*update(1, body="Slow")))["state"] == "SUCCESS"
            assert "too long" in page(agent)

        waiting = await agent.propose(*update(2, body="New"))
        assert "Login fails" in (await desk.asks("approve", waiting["command_id"], "--show", as_json=False)).stdout
        calls = [{"tool": "propose_bugs_delete_issue", "arguments": {"issue_number": number}} for number in (3, 4)]
        planned = await agent.settled(await agent.send("propose_plan", {"title": "Tidy", "calls": calls}))
        tracker.set(read_result="Error: no access")
        monkeypatch.setattr("server.intents.pairs.watch.READ_PAUSES_S", (0.01, 0.01))
        for status in (waiting, planned):
            ended = await approved(agent, status)
            assert (ended["state"], "could not read" in json.dumps(ended)) == ("FAILED", True), ended
    assert [tracker.issue(number) for number in (2, 3, 4)] == [ISSUE] * 3


async def test_what_the_read_does_not_show_is_not_claimed(desk, tracker):
    tracker.edit(3, milestone_id=None)
    async with serving(desk) as agent:
        done = await agent.run(*update(1, state="open", note="Not shown"))
        assert "does not show `note`" in page(agent)
        assert (done["verified"], "nothing had changed" in done["say_to_user"]) == (False, False), done

        altered = await agent.run(*update(2, body="New<!-- hidden -->"))
        assert (altered["verified"], (await undo(agent, altered))["code"]) == (False, "not_undoable")

        done = await agent.run(*update(3, milestone_id=2))
        assert "may not let Remit clear it" in page(agent)
        for status in (await undo(agent, done), await agent.settled(done)):
            assert "read does not show" in status["say_to_user"], status


async def test_a_saved_secret_is_masked_encrypted_and_restored(desk, tracker):
    password = "hunter2-Zq8vN3xLw7"
    tracker.edit(1, body=f"Login:\nDB_PASSWORD={password}\n")
    async with serving(desk) as agent:
        await undo(agent, await agent.run(*update(1, body="Removed")))
        assert password in tracker.issue(1)["body"]
        await agent.run(*delete(1))
        assert "DB_PASSWORD" in removed(agent)
    assert [file for file in desk.home.rglob("*") if file.is_file() and password.encode() in file.read_bytes()] == []


async def test_what_a_pair_loses_is_shown_as_a_loss(desk, tracker):
    desk.edit("bugs", "update_issue", pair=PAIR | {"action": "update", "loses": {"body": "macros"}})
    async with serving(desk) as agent:
        await agent.run(*update(1, body="New"))
        assert "macros" in agent.desk.shown.cautions()["May be lost for good"][0]
        await plan(agent, "Tidy", [update(2, body="New"), update(3, state="closed")])
        assert [bool(call.losses) for call in agent.desk.shown.group.calls] == [True, False]
