"""A person ends a saga after its pivot. It is judged by the writes that a cluster receives."""

import pytest

import remit
from execution.admin.operations import OperationRefused
from execution.engine import attempts
from execution.policy.restrictions import restrictions_with_effect
from execution.proposal import IntakeRefused
from remit.testing import Harness
from tests.support.intents.cluster import NODES, Cluster, rolling_upgrade, step, upgrade_intent, writes_for
from tests.support.intents.undoing_harness import UndoingHarness

BY = {"operator": "operator:tester", "reason": "test"}


async def paused_after(harness, name):
    """Pause the command while that step is in flight."""
    command_id = await harness.propose(nodes=NODES)
    harness._client.after_write[name] = harness.hold
    await harness.approve(command_id)
    return command_id


async def lock_count(harness):
    return await harness.store.read(lambda conn: conn.exec_driver_sql("SELECT count(*) FROM locks").scalar())


async def test_a_paused_saga_ends_partly_done_and_keeps_its_key():
    cluster = Cluster()
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        command_id = await paused_after(harness, "upgrade_2")
        outcome = await harness.cancel(command_id, keep_done=True)
        status = await harness.status(command_id)
        assert await harness.propose(nodes=NODES) == command_id
        assert await harness.store.read(restrictions_with_effect) == ()
        assert await lock_count(harness) == 0
        await harness.resume(command_id)
        assert await harness.audit() == []
    assert cluster.writes == writes_for(NODES)[:5]
    assert (outcome.error, outcome.not_run[0]) == ("stopped_early", "restore_2")
    assert (status.state, status.done, status.verified) == ("PARTLY_DONE", True, False)
    assert status.answers.executed == "partly"
    assert "Item 2 of nodes (b) is half done" in status.say_to_user
    assert "skipped" not in status.say_to_user


async def test_a_plain_cancellation_is_still_too_late_and_names_the_stop():
    async with Harness(rolling_upgrade(), client=Cluster()) as harness:
        command_id = await paused_after(harness, "drain_1")
        with pytest.raises(OperationRefused, match="too_late") as refused:
            await harness.cancel(command_id)
    assert "--keep-done" in refused.value.advice


async def test_a_running_saga_cannot_be_stopped():
    cluster = Cluster(pending={"upgrade a"})
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        command_id = (await harness.run(nodes=NODES)).command_id
        with pytest.raises(OperationRefused, match="too_late") as refused:
            await harness.cancel(command_id, keep_done=True)
    assert "remit hold" in refused.value.advice


async def test_a_stop_never_turns_into_a_rollback():
    cluster = Cluster()
    async with Harness(
        upgrade_intent(step("reserve", undo=True), step("pay"), step("mail")), client=cluster
    ) as harness:
        command_id = await paused_after(harness, "reserve")
        with pytest.raises(OperationRefused, match="would_roll_back"):
            await harness.cancel(command_id, keep_done=True)
    assert cluster.writes == ["reserve"]


async def test_a_failed_step_in_review_is_stopped_without_the_steps_after_it():
    cluster = Cluster(refused={"test"})
    intent = upgrade_intent(step("tag", undo=True), step("merge"), step("test"), step("deploy"))
    async with Harness(intent, client=cluster) as harness:
        in_review = await harness.run()
        outcome = await harness.cancel(in_review.command_id, keep_done=True)
    assert (in_review.reviews, outcome.reviews) == (("PERMANENT_FAILURE",), ())
    assert (outcome.error, cluster.writes) == ("stopped_early", ["tag", "merge"])


async def test_a_pending_job_is_awaited_before_the_saga_ends():
    cluster = Cluster(pending={"upgrade a"})
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        command_id = await paused_after(harness, "upgrade_1")
        assert (await harness.cancel(command_id, keep_done=True)).state == "RUNNING"
        assert await lock_count(harness) == 1
        assert "Still to run" not in (await harness.status(command_id)).say_to_user
        with pytest.raises(OperationRefused, match="already_ended"):
            await harness.cancel(command_id, keep_done=True)
        cluster.pending.clear()
        outcome = await harness.settle(command_id)
    assert (outcome.error, outcome.steps["upgrade_1"]) == ("stopped_early", "SUCCESS")
    assert cluster.writes == ["drain a", "upgrade a"]


