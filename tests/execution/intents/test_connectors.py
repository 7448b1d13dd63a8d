"""What the engine does for any connector."""

import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest

from tests.server.setup.wrapping.profiled import until
from tests.support.connectors import call, connected, message
from tests.support.intents.counters import counters as counters
from tests.support.intents.counters import desk as desk
from tests.support.intents.counters import values
from tests.support.wrapping.restores import back_up, operator, reaches, restored, rule


async def test_a_write_is_shown_made_once_and_undone(desk, counters):
    async with connected(desk) as agent:
        assert {"query_count_set", "propose_count_set", "propose_plan", "propose_undo"} <= agent.tools.keys()
        waiting = await agent.propose("count_set", {"title": "Raise a", **values(a=5)})
        page = await agent.page(waiting)
        assert all(text in page for text in ("-value: 0", "+value: 5", "the counters in hall", "Raise a"))
        retried = await agent.propose("count_set", {"title": "Other words", **values(a=5)})
        assert retried["command_id"] == waiting["command_id"]
        assert counters.writes() == 0

        done = await agent.approve(waiting)
        assert (done["state"], done["verified"]) == ("SUCCESS", True)
        assert (await agent.read("count_set", name="a"))["untrusted"] == {"value": 5}

        undo = await agent.propose_undo(done)
        assert "+value: 0" in await agent.page(undo)
        assert (await agent.approve(undo))["state"] == "SUCCESS"
    assert (counters.values(), counters.writes()) == ({"a": 0}, 2)


async def test_a_write_that_was_stored_differently_is_not_verified(desk):
    async with connected(desk) as agent:
        done = await agent.run("count_set", values(rounded=5))
    assert (done["state"], done["verified"]) == ("SUCCESS", False)


async def test_refusals_carry_the_systems_message(desk, counters):
    async with connected(desk) as agent:
        single = await agent.propose("count_set", values(a=-1))
        assert (single["state"], single["error_code"], message(single)) == ("FAILED", "negative", "a cannot be -1.")
        assert single["next_action"] == "fix_input"
        plan = await agent.plan(call("count_set", **values(a=1)), call("count_set", **values(b=-2)))
        assert (plan["state"], message(plan)) == ("FAILED", "b cannot be -2.")
        faulty = await agent.propose("count_set", values(faulty=1))
        assert (faulty["error_code"], "share" in message(faulty)) == ("preview_invalid", True)
        read = await agent.read("count_set", name="secret")
        assert read["untrusted"] == {"is_error": True, "code": "hidden", "message": "The counter secret is hidden."}
        assert "not checked" in (await agent.propose("count_set", values(a=-3), preview=True))["say_to_user"]
        unknown = await agent.propose("count_set", {"colour": "red", **values(a=1)})
        assert "colour" in str(unknown["fix"])
    assert counters.writes() == 0


async def test_a_change_by_someone_else_stops_a_write_and_an_undo(desk, counters):
    async with connected(desk) as agent:
        waiting = await agent.propose("count_set", values(a=5))
        counters.set("a", 1)
        assert (await agent.approve(waiting))["error_code"] == "current_value_changed"
        again = await agent.propose("count_set", values(a=5))
        assert again["state"] == "AWAITING_APPROVAL"
        assert "-value: 1" in await agent.page(again)
        key = str(next(desk.home.glob("operators/*.pem")))
        rejection = ("--because", "other", "--reason", "No.", "--operator-key", key)
        assert (await desk.asks("reject", again["command_id"], *rejection)).code == 0
        assert (await agent.settled(again))["done"]
        assert (await agent.propose("count_set", values(a=5)))["command_id"] == again["command_id"]
        done = await agent.run("count_set", values(b=2))
        counters.set("b", 3)
        assert (await agent.propose_undo(done))["error_code"] == "changed_since"
    assert counters.values() == {"a": 1, "b": 3}


@pytest.mark.parametrize("fault", ["lose-a", "drop-a"])
async def test_a_lost_write_and_a_lost_undo_need_no_person(desk, counters, fault):
    async with connected(desk) as agent:
        counters.fault(fault)
        done = await agent.run("count_set", values(a=5))
        assert (done["state"], counters.values()) == ("SUCCESS", {"a": 5})
        counters.fault(fault)
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert (counters.values(), counters.writes()) == ({"a": 0}, 2)


async def test_a_plan_continues_after_a_write_was_sent_again(desk, counters):
    async with connected(desk) as agent:
        counters.fault("drop-a")
        assert (await agent.run("count_set", values(a=1, b=2)))["state"] == "SUCCESS"
    assert counters.values() == {"a": 1, "b": 2}


@pytest.mark.parametrize(
    ("fault", "verdict", "state", "writes"),
    [("lose-a", "present", "SUCCESS", 1), ("drop-a", "absent", "SUCCESS", 1), ("drop-a", "abandon", "FAILED", 0)],
)
async def test_an_unclear_outcome_is_left_to_an_operator(desk, counters, fault, verdict, state, writes):
    async with connected(desk) as agent:
        counters.fault(fault)
        counters.fault("unclear")
        unclear = await agent.run("count_set", values(a=5))
        assert (unclear["state"], counters.writes()) == ("NEEDS_REVIEW", int(fault == "lose-a"))
        [review] = (await desk.asks("review", "ls")).document["reviews"]
        assert review["kind"] == "OUTCOME_UNKNOWN"
        assert await rule(desk, unclear, verdict) is None
        ended = await agent.ended(unclear)
    assert (ended["state"], counters.writes()) == (state, writes)
    assert bool(ended.get("verified")) == (verdict == "absent")
    assert ended["answers"]["executed"] == ("unknown" if verdict == "abandon" else "yes")


