"""How a plan is accepted, run and rolled back."""

import json

import pytest

from tests.support.administration import issue
from tests.system.integration.plans.conftest import call, items, planning


async def test_a_failure_undoes_the_finished_calls_in_reverse_and_the_corrected_plan_runs(shelf):
    shelf.fault("reject-add-c")
    async with planning(shelf.desk) as agent:
        assert "propose_plan" in agent.tools
        failed = await agent.run_plan(*items("abcd"))
        assert (failed["state"], failed["next_action"]) == ("FAILED", "fix_input")
        assert failed["fix"].startswith("Correct the call")
        assert failed["calls"] == {"UNDONE": "1-2", "FAILED": "3", "NOT_RUN": "4"}
        assert shelf.effects() == ["add a", "add b", "remove b", "remove a"]
        assert (await agent.plan(*items("abcd"), title="Another title"))["deduplicated"]
        corrected = await agent.run_plan(*items("abd"))
        assert (corrected["state"], shelf.effects()[4:]) == ("SUCCESS", ["add a", "add b", "add d"])
        single = await agent.send("propose_item", {"name": "d"})
        assert single["command_id"] == corrected["untrusted"]["results"]["call_3"]["command_id"]


async def test_a_plan_says_that_nothing_has_run_while_it_is_previewed(shelf):
    async with planning(shelf.desk) as agent:
        down = shelf.fault("down-a")
        status = await agent.send("propose_plan", {"title": "Tidy up", "calls": items("ab"), "wait_seconds": 0})
        down.unlink()
    said = status["say_to_user"]
    assert said.startswith('Plan "Tidy up" is being prepared for approval. None of its calls has run.')
    assert ("not completed" in said, "working on it" in said) == (False, False)


@pytest.mark.behaviour("plan.partly-done")
async def test_a_failure_after_the_point_of_no_return_undoes_nothing(shelf):
    shelf.fault("reject-add-c")
    async with planning(shelf.desk) as agent:
        status = await agent.plan(*items("a"), call("mail", name="m"), *items("bcd"))
        shown = (await shelf.desk.asks("approve", status["command_id"], "--show")).document
        assert (shown["point_of_no_return"], shown["calls"][1]["arguments"]["name"]) == (2, "m")
        await shelf.desk.approve(status)
        ended = await agent.settled(status)
    assert (ended["state"], ended["calls"]) == ("PARTLY_DONE", {"DONE": "1-3", "FAILED": "4", "NOT_RUN": "5"})
    assert shelf.effects() == ["add a", "send m", "add b"]


@pytest.mark.behaviour("plan.partly-done")
async def test_a_refused_undo_stops_the_rollback_with_a_review(shelf):
    shelf.fault("reject-add-d")
    shelf.fault("reject-remove-b")
    async with planning(shelf.desk) as agent:
        ended = await agent.run_plan(*items("abcd"))
    assert (ended["state"], ended["done"]) == ("PARTLY_DONE", False)
    assert ended["calls"] == {"DONE": "1", "UNDO_FAILED": "2", "UNDONE": "3", "FAILED": "4"}
    assert shelf.effects() == ["add a", "add b", "add c", "remove c"]
    assert (await shelf.desk.asks("status", ended["command_id"])).code == 5


async def test_an_unknown_outcome_pauses_the_plan_until_an_operator_rules(shelf):
    shelf.fault("lose-send-m")
    async with planning(shelf.desk) as agent:
        paused = await agent.run_plan(*items("a"), call("mail", name="m"), *items("b"))
        assert (paused["state"], paused["next_action"]) == ("NEEDS_REVIEW", "tell_user")
        assert paused["calls"] == {"DONE": "1", "OUTCOME_UNKNOWN": "2", "PENDING": "3"}
        assert shelf.effects() == ["add a", "send m"]
        review = (await shelf.desk.asks("status", paused["command_id"])).document["reviews"][0]["review_id"]
        await shelf.operator("review", "rule", review, "present", "--reason", "it arrived")
        assert (await agent.ended(paused))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a", "send m", "add b"]


async def test_a_call_uses_a_value_from_an_earlier_result(shelf):
    def second(name, source):
        return call("item", name=name, after=0, use=[{"call": 1, "from": source, "into": "/after"}])

    async with planning(shelf.desk) as agent:
        status = await agent.plan(*items("a"), second("b", "/id"))
        assert (
            "Values that you cannot see"
            in (await shelf.operator("approve", status["command_id"], "--show"))["cautions"]
        )
        await shelf.desk.approve(status)
        assert (await agent.settled(status))["state"] == "SUCCESS"
        assert json.loads((shelf.folder / "effects").read_text().splitlines()[1])["after"] == 1
        missing = await agent.run_plan(*items("c"), second("d", "/no/such/field"))
        assert (missing["error_code"], missing["calls"]) == ("reference_missing", {"UNDONE": "1", "FAILED": "2"})
    assert shelf.effects() == ["add a", "add b", "add c", "remove c"]


