"""An author's saga that goes wrong: its status and its reviews agree with the system."""

import http.client
import io
from dataclasses import replace
from types import SimpleNamespace

import httpx
import pytest
from pydantic import BaseModel

import remit
from execution.intents.calls import BoundIntent
from execution.views.ending import ending_of
from server.operations.repair.review_answers import answers_of
from tests.support.intents.orders import RECORD, decline, find, open_case, order, write
from tests.support.intents.undoing_harness import UndoingHarness as Harness

DECLINED = remit.Step("pay", decline)
ACTIVATION = order(RECORD, remit.Step("entitle", write, max_run_s=600), remit.Step("notice", write))


async def test_leaving_an_unknown_pivot_sends_nothing_more_and_names_what_stands():
    writes = []
    async with Harness(ACTIVATION, client=writes) as harness:
        harness.lose_response("entitle")
        command = (await harness.run()).command_id
        answer = answers_of(await open_case(harness, command))[-1]
        assert (answer.label, answer.gist) == ("Give it up without rolling back", "")
        assert "send nothing more" in answer.would
        assert "not rolled back: RECORD" in answer.would
        harness.clock.skip(3_600)
        assert (await harness.rule(command, "abandon")).state == "FAILED"
        view = await harness.status(command)
        assert (view.done, view.answers.executed, view.phase) == (True, "unknown", "POST_PIVOT")
        assert "RECORD" in view.say_to_user
        assert await harness.audit() == []
        # A revision of the same order needs its lock.
        assert (await harness.settle(await harness.propose(revision=2))).state == "AWAITING_APPROVAL"
    assert writes == ["record", "entitle"]


async def test_an_unknown_pivot_is_ruled_out_and_rolled_back_only_after_quiescence():
    writes = []
    async with Harness(ACTIVATION, client=writes) as harness:
        harness.lose_request("entitle")
        command = (await harness.run()).command_id
        labels = {answer.verdict: answer.label for answer in answers_of(await open_case(harness, command))}
        assert labels["compensate"] == "It did not happen: roll back"
        await harness.rule(command, "compensate")
        assert ((await open_case(harness, command)).review.reason, writes) == ("refused: not_quiescent", ["record"])
        harness.clock.skip(3_600)
        assert (await harness.rule(command, "compensate")).state == "COMPENSATED"
        assert (await harness.status(command)).answers.executed == "no"
    assert writes == ["record", "undo_record"]


async def test_abandoning_a_pivot_that_its_lookup_misses_promises_the_rollback_that_follows():
    writes = []
    async with Harness(order(RECORD, remit.Step("pay", write, lookup=find)), client=writes) as harness:
        harness.lose_request("pay")
        command = (await harness.run()).command_id
        answers = answers_of(await open_case(harness, command))
        assert [answer.verdict for answer in answers] == ["present", "absent", "abandon"]
        assert answers[-1].gist == ""
        assert "roll back these steps, newest first: RECORD" in answers[-1].would
        assert (await harness.rule(command, "abandon")).state == "COMPENSATED"
    assert writes == ["record", "undo_record"]


async def test_a_rollback_around_a_step_that_was_left_unknown_is_not_compensated():
    writes = []
    hold = replace(RECORD, name="hold", lookup=None)
    async with Harness(order(RECORD, hold, DECLINED), client=writes) as harness:
        harness.lose_response("hold")
        command = (await harness.run()).command_id
        assert (await harness.rule(command, "abandon")).state == "FAILED"
        assert "HOLD may have taken effect" in (await harness.status(command)).say_to_user
    assert writes == ["record", "hold", "undo_record"]


def hold_without_id(returns):
    """The client maps the IDs of its holds to their keys."""

    async def hold(ctx):
        ctx.client["h1"] = ctx.key
        return returns

    async def is_held(ctx):
        return ctx.key in ctx.client.values()

    async def release(ctx):
        ctx.client.pop(ctx.results["hold"].id, None)

    async def is_released(ctx):
        return ctx.results["hold"].id not in ctx.client

    return remit.Step("hold", hold, lookup=is_held, compensation=remit.Compensation(release, lookup=is_released))


@pytest.mark.parametrize(("returns", "is_lost"), [("h1", True), ({"booking_id": "h1"}, False)])
async def test_a_compensation_that_has_no_id_is_reviewed_while_its_object_is_found(returns, is_lost):
    holds = {}
    async with Harness(order(hold_without_id(returns), DECLINED), client=holds) as harness:
        if is_lost:
            harness.lose_response("hold")
        outcome = await harness.run()
        assert (outcome.reviews, outcome.error) == (("COMPENSATION_FAILED",), "compensation_unconfirmed")
        assert (await open_case(harness, outcome.command_id)).facts["key"] == holds["h1"]
        assert (await harness.rule(outcome.command_id, "present")).state == "NEEDS_REVIEW"
        holds.clear()
        assert (await harness.rule(outcome.command_id, "present")).state == "COMPENSATED"
        assert await harness.audit() == []