async def test_a_plan_does_not_claim_a_rollback_of_a_call_that_was_left_unclear(desk, counters):
    async with connected(desk) as agent:
        counters.fault("lose-b")
        counters.fault("unclear")
        plan = await agent.run("count_set", values(a=1, b=2))
        [review] = (await desk.asks("review", "ls")).document["reviews"]
        assert await rule(desk, review, "abandon") is None
        ended = await agent.ended(plan)
    assert (ended["state"], ended["calls"]["UNCERTAIN"], counters.values()["b"]) == ("PARTLY_DONE", "2", 2)


async def test_a_call_whose_preview_a_restore_lost_continues_after_a_ruling(desk, counters):
    counters.fault("down")
    async with connected(desk) as agent:
        status = await agent.send("propose_count_set", {"arguments": values(a=5), "wait_seconds": 0})
    back_up(desk)
    async with restored(desk) as agent:
        await until(lambda: desk.remit("review", "ls").document["reviews"])
        (counters.folder / "down").unlink()
        assert await rule(desk, status, "absent") is None
        await operator(desk, "freeze", "off")
        await desk.approve(await reaches(agent, status, "AWAITING_APPROVAL"))
        await reaches(agent, status, "SUCCESS")
    assert (counters.values(), counters.writes()) == ({"a": 5}, 1)


async def test_a_plan_follows_its_own_changes_and_is_undone_as_a_whole(desk, counters):
    counters.set("a", 4)
    calls = [call("count_set", **values(a=0, b=1)), call("count_set", **values(a=4)), call("count_set", **values(b=7))]
    async with connected(desk) as agent:
        done = await agent.run_plan(*calls)
        assert (done["state"], counters.values()) == ("SUCCESS", {"a": 4, "b": 7})
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert (counters.values(), counters.writes()) == ({"a": 4, "b": 0}, 8)


async def test_a_failed_plan_rolls_back(desk, counters):
    async with connected(desk) as agent:
        counters.fault("refuse-c")
        ended = await agent.run_plan(*(call("count_set", **values(**each)) for each in ({"a": 1}, {"a": 2}, {"c": 3})))
        assert (ended["state"], message(ended)) == ("FAILED", "The system refuses c.")
    assert counters.values() == {"a": 0}


async def test_a_call_that_was_not_shown_is_approved_at_its_turn(desk, counters):
    async with connected(desk) as agent:
        paused = await agent.run("count_set", values(a=1, unknown=2))
        assert (paused["state"], counters.values()) == ("AWAITING_APPROVAL", {"a": 1})


async def test_returning_to_an_earlier_value_is_a_new_proposal(desk, counters):
    async with connected(desk) as agent:
        first = await agent.run("count_set", values(a=5))
        assert (await agent.propose("count_set", values(a=5)))["command_id"] == first["command_id"]
        await agent.run("count_set", values(a=2))
        await agent.run("count_set", values(a=5))
        assert (await agent.run("count_set", values(a=5, b=1)))["state"] == "SUCCESS"
        for stop in (0, 1):
            restart = [call("count_set", **values(a=stop)), call("count_set", **values(a=5))]
            assert (await agent.run_plan(*restart))["state"] == "SUCCESS"
    assert counters.values() == {"a": 5, "b": 1}


async def test_a_freeze_window_holds_an_approved_write(desk, counters):
    now = datetime.now(UTC)
    start, end = (f"{now + timedelta(hours=hours):%Y-%m-%dT%H:%M}" for hours in (-1, 1))
    with desk.settings.open("a") as file:
        file.write(f'[[window]]\nfrom = "{start}"\nuntil = "{end}"\nzone = "UTC"\n')
    async with connected(desk) as agent:
        await desk.approve(status := await agent.propose("count_set", values(a=5)))
        await reaches(agent, status, "SCHEDULED")
        assert counters.writes() == 0
        await operator(desk, "reauthorize", status["command_id"], "--in-window")
        await reaches(agent, status, "SUCCESS")
    assert counters.values() == {"a": 5}


async def test_an_operators_repeat_keeps_the_title(desk, counters):
    async with connected(desk) as agent:
        counters.fault("refuse-a")
        failed = await agent.run("count_set", {"title": "Raise a", **values(a=5)})
        repeated = await desk.asks("repeat", failed["command_id"], "--reason", "It works again.")
        waiting = await agent.settled(repeated.document)
        assert "Raise a" in waiting["say_to_user"]
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert (counters.values(), counters.writes()) == ({"a": 5}, 1)


async def test_no_undo_is_offered_for_what_was_final_idle_or_erased(desk, counters):
    async with connected(desk) as agent:
        final = await agent.run("count_set", values(bell=1))
        assert (await agent.propose_undo(final))["code"] == "not_undoable"
        idle = await agent.run("count_set", values(a=0))
        assert (await agent.propose_undo(idle))["code"] == "nothing_to_undo"
        erased = await agent.run("count_set", values(confidential=1))
        assert (await desk.asks("artifact", "erase", erased["command_id"], "--reason", "asked", "--yes")).code == 0
        assert (await agent.propose_undo(erased))["code"] == "not_undoable"
    [journal] = desk.home.rglob("*.db")
    with closing(sqlite3.connect(journal)) as db:
        dump = "\n".join(db.iterdump()).lower()
    assert "confidential" not in dump
    assert b"confidential".hex() not in dump