async def test_a_saga_whose_last_write_lands_is_a_success():
    cluster = Cluster(pending={"restore e"})
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        command_id = await paused_after(harness, "restore_5")
        await harness.cancel(command_id, keep_done=True)
        cluster.pending.clear()
        await harness.settle(command_id)
        status = await harness.status(command_id)
    assert (status.state, status.ending, status.verified) == ("SUCCESS", "completed", True)


@pytest.mark.parametrize(("prepares", "state"), [(True, "PARTLY_DONE"), (False, "FAILED")])
async def test_nothing_is_rolled_back_if_the_pivot_fails_after_the_stop(prepares, state):
    cluster = Cluster(pending={"pay"})
    steps = [step("reserve", undo=True), step("pay"), step("mail")]
    async with Harness(upgrade_intent(*steps[not prepares :]), client=cluster) as harness:
        command_id = await paused_after(harness, "pay")
        await harness.cancel(command_id, keep_done=True)
        cluster.pending, cluster.refused = set(), {"pay"}
        await harness.settle(command_id)
        status = await harness.status(command_id)
    assert (status.state, status.done) == (state, True)
    assert cluster.writes[-1] == "pay"
    assert ("is only partly done" in status.say_to_user) == prepares


@pytest.mark.parametrize(("verdict", "state"), [("present", "SUCCESS"), ("absent", "FAILED"), ("abandon", "FAILED")])
async def test_an_idempotent_write_with_a_lost_response_opens_a_review_and_is_not_resent(verdict, state):
    cluster = Cluster()
    intent = upgrade_intent(step("pay"), step("book", lookup=None, idempotent=True), step("mail"))
    async with Harness(intent, client=cluster) as harness:
        harness.lose_response("book")
        command_id = await paused_after(harness, "book")
        assert (await harness.cancel(command_id, keep_done=True)).reviews == ("OUTCOME_UNKNOWN",)
        outcome = await harness.rule(command_id, verdict)
    assert (outcome.error, outcome.steps["book"]) == ("stopped_early", state)
    assert cluster.writes == ["pay", "book"]


@pytest.mark.parametrize(("verdict", "writes"), [("abandon", []), ("absent", []), ("compensate", ["undo_reserve"])])
async def test_only_an_explicit_ruling_rolls_back_after_a_stop(verdict, writes):
    cluster = Cluster()
    intent = upgrade_intent(step("reserve", undo=True), step("pay", lookup=None), step("mail"))
    async with Harness(intent, client=cluster) as harness:
        harness.lose_request("pay")
        command_id = (await harness.run()).command_id
        await harness.cancel(command_id, keep_done=True)
        harness.clock.skip(600)
        await harness.rule(command_id, verdict)
        assert (await harness.status(command_id)).done
    assert cluster.writes == ["reserve", *writes]


async def writes_after_racing(act):
    """Run the act after the second node's step was claimed, and just before its fence."""
    cluster = Cluster()
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        cluster.before_lookup["drain b"] = lambda command_id: act(harness._operations, command_id)
        await harness.run(nodes=NODES)
    return cluster.writes


async def stop_and_lift_the_hold(operations, command_id):
    await operations.hold(command_id, **BY)
    await operations.stop_here(command_id, **BY)
    await operations.resume(command_id, operator=BY["operator"])


async def withdraw(operations, command_id):
    await operations.unapprove(command_id, **BY)


@pytest.mark.parametrize(
    ("act", "guard"), [(stop_and_lift_the_hold, "is_aborting"), (withdraw, "awaits_ruling_on_withdrawal")]
)
async def test_the_fence_refuses_a_claimed_step_and_a_mutant_without_its_guard_does_not(act, guard, monkeypatch):
    assert await writes_after_racing(act) == writes_for(["a"])
    monkeypatch.setattr(attempts, guard, lambda saga: False)
    assert "drain b" in await writes_after_racing(act)