async def test_a_bad_call_refuses_the_whole_plan_and_spends_nothing(shelf):
    a, use = call("item", name="a"), {"call": 1, "from": "/id", "into": "/after"}
    cases = [
        ([a, call("nothing")], "unknown_tool", "calls[1].tool"),
        ([a, {"tool": "query_command_status", "arguments": {}}], "unknown_tool", "calls[1].tool"),
        ([a, call("plan")], "unknown_tool", "calls[1].tool"),
        ([a, call("item")], "missing_argument", "calls[1].name"),
        ([a, "propose_item"], "invalid_argument", "calls[1]"),
        ([a, call("mail", name="m")], "intent_not_granted", "calls[1]"),
        ([a, call("item", name="a", after=2)], "duplicate_call", "calls[1]"),
        ([call("item", name="b", use=[use]), a], "invalid_argument", "calls[0].use"),
        ([a, call("item", name="b", use=[use | {"into": "/nowhere"}])], "invalid_argument", "calls[1].use"),
        ([], "invalid_argument", "calls"),
        (items(map(str, range(201))), "limit_exceeded", "calls"),
        (items("abcd"), "token_exhausted", None),
    ]
    async with planning(shelf.desk) as agent:
        await issue(shelf.desk, "--intent", "item", "--uses", "3")
        for calls, code, field in cases:
            refusal = await agent.plan(*calls)
            assert (refusal["code"], refusal.get("field")) == (code, field)
        assert (await agent.plan(*items("abc"), preview=True))["accepted"] is False
        assert (await agent.send("query_command_status", {}))["commands"] == []
        as_text = json.dumps([{"tool": "mcp__remit__propose_item", "arguments": '{"name": "a"}'}, *items("bc")])
        assert (await agent.plan(calls=as_text))["state"] == "AWAITING_APPROVAL"
        assert (await agent.send("propose_item", {"name": "z"}))["code"] == "token_exhausted"


async def test_a_call_whose_effect_stands_runs_again_only_with_repeat_of(shelf):
    async with planning(shelf.desk) as agent:
        first = (await agent.run_plan(*items("ab")))["untrusted"]["results"]["call_1"]["command_id"]
        refusal = await agent.plan(*items("ca"))
        assert refusal["code"] == "call_already_made"
        assert f'call 2: repeat_of="{first}"' in refusal["fix"]
        status = await agent.plan(*items("c"), call("item", name="a") | {"repeat_of": first})
        assert "Deliberate repeat" in (await shelf.operator("approve", status["command_id"], "--show"))["cautions"]
        await shelf.desk.approve(status)
        await agent.settled(status)
    assert shelf.effects() == ["add a", "add b", "add c", "add a"]


async def test_a_finished_plan_runs_again_only_with_its_repeat_of(shelf):
    fault = shelf.fault("reject-add-b")
    async with planning(shelf.desk) as agent:
        failed = await agent.run_plan(*items("ab"))
        fault.unlink()
        done = await agent.run_plan(*items("ab"), repeat_of=failed["command_id"])
        assert done["command_id"] in (await agent.plan(*items("ab")))["to_repeat"]
        assert (await agent.run_plan(*items("ab"), repeat_of=done["command_id"]))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a", "remove a", "add a", "add b", "add a", "add b"]


async def test_a_key_that_is_taken_after_the_proposal_fails_that_call(shelf):
    async with planning(shelf.desk) as agent:
        status = await agent.plan(*items("ab"))
        await shelf.desk.approve(single := await agent.settled(await agent.send("propose_item", {"name": "b"})))
        await agent.settled(single)
        await shelf.desk.approve(status)
        assert (await agent.settled(status))["error_code"] == "call_already_made"
    assert shelf.effects() == ["add b", "add a", "remove a"]


async def test_a_check_fails_the_first_call_before_approval_and_a_later_one_at_its_turn(shelf):
    shelf.fault("ban-x")
    async with planning(shelf.desk) as agent:
        early = await agent.plan(*items("xa"))
        assert (early["state"], early["approval"]["state"]) == ("FAILED", "NOT_REQUESTED")
        assert "That name is not allowed." in early["problems"][0]
        late = await agent.plan(*items("ax"))
        assert "Warnings" in (await shelf.operator("approve", late["command_id"], "--show"))["cautions"]
        await shelf.desk.approve(late)
        assert (await agent.settled(late))["calls"] == {"UNDONE": "1", "FAILED": "2"}
