"""Commands of an exclusive intent take turns on their target. They are judged by the writes that a cluster receives."""

from dataclasses import replace

import pytest

import remit
from execution.core.unit_of_work import UnitOfWork
from execution.engine import turns
from execution.intents.planning import definition_version
from remit.testing import Harness
from tests.support.intents.cluster import Cluster, rolling_upgrade, step, upgrade_intent, writes_for
from tests.support.intents.undoing_harness import UndoingHarness

EXCLUSIVE = {"target": "service", "exclusive": True}


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    """A waiting command polls, so it is followed for a minute instead of an hour."""
    monkeypatch.setitem(Harness.settle.__kwdefaults__, "within_s", 60)


async def halfway(harness, node="a", after="drain_1", **arguments):
    command_id = await harness.propose(release=node, nodes=[node], **arguments)
    harness._client.after_write[after] = harness.hold
    await harness.approve(command_id)
    return command_id


async def approved(harness, node, **arguments):
    return (await harness.run(release=node, nodes=[node], **arguments)).command_id


async def test_waiters_go_in_order_and_say_whom_they_wait_for():
    cluster = Cluster()
    async with Harness(rolling_upgrade(**EXCLUSIVE), client=cluster) as harness:
        first = await halfway(harness)
        second, third = await approved(harness, "b"), await approved(harness, "c")
        waiting = await harness.status(second)
        assert (waiting.state, waiting.next_action) == ("AWAITING_TURN", "tell_user")
        assert first in waiting.say_to_user
        await harness.resume(first)
        await harness.settle(third)
        assert second in (await harness.status(third)).waiting_for.what
        await harness.settle(second)
        await harness.settle(third)
    assert cluster.writes == writes_for("abc")


@pytest.mark.parametrize("other", [{"service": "db"}, {"service": ""}])
async def test_another_target_does_not_wait(other):
    async with Harness(rolling_upgrade(**EXCLUSIVE), client=Cluster()) as harness:
        await halfway(harness)
        assert (await harness.status(await approved(harness, "b", **other))).state == "SUCCESS"


async def test_an_unapproved_command_holds_up_nobody():
    async with Harness(rolling_upgrade(**EXCLUSIVE), client=Cluster()) as harness:
        await harness.settle(await harness.propose(release="a", nodes=["a"]))
        assert (await harness.status(await approved(harness, "b"))).state == "SUCCESS"


@pytest.mark.parametrize("act", ["unapprove", "hold", "cancel"])
async def test_a_waiter_that_a_person_has_stopped_holds_up_nobody(act):
    cluster = Cluster()
    async with Harness(rolling_upgrade(**EXCLUSIVE), client=cluster) as harness:
        first = await halfway(harness)
        second, third = await approved(harness, "b"), await approved(harness, "c")
        await getattr(harness._operations, act)(second, operator="operator:tester", reason="test")
        await harness.resume(first)
        await harness.settle(third)
        waiting = await harness.settle(second)
    assert cluster.writes == writes_for("ac")
    assert waiting.state == {"unapprove": "AWAITING_APPROVAL", "hold": "RUNNING", "cancel": "FAILED"}[act]


async def test_a_stopped_command_keeps_the_lock_until_its_job_has_ended():
    cluster = Cluster(pending={"drain a"})
    async with Harness(rolling_upgrade(**EXCLUSIVE), client=cluster) as harness:
        first = await halfway(harness)
        await harness.cancel(first, keep_done=True)
        second = await approved(harness, "b")
        assert cluster.writes == ["drain a"]
        cluster.pending.clear()
        await harness.settle(first)
        await harness.settle(second)
    assert cluster.writes == ["drain a", *writes_for("b")]


def deployed(ctx):
    return remit.Result(ctx.client.writes[-1] if ctx.client.writes else "nothing")


def with_check(test, *steps):
    check = remit.Check("deployed", test, until="drain")
    loop = remit.Loop([step("drain"), step("upgrade")], for_each="nodes", max_items=5)
    return upgrade_intent(*steps, loop, checks=[check], **EXCLUSIVE)


