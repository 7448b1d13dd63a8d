"""While a saga waits for a person, its pivot lands after all, or someone reverses an earlier step."""

from dataclasses import replace

import pytest

import remit
from execution.outcome_events.events import outcome_of
from server.operations.repair.review_answers import answers_of
from tests.support.intents.orders import RECORD, decline, find, open_case, order, write
from tests.support.intents.undoing_harness import UndoingHarness as Harness

STUCK_RECORD = replace(RECORD, compensation=remit.Compensation(decline, lookup=find))
REFUSED = remit.Step("pay", decline, lookup=find)
NOTICE = remit.Step("notice", write, lookup=find)
UNCHECKED = remit.Step("pay", write)


async def test_a_late_pivot_completes_a_command_that_lacks_nothing_else():
    writes = []
    async with Harness(order(STUCK_RECORD, REFUSED), client=writes) as harness:
        command = (await harness.run()).command_id
        writes.append("pay")
        await harness.rule(command, "abandon")
        view = await harness.status(command)
    assert (view.state, view.verified, view.error_code, outcome_of(view)) == ("SUCCESS", True, None, "succeeded")


async def test_a_pivot_that_lands_between_two_compensations_stops_the_second():
    async def cancel_while_the_payment_lands(ctx):
        ctx.client.extend([ctx.step, "pay"])

    writes = []
    seat = replace(RECORD, name="seat", compensation=remit.Compensation(cancel_while_the_payment_lands, lookup=find))
    async with Harness(order(RECORD, seat, REFUSED, NOTICE), client=writes) as harness:
        outcome = await harness.run()
        said = (await harness.status(outcome.command_id)).say_to_user
    assert writes == ["record", "seat", "undo_seat", "pay"]
    assert "Done: RECORD, PAY. Rolled back: SEAT. Not done: NOTICE." in said


async def test_a_lost_compensation_is_not_sent_again_once_the_pivot_has_landed():
    writes = []
    seat = replace(RECORD, name="seat", compensation=remit.Compensation(write))
    async with Harness(order(STUCK_RECORD, seat, REFUSED, NOTICE), client=writes) as harness:
        harness.lose_response("undo_seat")
        command = (await harness.run()).command_id
        writes.append("pay")
        outcome = await harness.rule(command, "absent")
        assert (outcome.state, outcome.error, outcome.reviews) == ("SUCCESS", "pivot_landed_late", ())
    assert writes.count("undo_seat") == 1


async def test_an_undo_does_not_repeat_a_rollback_that_was_left_unknown():
    writes = []
    seat = replace(RECORD, name="seat", compensation=remit.Compensation(write))
    pay = replace(RECORD, name="pay", action=decline)
    async with Harness(order(seat, pay), client=writes) as harness:
        harness.lose_response("undo_seat")
        command = (await harness.run()).command_id
        writes.append("pay")
        await harness.rule(command, "abandon")
        undo = await harness.propose_undo(command)
        await harness.settle(undo)
        await harness.approve(undo)
        said = (await harness.status(command)).say_to_user
    assert writes == ["seat", "undo_seat", "pay", "undo_pay"]
    assert "only partly undone later. Not confirmed as undone: SEAT." in said


async def test_no_ruling_ends_the_rollback_while_the_pivot_is_still_being_worked_on():
    async def follow(ctx):
        return remit.Pending() if "working" in ctx.client else await find(ctx)

    writes = []
    async with Harness(order(STUCK_RECORD, replace(REFUSED, lookup=follow)), client=writes) as harness:
        command = (await harness.run()).command_id
        writes.append("working")
        assert (await harness.rule(command, "abandon")).state == "NEEDS_REVIEW"
        writes.remove("working")
        assert (await harness.rule(command, "abandon")).state == "FAILED"


async def test_a_failed_command_does_not_adopt_what_its_revision_has_made():
    writes = []
    async with Harness(order(remit.Step("pay", write, lookup=find)), client=writes) as harness:
        harness.lose_request("pay")
        first = (await harness.run()).command_id
        await harness.rule(first, "abandon", within_s=30)
        revision = await harness.propose(revision=2)
        await harness.settle(revision, within_s=0)
        assert (await harness.approve(revision)).state == "SUCCESS"
        outcome = await harness.settle(first)
    assert (outcome.state, outcome.reviews) == ("FAILED", ("DUPLICATE",))


