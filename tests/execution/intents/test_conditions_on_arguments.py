"""Steps that `when` leaves out, in a command and in its undo."""

import asyncio

import pytest
from pydantic import BaseModel

import remit
from remit.testing import IntakeRefused
from tests.support.intents.undoing_harness import UndoingHarness


class Order(BaseModel):
    order_id: str = "o1"
    hold: bool = True
    gift: bool = False


async def write(ctx):
    ctx.client.append(ctx.step)


async def find(ctx):
    return ctx.step in ctx.client


async def is_gift(args):
    await asyncio.sleep(0)
    return args.gift


def step(name, **options):
    return remit.Step(name, write, lookup=find, compensation=remit.Compensation(write, lookup=find), **options)


def order(*steps, key="order_id", **options):
    purge = remit.Step("purge", write, harmless=True)
    return remit.Intent("order", summary="Order", arguments=Order, key=key, steps=[*steps, purge], **options)


@pytest.mark.parametrize("gift", [False, True])
@pytest.mark.parametrize("part", [step("wrap", when=is_gift), remit.Saga("extras", [step("wrap")], when=is_gift)])
async def test_an_async_condition_decides_whether_the_step_runs(part, gift):
    writes = []
    async with UndoingHarness(order(part), client=writes) as harness:
        assert (await harness.run(gift=gift)).state == "SUCCESS"
    assert writes == (["wrap", "purge"] if gift else ["purge"])


async def test_an_async_condition_that_raises_refuses_the_proposal():
    async def broken(args):
        raise KeyError("gift")

    async with UndoingHarness(order(step("wrap", when=broken)), client=[]) as harness:
        with pytest.raises(IntakeRefused) as refused:
            await harness.propose()
    assert refused.value.code == "invalid_arguments"


async def test_the_other_functions_of_a_plan_may_be_async():
    async def name(args):
        return f"n-{args.order_id}"

    async def policy(settings):
        return "continue"

    intent = order(remit.Saga("extras", [step("wrap")], on_failure=policy), key=name, title=name)
    async with UndoingHarness(intent, client=[]) as harness:
        view = await harness.status((await harness.run()).command_id)
    assert (view.object_id, view.title, view.nested_sagas[0].on_failure) == ("n-o1", "n-o1", "continue")


UNDOABLE = order(step("hold", when=lambda args: args.hold), step("wrap", when=lambda args: args.gift))


@pytest.mark.parametrize("fault", [None, "lose_response", "crash_before", "crash_after"])
async def test_an_undo_runs_without_the_last_step_that_has_a_compensation(fault):
    writes = []
    async with UndoingHarness(UNDOABLE, client=writes) as harness:
        original = (await harness.run()).command_id
        undo = await harness.propose_undo(original)
        assert ((await harness.settle(undo)).state, writes) == ("AWAITING_APPROVAL", ["hold", "purge"])
        if fault:
            getattr(harness, fault)("start_of_undo")
        assert (await harness.approve(undo)).state == "SUCCESS"
        assert writes == ["hold", "purge", "undo_hold"]
        assert (await harness.status(original)).undone_by == undo
        assert await harness.propose_undo(original) == undo


async def test_an_undo_is_refused_if_no_step_with_a_compensation_has_run():
    async with UndoingHarness(UNDOABLE, client=[]) as harness:
        original = (await harness.run(hold=False)).command_id
        with pytest.raises(IntakeRefused) as refused:
            await harness.propose_undo(original)
    assert refused.value.code == "nothing_to_undo"