@pytest.mark.parametrize("stops", [True, False])
async def test_after_a_withdrawal_the_remaining_steps_wait_for_a_person(stops):
    cluster = Cluster()
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        command_id = await paused_after(harness, "restore_1")
        await withdraw(harness._operations, command_id)
        assert (await harness.resume(command_id)).reviews == ("LATE_FACT",)
        assert cluster.writes == writes_for(["a"])
        if stops:
            await harness.cancel(command_id, keep_done=True)
        else:
            await harness.rule(command_id, "continue")
        assert (await harness.status(command_id)).done
    assert cluster.writes == writes_for(["a"] if stops else NODES)


async def test_a_nested_saga_stops_where_it_is():
    cluster = Cluster()
    intent = upgrade_intent(step("pay"), remit.Saga("shipping", [step("pack"), step("ship")]))
    async with Harness(intent, client=cluster) as harness:
        outcome = await harness.cancel(await paused_after(harness, "pack"), keep_done=True)
    assert (outcome.error, cluster.writes) == ("stopped_early", ["pay", "pack"])


async def test_a_stopped_saga_cannot_be_undone():
    checks = step("check", harmless=True, effect=remit.Effect.PIVOT), step("measure", harmless=True)
    intent = upgrade_intent(step("reserve", undo=True), *checks)
    cluster = Cluster()
    async with UndoingHarness(intent, client=cluster) as harness:
        command_id = await paused_after(harness, "check")
        await harness.cancel(command_id, keep_done=True)
        with pytest.raises(IntakeRefused, match="not_undoable") as refused:
            await harness.propose_undo(command_id)
    assert "stopped" in refused.value.detail
    assert cluster.writes == ["reserve", "check"]


async def test_an_undo_cannot_be_stopped():
    intent = upgrade_intent(step("reserve", undo=True), step("pay", undo=True))
    cluster = Cluster()
    async with UndoingHarness(intent, client=cluster) as harness:
        undo_id = await harness.propose_undo((await harness.run()).command_id)
        cluster.before_lookup["undo_reserve"] = lambda _: harness.hold(undo_id)
        await harness.approve(undo_id)
        with pytest.raises(OperationRefused, match="too_late"):
            await harness.cancel(undo_id, keep_done=True)


@pytest.mark.parametrize("stops", [True, False])
async def test_a_pause_point_lets_its_step_finish_and_holds_the_next(stops):
    cluster = Cluster()
    async with Harness(rolling_upgrade(), client=cluster) as harness:
        harness.lose_request("restore_2")
        command_id = await harness.propose(nodes=NODES)
        await harness.hold(command_id, after="restore_2")
        await harness.approve(command_id)
        await harness.hold(command_id, after="restore_4")  # the earlier pause point stays
        await harness.settle(command_id)
        assert (await harness.status(command_id)).state == "HELD"
        assert cluster.writes == writes_for("ab")
        await (harness.cancel(command_id, keep_done=True) if stops else harness.resume(command_id))
        assert (await harness.status(command_id)).state == ("PARTLY_DONE" if stops else "SUCCESS")
    assert cluster.writes == writes_for("ab" if stops else NODES)


async def test_a_saga_at_a_pause_point_before_its_pivot_can_be_rolled_back():
    cluster = Cluster()
    async with Harness(upgrade_intent(step("reserve", undo=True), step("pay")), client=cluster) as harness:
        command_id = await harness.propose()
        await harness.hold(command_id, after="reserve")
        await harness.approve(command_id)
        assert (await harness.cancel(command_id)).state == "COMPENSATED"
    assert cluster.writes == ["reserve", "undo_reserve"]


@pytest.mark.parametrize(
    ("name", "code"), [("drain_1", "too_late"), ("restore_5", "no_pause_point"), ("reboot", "no_pause_point")]
)
async def test_a_pause_point_that_cannot_be_reached_is_refused(name, code):
    async with Harness(rolling_upgrade(), client=Cluster(pending={"upgrade a"})) as harness:
        command_id = (await harness.run(nodes=NODES)).command_id
        with pytest.raises(OperationRefused, match=code):
            await harness.hold(command_id, after=name)
