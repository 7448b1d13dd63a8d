"""Steps with `for_each` and `run_if` on the real engine, judged by the writes that a shop receives."""

import json
from dataclasses import replace

import pytest
from pydantic import BaseModel, Field

import remit
from execution.intents.planning import definition_version
from remit.testing import Harness, IntakeRefused
from server.operations.approvals.step_text import step_summary, step_text
from tests.support.intents.undoing_harness import UndoingHarness

FIVE = ["a", "b", "c", "d", "e"]


class Order(BaseModel):
    order_id: str = "o1"
    skus: list[str] = Field(default_factory=list, alias="lines")
    tags: set[str] = set()


class Shop:
    """Applies every request that it gets, so a repeated one shows."""

    def __init__(self, *refused, score=0):
        self.writes, self.keys, self.refused, self.score = [], set(), refused, score


def label(ctx):
    step = ctx.step if ctx.item is None else ctx.step.rpartition("_")[0]
    return step if ctx.item is None else f"{step} {ctx.item}"


async def write(ctx):
    if label(ctx) in ctx.client.refused:
        raise remit.Rejected("sold_out")
    ctx.client.writes.append(label(ctx))
    ctx.client.keys.add(ctx.key)
    return await find(ctx)


async def find(ctx):
    return remit.Result(f"id of {label(ctx)}", data={"score": ctx.client.score}) if ctx.key in ctx.client.keys else None


async def release(ctx):
    name = label(ctx).removeprefix("undo_")
    loop = name.split()[0]
    assert ctx.results[loop].id == f"id of {name}"
    assert ctx.key_of(loop) in ctx.client.keys
    return await write(ctx)


def step(name, **options):
    undo = remit.Compensation(release, lookup=find, max_run_s=1)
    return remit.Step(name, **{"action": write, "lookup": find, "max_run_s": 1, "compensation": undo, **options})


def loop(name="reserve", **options):
    return step(name, **{"for_each": "skus", "max_items": 6, **options})


PAY = step("pay", compensation=None)


def order(*steps, **options):
    return remit.Intent("order", summary="Place an order", arguments=Order, key="order_id", steps=steps, **options)


def is_risky(ctx):
    return ctx.results["rate"].data["score"] > 80


def screened(condition=is_risky, **options):
    return order(step("rate", **options), step("hold", run_if=condition), PAY)


@pytest.mark.parametrize("fault", [None, "crash_before", "crash_after", "lose_request", "lose_response"])
@pytest.mark.parametrize("after", [[PAY], []], ids=["before the pivot", "holding the pivot"])
async def test_a_refused_fourth_line_returns_the_first_three_in_reverse(fault, after):
    shop = Shop("reserve d")
    async with Harness(order(loop(), *after), client=shop) as harness:
        for name in ("reserve_2", "reserve_4", "undo_reserve_3", "undo_reserve_1") if fault else ():
            getattr(harness, fault)(name)
        outcome = await harness.run(lines=FIVE)
        assert (outcome.state, await harness.audit()) == ("COMPENSATED", [])
    assert shop.writes == ["reserve a", "reserve b", "reserve c", "undo_reserve c", "undo_reserve b", "undo_reserve a"]


@pytest.mark.parametrize("lines", [["a"], ["a", "a"], [*FIVE, "f"]])
@pytest.mark.parametrize(
    "options", [{}, {"compensation": None}, {"compensation": None, "effect": remit.Effect.PIVOT}], ids=str
)
async def test_a_loop_alone_runs_each_item_once_and_is_verified(lines, options):
    shop = Shop()
    async with Harness(order(loop(**options)), client=shop) as harness:
        outcome = await harness.run(lines=lines)
        assert (await harness.status(outcome.command_id)).verified
    assert (outcome.state, shop.writes) == ("SUCCESS", [f"reserve {line}" for line in lines])
    assert list(outcome.steps)[-1] == (f"reserve_{len(lines)}" if options else "reserve_last")


@pytest.mark.parametrize(
    ("intent", "lines", "problem"),
    [
        (order(loop(), PAY), FIVE * 2, "has 10 items, and at most 6"),
        (order(loop()), [], "at least one item"),
        (order(loop(compensation=None), PAY), [], "at least one item"),
        (order(loop(for_each="tags"), PAY), [], "is not a list"),
    ],
)
async def test_a_list_that_the_loop_cannot_take_is_refused_at_once(intent, lines, problem):
    async with Harness(intent, client=Shop()) as harness:
        with pytest.raises(IntakeRefused) as refused:
            await harness.propose(lines=lines)
    assert problem in refused.value.detail