@pytest.mark.parametrize("is_deleted", [True, False])
async def test_it_happened_does_not_verify_a_command_whose_earlier_step_is_gone(is_deleted):
    async def create(ctx):
        await write(ctx)
        return "record-1"

    writes = []
    async with Harness(order(replace(RECORD, action=create), UNCHECKED, NOTICE), client=writes) as harness:
        harness.lose_response("pay")
        command = (await harness.run()).command_id
        if is_deleted:
            writes.remove("record")
        else:
            writes.append("undo_record")
        before = len(writes)
        outcome = await harness.rule(command, "present")
        view = await harness.status(command)
    assert outcome.step_outcomes == {"record": "gone", "pay": "standing", "notice": "standing"}
    assert (view.state, view.verified, outcome_of(view)) == ("SUCCESS", False, "partly_done")
    assert view.say_to_user.startswith("Order o1 is only partly done, because the effect of RECORD is gone.")
    assert writes[before:] == ["notice"]


@pytest.mark.parametrize(("is_restored", "extent"), [(True, "whole"), (False, "partial")])
async def test_a_resend_is_refused_once_when_an_earlier_step_turns_out_to_be_gone(is_restored, extent):
    writes = []
    async with Harness(order(RECORD, UNCHECKED), client=writes) as harness:
        harness.lose_request("pay")
        command = (await harness.run()).command_id
        writes.remove("record")
        await harness.rule(command, "absent")
        case = await open_case(harness, command)
        assert (case.review.reason, writes) == ("refused: earlier_step_gone", [])
        assert "RECORD is gone" in case.warning
        if is_restored:
            writes.append("record")
        assert (await harness.rule(command, "absent")).extent == extent
    assert writes.count("pay") == 1


async def test_a_lookup_that_lags_does_not_make_a_step_gone():
    async def lagging(ctx):
        is_hidden = "pay" in ctx.client and harness.clock.now_ms() < started_ms + 600_000
        return not is_hidden and await find(ctx)

    async with Harness(order(replace(RECORD, lookup=lagging, lag_s=600), UNCHECKED), client=[]) as harness:
        started_ms = harness.clock.now_ms()
        harness.lose_response("pay")
        assert (await harness.rule((await harness.run()).command_id, "present")).extent == "whole"


async def test_an_effect_that_is_declared_to_disappear_is_not_missed():
    writes = []
    async with Harness(order(replace(RECORD, lasting=False), UNCHECKED), client=writes) as harness:
        harness.lose_response("pay")
        command = (await harness.run()).command_id
        writes.remove("record")
        assert (await harness.rule(command, "present")).extent == "whole"


async def test_a_reservation_that_the_pivot_has_confirmed_is_not_gone():
    async def set_state(ctx):
        ctx.client["state"] = ctx.step
        return "booking-1"

    async def has_state(ctx):
        if ctx.client.get("is_unreadable") and ctx.client.get("state") == ctx.step == "confirm":
            return "an invalid result", "for which Remit asks a person"
        return "booking-1" if ctx.client.get("state") == ctx.step else None

    booking = {"is_unreadable": True}
    reserve = remit.Step("reserve", set_state, lookup=has_state, compensation=remit.Compensation(set_state))
    async with Harness(order(reserve, remit.Step("confirm", set_state, lookup=has_state)), client=booking) as harness:
        command = (await harness.run()).command_id
        del booking["is_unreadable"]
        await harness.rule(command, "present")
        assert (await harness.status(command)).verified


@pytest.mark.parametrize(
    ("pivot", "label"),
    [(replace(UNCHECKED, lookup=find), "Give it up and roll back"), (UNCHECKED, "Give it up without rolling back")],
)
async def test_an_answer_that_rolls_back_says_so_in_its_label(pivot, label):
    async with Harness(order(RECORD, pivot), client=[]) as harness:
        harness.lose_request("pay")
        case = await open_case(harness, (await harness.run()).command_id)
    assert answers_of(case)[-1].label == label