async def test_the_audit_finds_an_object_that_an_earlier_release_took_for_compensated(monkeypatch):
    async def believe(*arguments):
        return None

    holds = {}
    async with Harness(order(hold_without_id(None), DECLINED), client=holds) as harness:
        with monkeypatch.context() as earlier:
            earlier.setattr(BoundIntent, "find_object_without_id", believe)
            assert ((await harness.run()).state, list(holds)) == ("COMPENSATED", ["h1"])
        assert await harness.audit() == ["exists_after_undoing"]


async def test_an_undo_that_has_no_id_does_not_succeed():
    holds = {}
    async with Harness(order(hold_without_id(None)), client=holds) as harness:
        undo = await harness.propose_undo((await harness.run()).command_id)
        await harness.settle(undo)
        outcome = await harness.approve(undo)
    assert (outcome.state, outcome.error, list(holds)) == ("FAILED", "compensation_unconfirmed", ["h1"])


def standard_library_response(status):
    socket = SimpleNamespace(makefile=lambda mode: io.BytesIO(b"HTTP/1.1 %d Status\r\n\r\n" % status))
    response = http.client.HTTPResponse(socket)
    response.begin()
    return response


@pytest.mark.parametrize(
    ("value", "state"),
    [
        (httpx.Response(402), "NEEDS_REVIEW"),
        (httpx.Response(404), "NEEDS_REVIEW"),
        (standard_library_response(400), "NEEDS_REVIEW"),
        (remit.Rejected("declined"), "NEEDS_REVIEW"),
        (remit.Rejected, "NEEDS_REVIEW"),
        (ValueError("declined"), "NEEDS_REVIEW"),
        (httpx.Response(302), "NEEDS_REVIEW"),
        (httpx.Response(307), "NEEDS_REVIEW"),
        (standard_library_response(301), "NEEDS_REVIEW"),
        (httpx.Response(200, history=[httpx.Response(302)]), "NEEDS_REVIEW"),
        (httpx.Response(201, history=[httpx.Response(307)]), "SUCCESS"),
        (httpx.Response(201, history=[httpx.Response(401)]), "SUCCESS"),
        (httpx.Response(299), "SUCCESS"),
        ({"status_code": 402, "headers": {}}, "SUCCESS"),
        (SimpleNamespace(id="probe-1", status_code=500, status=500), "SUCCESS"),
    ],
)
async def test_a_returned_error_is_an_unknown_outcome(value, state):
    async with Harness(order(remit.Step("pay", lambda ctx: value)), client=[]) as harness:
        outcome = await harness.run()
    assert (outcome.state, outcome.reviews) == (state, () if state == "SUCCESS" else ("OUTCOME_UNKNOWN",))


@pytest.mark.parametrize(
    ("status", "state"), [(404, "COMPENSATED"), (410, "COMPENSATED"), (409, "NEEDS_REVIEW"), (307, "NEEDS_REVIEW")]
)
async def test_a_compensation_may_find_its_object_gone(status, state):
    record = replace(RECORD, compensation=remit.Compensation(lambda ctx: httpx.Response(status)))
    async with Harness(order(record, DECLINED), client=[]) as harness:
        assert (await harness.run()).state == state


async def test_half_of_a_transfer_says_what_is_done_and_what_is_not():
    transfer = order(remit.Step("withdraw", write, lookup=find), remit.Step("deposit", decline, lookup=find))
    async with Harness(transfer, client=[]) as harness:
        outcome = await harness.run()
        waiting = await harness.status(outcome.command_id)
        await harness.rule(outcome.command_id, "abandon")
        ended = await harness.status(outcome.command_id)
    assert (waiting.verified, ended.verified, ended.done) == (False, False, True)
    for view in (waiting, ended):
        assert view.say_to_user.startswith("Order o1 is only partly done. Done: WITHDRAW. Not done: DEPOSIT.")


async def test_a_command_that_went_on_without_a_nested_saga_is_not_verified():
    shipping = remit.Saga("shipping", [RECORD, replace(RECORD, name="ship", action=decline)], on_failure="continue")
    async with Harness(order(shipping, remit.Step("confirm", write, lookup=find)), client=[]) as harness:
        outcome = await harness.run()
        view = await harness.status(outcome.command_id)
    assert (view.state, view.verified, view.extent) == ("SUCCESS", False, "partial")
    assert view.say_to_user.startswith('Order o1 is only partly done, because its "shipping" part failed at SHIP.')
    assert outcome.verified  # this is about the pivot alone
    assert outcome.step_outcomes == {"record": "rolled_back", "ship": "failed", "confirm": "standing"}


