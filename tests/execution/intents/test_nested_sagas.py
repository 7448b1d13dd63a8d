"""Nested sagas on the real engine, judged by the writes that a system without deduplication receives."""

import pytest
from pydantic import BaseModel

import remit
from remit.testing import Harness


class Trip(BaseModel):
    trip_id: str = "t1"


class System:
    def __init__(self, *refused):
        self.writes, self.refused, self.failed_sagas = [], set(refused), None


async def write(ctx):
    if ctx.step in ctx.client.refused:
        raise remit.Rejected("sold_out")
    ctx.client.writes.append(ctx.step)
    ctx.client.failed_sagas = ctx.failed_sagas


async def find(ctx):
    return ctx.step in ctx.client.writes


def step(name, max_run_s=1, **options):
    undo = remit.Compensation(write, lookup=find, max_run_s=1)
    return remit.Step(name, write, lookup=find, max_run_s=max_run_s, compensation=undo, **options)


def trip(*steps):
    pay = remit.Step("pay", write, lookup=find)
    return remit.Intent("trip", summary="Book a trip", arguments=Trip, key="trip_id", steps=[step("fly"), *steps, pay])


def stay(policy, **options):
    return trip(remit.Saga("stay", [step("room"), step("car"), step("spa", **options), step("bar")], on_failure=policy))


ROLLED_BACK = ["fly", "room", "car", "undo_car", "undo_room"]


@pytest.mark.parametrize(
    ("policy", "state", "rest"),
    [("fail", "COMPENSATED", ["undo_fly"]), ("continue", "SUCCESS", ["pay"]), ("ask", "NEEDS_REVIEW", [])],
)
async def test_failed_nested_saga_is_compensated_despite_crashes_before_its_policy_applies(policy, state, rest):
    system = System("spa")
    async with Harness(stay(policy), client=system) as harness:
        harness.lose_request("room")
        harness.crash_after("spa")
        harness.crash_after("undo_car")
        harness.crash_before("undo_room")
        outcome = await harness.run()
        assert (outcome.state, system.writes) == (state, ROLLED_BACK + rest)
        assert outcome.reviews == (("NESTED_SAGA_FAILED",) if policy == "ask" else ())
        assert await harness.audit() == []


@pytest.mark.parametrize(("verdict", "last"), [("continue", "pay"), ("abandon", "undo_fly"), (None, "undo_fly")])
async def test_a_ruling_or_cancellation_ends_the_review(verdict, last):
    system = System("spa")
    async with Harness(stay("ask"), client=system) as harness:
        command = (await harness.run()).command_id
        outcome = await (harness.rule(command, verdict) if verdict else harness.cancel(command))
    assert (outcome.reviews, system.writes) == ((), [*ROLLED_BACK, last])


async def test_parent_saga_compensates_a_finished_nested_saga():
    system = System("pay")
    async with Harness(stay("continue"), client=system) as harness:
        assert (await harness.run()).state == "COMPENSATED"
    assert system.writes[5:] == ["undo_bar", "undo_spa", "undo_car", "undo_room", "undo_fly"]


@pytest.mark.parametrize(("verdict", "rest"), [("continue", ["undo_car", "pay"]), ("abandon", ["pay"])])
async def test_failed_compensation_of_a_nested_saga_blocks_its_parent(verdict, rest):
    system = System("spa", "undo_car")
    async with Harness(stay("continue"), client=system) as harness:
        outcome = await harness.run()
        assert (outcome.reviews, system.writes[3:]) == (("COMPENSATION_FAILED",), ["undo_room"])
        system.refused.clear()
        assert (await harness.rule(outcome.command_id, verdict)).state == "SUCCESS"
    assert system.writes[4:] == rest


async def test_an_unknown_outcome_is_not_a_failure_and_abandoning_it_fails_only_the_child():
    system = System()
    async with Harness(stay("continue", max_run_s=None), client=system) as harness:
        harness.lose_request("spa")
        harness.lose_request("pay")
        outcome = await harness.run()
        assert (outcome.reviews, system.writes) == (("OUTCOME_UNKNOWN",), ["fly", "room", "car"])
        await harness.rule(outcome.command_id, "abandon")
        assert (await harness.rule(outcome.command_id, "absent")).state == "SUCCESS"
    assert system.writes == [*ROLLED_BACK, "pay"]


@pytest.mark.parametrize(
    ("inner", "refused", "writes", "failed"),
    [
        ("fail", "spa", ROLLED_BACK, {"stay", "extras"}),
        ("continue", "spa", ["fly", "room", "car", "undo_car", "bar"], {"extras"}),
        ("ask", "room", ["fly"], {"stay", "extras"}),
    ],
)
async def test_a_failure_stops_at_the_innermost_saga_that_contains_it(inner, refused, writes, failed):
    extras, system = remit.Saga("extras", [step("car"), step("spa")], on_failure=inner), System(refused)
    intent = trip(remit.Saga("stay", [step("room"), extras, step("bar")], on_failure="continue"))
    async with Harness(intent, client=system) as harness:
        assert (await harness.run()).state == "SUCCESS"
    assert (system.writes, system.failed_sagas) == ([*writes, "pay"], failed)


@pytest.mark.parametrize(
    ("steps", "options", "message"),
    [
        ([remit.Step("send", write)], {"on_failure": "continue"}, "cannot be rolled back"),
        ([remit.Step("send", write)], {"when": bool}, "always runs"),
        ([step("fly")], {}, "already used"),
        ([step("room")], {"on_failure": "ignore"}, "on_failure must be"),
        ([], {}, "needs a list"),
    ],
)
def test_an_unsafe_nested_saga_is_refused(steps, options, message):
    with pytest.raises(remit.DefinitionError, match=message):
        trip(remit.Saga("stay", steps, **options))
