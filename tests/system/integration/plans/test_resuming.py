"""A plan in flight continues after `remit reauthorize` and `remit confirm-move`."""

import shutil

import pytest

from execution.admin import move
from execution.core.root_kinds import GROUP
from execution.store.commands.registry import load_saga
from server.machine import SystemClock
from tests.support.engine.tampering import alter
from tests.support.wrapping.rules import logged_in
from tests.system.integration.plans.conftest import Planner, items, planning

DUE = "SELECT 1 FROM commands WHERE parent_id IS NULL AND next_check_at_ms <= ?"


async def state_of(shelf, status, wanted):
    """Wait for that state as an operator, whose access does not depend on the token."""

    def read():
        return shelf.desk.remit("status", status["command_id"]).document

    await shelf.until(lambda: (found := read())["done"] or found["state"] == wanted)
    return (await shelf.desk.asks("status", status["command_id"])).document


async def revoke_the_key(shelf):
    ((key,),) = alter(shelf, "SELECT DISTINCT kid FROM grants")
    await shelf.operator("revoke", "key", key, "--reason", "leaked")


@pytest.mark.parametrize("when", ["before approval", "at the first call"])
async def test_reauthorizing_an_expired_plan_covers_all_its_calls(shelf, when, monkeypatch):
    async with planning(shelf.desk, "--effects", "1h") as agent:
        plan = (status := await agent.plan(*items("abc")))["command_id"]
    now_ms = SystemClock.now_ms
    monkeypatch.setattr(SystemClock, "now_ms", lambda clock: now_ms(clock) + 2 * 3_600_000)

    async def needs_renewal():
        return f"remit reauthorize {plan}" in (await shelf.desk.asks("approve", plan, "--show", as_json=False)).stdout

    async with planning(shelf.desk):
        assert await needs_renewal()
        if when == "at the first call":
            await shelf.desk.approve(status)
            assert (await state_of(shelf, status, "AWAITING_AUTHORIZATION"))["calls"]["WAITING"] == "1"
            assert f"remit reauthorize {plan}" in (await shelf.desk.asks("why", plan, as_json=False)).stdout
            async with logged_in(shelf.desk) as visitor:
                assert f"remit reauthorize {plan}" in (await visitor.get(f"/commands/{plan}")).text
        assert (await shelf.operator("reauthorize", plan))["steps"] == ["call 1", "call 2", "call 3"]
        if when == "before approval":
            assert not await needs_renewal()
            await shelf.desk.approve(status)
        assert (await shelf.ended(status))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a", "add b", "add c"]


async def test_after_a_key_is_revoked_a_plan_is_reauthorized_or_rolled_back(shelf):
    async with planning(shelf.desk) as agent:
        other = await agent.plan(*items("xy"))
        async with shelf.holding(agent, *items("abcd"), at="a") as status:
            await revoke_the_key(shelf)
        await shelf.desk.approve(other)
        assert (await state_of(shelf, status, "HELD"))["calls"] == {"DONE": "1", "WAITING": "2", "PENDING": "3-4"}
        shelf.fault("reject-add-d")
        await shelf.operator("reauthorize", status["command_id"])
        await shelf.until(lambda: shelf.desk.remit("status", status["command_id"]).document["calls"].get("UNDOING"))
        assert (await state_of(shelf, status, "HELD"))["state"] == "HELD", "a rollback needs its own authorization"
        renewed = await shelf.operator("reauthorize", status["command_id"])
        assert renewed["steps"] == ["undo of call 3", "undo of call 2", "undo of call 1"]
        assert (await shelf.ended(status))["state"] == "FAILED"
        assert (await state_of(shelf, other, "HELD"))["state"] == "HELD", "the token's other plan is not authorized"
    assert shelf.effects() == ["add a", "add b", "add c", "remove c", "remove b", "remove a"]


async def test_a_later_revocation_ends_the_reauthorization_of_the_remaining_calls(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("ab"), at="a") as status:
            await shelf.operator("reauthorize", status["command_id"])
            await revoke_the_key(shelf)
        assert ((await state_of(shelf, status, "HELD"))["state"], shelf.effects()) == ("HELD", ["add a"])


async def stop_at(shelf, moment):
    """Return a plan that was at this moment when its worker stopped."""
    desk = shelf.desk
    async with planning(desk) as agent:
        if moment == "before approval":
            return await agent.plan(*items("abc"))
        if moment == "before a call's checks":
            async with shelf.holding(agent, *items("abc"), at="a") as status:
                shelf.fault("down-b")
            await shelf.until(lambda: alter(shelf, "SELECT 1 FROM commands WHERE object_id = 'b' AND error_code != ''"))
        elif moment == "during a call":
            shelf.fault("hold-add-b")
            await desk.approve(status := await agent.plan(*items("abc")))
            await shelf.until(lambda: "add b" in shelf.effects())
        else:
            held, _ = shelf.fault("hold-remove-b"), shelf.fault("reject-add-c")
            await desk.approve(status := await agent.plan(*items("abc")))
            await shelf.until(lambda: "remove b" in shelf.effects())
            await shelf.operator("freeze", "on", "--reason", "moving")
            held.unlink()
            await agent.settled(status)
    for fault in ("down-b", "hold-add-b"):
        (shelf.folder / fault).unlink(missing_ok=True)
    await shelf.operator("freeze", "off")
    return status


def pause_between_resumptions(shelf, monkeypatch):
    """Let the worker do all that it can after each command is resumed. Return the list of their types."""
    resume, resumed = move.resume_after_move, []

    def is_idle():
        return not alter(shelf, DUE + " OR lease_owner IS NOT NULL", SystemClock().now_ms())

    async def resume_and_pause(store, clock, root_id, **options):
        await resume(store, clock, root_id, **options)
        resumed.append((await store.read(lambda conn: load_saga(conn, root_id))).root.command_type)
        await shelf.until(is_idle)

    monkeypatch.setattr(move, "resume_after_move", resume_and_pause)
    return resumed


@pytest.mark.parametrize(
    ("moment", "has_worker"),
    [
        ("in the rollback", False),
        *((each, True) for each in ("before approval", "before a call's checks", "during a call", "in the rollback")),
    ],
)
async def test_a_plan_continues_after_a_confirmed_move(shelf, moment, has_worker, tmp_path, monkeypatch):
    desk, status = shelf.desk, await stop_at(shelf, moment)
    shutil.move(shutil.copy(journal := desk.home / "remit.db", tmp_path / "moved.db"), journal)
    if not has_worker:
        assert (await shelf.operator("confirm-move"))["confirmed"]
    async with desk.serving(token=False) as agent:
        if has_worker:
            assert (await state_of(shelf, status, "NEEDS_REVIEW"))["state"] == "NEEDS_REVIEW"
            await shelf.until(lambda: not alter(shelf, DUE, SystemClock().now_ms()))
            resumed = pause_between_resumptions(shelf, monkeypatch)
            assert status["command_id"] in str(await shelf.operator("confirm-move"))
            assert resumed[0] == GROUP
        if moment == "before approval":
            await desk.approve(await agent.settled(status))
        ended = await Planner(desk, agent.send, agent.tools).ended(status, or_state="AWAITING_APPROVAL")
    if moment == "in the rollback":
        assert (ended["state"], shelf.effects()) == ("FAILED", ["add a", "add b", "remove b", "remove a"])
    else:
        assert (ended["state"], shelf.effects()) == ("SUCCESS", ["add a", "add b", "add c"])
    assert (await shelf.operator("review", "ls"))["reviews"] == []