async def test_a_saga_that_is_on_course_is_not_called_partly_done():
    async def follow(ctx):
        return remit.Pending() if await find(ctx) else None

    steps = [remit.Step(name, write, lookup=follow if name == "two" else find) for name in ("one", "two", "three")]
    async with Harness(order(*steps), client=[]) as harness:
        view = await harness.status((await harness.run()).command_id)
    assert view.say_to_user.startswith(
        "Order o1 is not finished yet. Done: ONE. Not confirmed: TWO. Still to run: THREE."
    )


async def test_an_undo_that_leaves_a_step_is_reported_as_partial_by_the_original():
    kept = replace(RECORD, name="seat_b", compensation=remit.Compensation(decline, lookup=find))
    seats = order(replace(RECORD, name="seat_a"), kept, replace(RECORD, name="seat_c"))
    async with Harness(seats, client=[]) as harness:
        command = (await harness.run()).command_id
        undo = await harness.propose_undo(command)
        assert (await harness.status(command)).live
        await harness.settle(undo)
        await harness.approve(undo)
        waiting = await harness.status(command)
        await harness.rule(undo, "abandon")
        ended = await harness.status(command)
    assert waiting.say_to_user == "Order o1 was carried out, and is being undone. Not undone: SEAT_B, SEAT_A."
    assert ended.say_to_user == "Order o1 was carried out, and was only partly undone later. Not undone: SEAT_B."
    assert (ended.undone_by, ending_of(ended).badge) == (undo, "partly undone")


async def test_a_cancellation_says_which_job_it_waits_for():
    writes = []

    async def follow(ctx):
        return remit.Pending() if writes == ["record"] else await find(ctx)

    async with Harness(order(replace(RECORD, lookup=follow), DECLINED), client=writes) as harness:
        command = (await harness.run()).command_id
        await harness.cancel(command)
        said = (await harness.status(command)).say_to_user
        assert said.endswith("It was cancelled. Its rollback waits until the outcome of RECORD is known.")
        writes.append("job finished")
        assert (await harness.settle(command)).state == "COMPENSATED"


async def test_the_review_of_a_rollback_does_not_list_a_cancelled_step_as_present():
    hotel = replace(RECORD, name="hotel", compensation=remit.Compensation(decline, lookup=find))
    async with Harness(order(hotel, replace(RECORD, name="flight"), DECLINED), client=[]) as harness:
        case = await open_case(harness, (await harness.run()).command_id)
    assert {record.step: record.rollback or record.verdict for record in case.records} == {
        "HOTEL": "PRESENT",
        "FLIGHT": "rolled back",
        "PAY": None,
        "UNDO_FLIGHT": "rollback done",
        "UNDO_HOTEL": "rollback not done",
    }


class Settings(BaseModel):
    token: remit.Secret


@pytest.mark.parametrize("depth", [3, 40])
async def test_the_log_has_the_line_that_raised_and_only_the_harness_has_the_message(depth, caplog, capsys):
    def read_price(token):
        return {}[f"price for {token}"]

    def descend(levels, token):
        return descend(levels - 1, token) if levels else read_price(token)

    def pay(ctx):
        return descend(depth, ctx.settings.token.get())

    intent = replace(order(remit.Step("pay", pay)), settings=Settings)
    async with Harness(intent, settings=Settings(token=remit.Secret("s3cret-t0ken")), client=[]) as harness:
        await harness.run()
    for function in (pay, read_price):
        assert f"{__file__}:{function.__code__.co_firstlineno + 1}" in caplog.text
    assert "KeyError" in caplog.text
    assert "price for" not in caplog.text
    shown = harness.tracebacks["pay"]
    assert "in read_price" in shown
    assert "KeyError: 'price for " in shown
    assert "s3cret-t0ken" not in shown
    assert shown in capsys.readouterr().err


async def test_the_harness_names_the_steps_that_never_ran():
    async with Harness(order(RECORD, DECLINED, remit.Step("notice", write)), client=[]) as harness:
        outcome = await harness.run()
    assert (outcome.state, outcome.not_run) == ("COMPENSATED", ("notice",))
    assert outcome.steps == {"record": "SUCCESS", "pay": "FAILED", "notice": "FAILED", "undo_record": "SUCCESS"}


async def test_the_harness_warns_of_a_fault_that_never_fired():
    with pytest.warns(UserWarning, match='never fired.*"undo_record"') as warned:  # noqa: PT031 (it warns on exit)
        async with Harness(order(RECORD, remit.Step("pay", write)), client=[]) as harness:
            harness.lose_response("record")
            harness.crash_after("undo_record")
            assert (await harness.run()).state == "SUCCESS"
    assert [(each.filename, '"record"' in str(each.message)) for each in warned] == [(__file__, False)]