async def test_a_waiter_asks_again_if_a_signed_result_has_changed_and_holds_nothing_meanwhile():
    cluster = Cluster()
    async with Harness(with_check(deployed), client=cluster) as harness:
        first = await halfway(harness)
        second = await approved(harness, "b")
        await harness.resume(first)
        assert (await harness.settle(second)).state == "AWAITING_APPROVAL"
        assert "upgrade a" in (await harness.saga(second)).approvals[-1].subject
        await approved(harness, "c")
        assert (await harness.approve(second)).state == "AWAITING_APPROVAL"
        assert (await harness.approve(second)).state == "SUCCESS"
    assert [write[-1] for write in cluster.writes] == list("aaccbb")


async def test_a_waiter_fails_if_its_check_fails_when_its_turn_comes():
    async with Harness(with_check(lambda ctx: "upgrade a" not in ctx.client.writes), client=Cluster()) as harness:
        first = await halfway(harness)
        second = await approved(harness, "b")
        await harness.resume(first)
        outcome = await harness.settle(second)
    assert (outcome.state, outcome.error) == ("FAILED", "deployed")


async def test_a_condition_is_decided_on_what_the_command_ahead_has_left():
    cluster = Cluster()
    backup = step("backup", undo=True, run_if=lambda ctx: ctx.results["deployed"].id == "upgrade a")
    async with Harness(with_check(deployed, backup), client=cluster) as harness:
        first = await halfway(harness)
        second = await approved(harness, "b")
        await harness.resume(first)
        await harness.settle(second)
        await harness.approve(second)
    assert cluster.writes[2] == "backup"


async def test_an_undo_takes_the_lock_and_waits_for_it():
    cluster = Cluster()
    loop = remit.Loop([step("drain", undo=True), step("upgrade", undo=True)], for_each="nodes", max_items=5)
    async with UndoingHarness(upgrade_intent(loop, **EXCLUSIVE), client=cluster) as harness:
        first = await approved(harness, "a")
        second = await halfway(harness, "b")
        undo_id = await harness.propose_undo(first)
        await harness.approve(undo_id)
        assert (await harness.status(undo_id)).state == "AWAITING_TURN"
        await harness.cancel(second)
        await harness.resume(second)
        third = await approved(harness, "c")
        assert undo_id in (await harness.status(third)).say_to_user
        cluster.before_lookup["undo_drain a"] = lambda _: harness.hold(undo_id)
        await harness.settle(undo_id)
        await harness.settle(third)
        await harness.resume(undo_id)
        await harness.settle(third)
    assert [write[-1] for write in cluster.writes] == list("aabbaacc")


async def test_an_intent_keeps_its_version_and_its_waiting_command_obeys_the_lock():
    plain = rolling_upgrade(target="service")
    assert definition_version(replace(plain, exclusive=True)) == definition_version(plain)
    async with Harness(plain, client=Cluster()) as harness:
        waiting = await harness.propose(release="b", nodes=["b"])
        harness.restart(replace(plain, exclusive=True))
        await halfway(harness)
        await harness.approve(waiting)
        assert (await harness.status(waiting)).state == "AWAITING_TURN"


def test_an_exclusive_intent_needs_a_target():
    with pytest.raises(remit.DefinitionError, match="has no target"):
        rolling_upgrade(exclusive=True)


async def writes_after_a_rival_slips_in(*, rival_finishes):
    """An earlier command is approved and starts after the later one has checked its turn, and before its fence."""
    cluster = Cluster()
    intent = with_check(deployed) if rival_finishes else rolling_upgrade(**EXCLUSIVE)
    async with Harness(intent, client=cluster) as harness:
        rival = await harness.propose(release="a", nodes=["a"])
        await harness.settle(rival)
        if not rival_finishes:
            await harness.hold(rival, after="drain_1")

        async def start_rival(_):
            await harness.approve(rival)

        cluster.before_lookup["drain b"] = start_rival
        await approved(harness, "b")
    return cluster.writes


async def test_the_fence_takes_the_lock_and_a_mutant_that_does_not_overlaps(monkeypatch):
    assert await writes_after_a_rival_slips_in(rival_finishes=False) == ["drain a"]
    monkeypatch.setattr(UnitOfWork, "take_locks", lambda *_: None)
    assert "drain b" in await writes_after_a_rival_slips_in(rival_finishes=False)


async def test_the_fence_notices_a_rival_that_has_come_and_gone_and_a_mutant_does_not(monkeypatch):
    assert await writes_after_a_rival_slips_in(rival_finishes=True) == ["drain a", "upgrade a"]
    monkeypatch.setattr(turns.Turn, "is_overtaken", lambda *_: False)
    assert "drain b" in await writes_after_a_rival_slips_in(rival_finishes=True)