async def test_an_empty_list_runs_the_other_steps():
    shop = Shop()
    async with Harness(order(loop(), PAY), client=shop) as harness:
        assert ((await harness.run()).state, shop.writes) == ("SUCCESS", ["pay"])


async def test_later_steps_get_the_result_for_their_item_or_all_results():
    seen = []

    async def ship(ctx):
        seen.append(ctx.results["reserve"].id)
        return await write(ctx)

    async def pay(ctx):
        seen.append([result.id for result in ctx.results_of("ship")])
        return await write(ctx)

    shipping = remit.Saga("shipping", [loop("ship", action=ship, run_if=lambda ctx: ctx.item != "b")])
    async with Harness(order(loop(), shipping, replace(PAY, action=pay)), client=Shop()) as harness:
        outcome = await harness.run(lines=FIVE[:3])
    assert (outcome.state, outcome.steps["ship_2"]) == ("SUCCESS", "SKIPPED")
    assert seen == ["id of reserve a", "id of reserve c", ["id of ship a", "id of ship c"]]


@pytest.mark.parametrize("lines", [["a"], FIVE])
async def test_a_check_until_a_loop_is_tested_before_its_first_item_only(lines):
    tested_after = []

    def is_untouched(ctx):
        tested_after.append(len(ctx.client.writes))
        return not ctx.client.writes

    async with Harness(
        order(loop(), checks=[remit.Check("touched", is_untouched, until="reserve")]), client=Shop()
    ) as h:
        assert ((await h.run(lines=lines)).state, tested_after) == ("SUCCESS", [0, 0])


@pytest.mark.parametrize(("score", "writes"), [(90, ["rate", "hold", "pay"]), (10, ["rate", "pay"])])
async def test_a_step_runs_or_is_reported_as_skipped(score, writes):
    shop = Shop(score=score)
    async with Harness(screened(), client=shop) as harness:
        outcome = await harness.run()
        status = await harness.status(outcome.command_id)
        assert (status.state, status.verified, status.error_code, await harness.audit()) == ("SUCCESS", True, None, [])
    is_skipped = "hold" not in writes
    assert shop.writes == writes
    assert {each.name: each.state for each in status.steps}["HOLD"] == ("SKIPPED" if is_skipped else "SUCCESS")
    assert ("hold was skipped" in status.say_to_user) == is_skipped
    assert ("HOLD" in status.answers.succeeded) != is_skipped
    assert "already there" not in status.say_to_user


async def test_a_skipped_step_is_not_compensated_and_not_said_to_remain():
    shop = Shop("pay")
    async with Harness(screened(), client=shop) as harness:
        status = await harness.status((await harness.run()).command_id)
    assert (status.state, shop.writes, status.follow_ups) == ("COMPENSATED", ["rate", "undo_rate"], ())


@pytest.mark.parametrize("fault", ["crash_before", "crash_after", "lose_request", "unavailable"])
async def test_a_condition_is_decided_once(fault):
    answers, outages = [False, True], [remit.Unavailable()] if fault == "unavailable" else []

    async def condition(ctx):
        return answers.pop()

    async def find_after_outage(ctx):
        if outages:
            raise outages.pop()
        return await find(ctx)

    shop = Shop()
    async with Harness(order(step("hold", run_if=condition, lookup=find_after_outage), PAY), client=shop) as harness:
        if fault != "unavailable":
            getattr(harness, fault)("hold")
        assert ((await harness.run()).state, shop.writes, answers) == ("SUCCESS", ["hold", "pay"], [False])


@pytest.mark.parametrize(
    ("condition", "code"),
    [(lambda ctx: ctx.results["typo"], "condition_raised"), (lambda ctx: None, "condition_result_invalid")],
)
@pytest.mark.parametrize(("verdict", "rest"), [("continue", "pay"), ("abandon", "undo_rate")])
async def test_a_broken_condition_opens_a_review(condition, code, verdict, rest):
    shop = Shop()
    async with Harness(screened(condition), client=shop) as harness:
        outcome = await harness.run()
        assert (outcome.state, outcome.error, shop.writes) == ("NEEDS_REVIEW", code, ["rate"])
        harness.restart(screened())
        await harness.rule(outcome.command_id, verdict)
    assert shop.writes == ["rate", rest]


async def test_a_condition_whose_system_is_unavailable_is_tried_again():
    outages = [remit.Unavailable()]

    def condition(ctx):
        if outages:
            raise outages.pop()
        return True

    shop = Shop()
    async with Harness(screened(condition), client=shop) as harness:
        assert ((await harness.run()).state, shop.writes) == ("SUCCESS", ["rate", "hold", "pay"])


@pytest.mark.parametrize(
    ("first", "condition"),
    [
        (step("rate"), lambda ctx: "rate" in ctx.results),
        (step("rate"), lambda ctx: ctx.results.get("rate") is not None),
        (loop("rate"), lambda ctx: bool(ctx.results_of("rate"))),
    ],
)
async def test_a_result_that_an_operator_only_vouched_for_decides_nothing(first, condition):
    shop = Shop()
    intent = order(replace(first, lookup=None), step("hold", run_if=condition), PAY)
    async with Harness(intent, client=shop) as harness:
        harness.lose_response(intent.all_steps[0].name)
        outcome = await harness.rule((await harness.run(lines=["a"])).command_id, "present")
    assert (outcome.state, outcome.error, len(shop.writes)) == ("NEEDS_REVIEW", "condition_raised", 1)


async def test_the_approver_sees_each_item_and_which_steps_may_be_skipped():
    async with Harness(order(step("hold", run_if=is_risky), loop()), client=Shop()) as harness:
        command_id = await harness.propose(lines=["tea", "jam"])
        await harness.settle(command_id)
        subject = json.loads((await harness.saga(command_id)).approvals[0].subject)
    hold, *items = subject["steps"]
    assert "may be skipped" in step_text(hold, has_undo=False)
    assert "skipped" not in step_text(items[0], has_undo=False)
    shown = [step_summary(each, subject["arguments"]) for each in items]
    assert shown == ['reserve for lines[0] = "tea"', 'reserve for lines[1] = "jam"']
    assert "tea" not in json.dumps(subject["steps"]), "steps are not erasable"


@pytest.mark.parametrize(
    ("build", "problem"),
    [
        (lambda: order(step("pay", run_if=is_risky)), "is the pivot and always runs"),
        (lambda: order(loop(run_if=is_risky)), "is the pivot and always runs"),
        (lambda: order(loop(when=bool, compensation=None)), "is the pivot and always runs"),
        (lambda: order(loop(for_each="nothing")), "not an argument"),
        (lambda: order(loop(), step("reserve_2")), "already used"),
        (lambda: loop(max_items=None), "Set max_items"),
        (lambda: loop(max_items=201), "Set max_items"),
        (lambda: step("pay", max_items=3), "needs for_each"),
        (lambda: step("pay", run_if=True), "must be a function"),
    ],
)
def test_an_unsafe_loop_or_branch_cannot_be_defined(build, problem):
    with pytest.raises(remit.DefinitionError, match=problem):
        build()


def test_only_the_new_options_change_a_version():
    nested = remit.Saga("extras", [step("wrap", when=bool), step("card")], on_failure="continue")
    as_in_0_11 = order(step("hold"), nested, PAY, checks=[remit.Check("unpaid", bool)])
    assert definition_version(as_in_0_11) == 1721739326  # as release 0.11.0 computes it
    assert definition_version(screened()) != definition_version(screened(None))
    assert definition_version(order(loop())) != definition_version(order(loop(for_each="tags")))


@pytest.mark.parametrize("after", [[], [step("purge", compensation=None, harmless=True)]], ids=["last", "not last"])
async def test_an_undo_reverses_each_item_but_no_skipped_step(after):
    shop = Shop()
    intent = order(step("rate"), step("hold", run_if=is_risky), loop(), *after)
    async with UndoingHarness(intent, client=shop) as harness:
        undo = await harness.propose_undo((await harness.run(lines=["a", "b"])).command_id)
        shop.writes.clear()
        assert (await harness.approve(undo)).state == "SUCCESS"
    assert shop.writes == ["undo_reserve b", "undo_reserve a", "undo_rate"]


async def test_an_undo_is_not_stopped_by_a_skipped_last_step():
    shop = Shop()
    intent = order(step("rate"), step("hold", run_if=is_risky), step("purge", compensation=None, harmless=True))
    async with UndoingHarness(intent, client=shop) as harness:
        undo = await harness.propose_undo((await harness.run()).command_id)
        assert (await harness.approve(undo)).state == "SUCCESS"
    assert shop.writes == ["rate", "purge", "undo_rate"]
