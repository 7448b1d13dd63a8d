"""Late sends and results from workers that stalled beyond every declared bound."""

import asyncio
import itertools
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

import pytest

from execution.core.command import Attempt, StepContext
from execution.core.definition import Action
from execution.core.outcomes import Landed, LookupResult, Receipt
from execution.core.quiescence import Bounds
from execution.core.states import Verdict
from execution.core.unit_of_work import CommitUnit
from execution.engine import attempts, late_results
from execution.engine.late_results import record_late_result
from execution.engine.leased_saga import WorkerContext
from execution.engine.orchestrator import run_saga
from execution.engine.performer import Performer
from execution.ports import Ports
from execution.proposal import CommandView
from execution.store.errors import StoreUnavailable, UnknownCommit
from execution.store.writer import Store
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.reviews import arrives
from tests.support.operators import ruled
from tests.system.integration.passage import CREATE, NOTIFY, PUBLISH
from tests.system.integration.world import World, proposal, world_at

DRAFT, PIVOT = "CREATE_WORDPRESS_DRAFT", "PUBLISH_WORDPRESS_POST"


def overtaken(world: World, then: Callable[[], Awaitable[object]]) -> Callable[[], Awaitable[None]]:
    """This worker stands still before its first byte, and loses its lease; `then` happens before it goes on."""

    async def stand_still() -> None:
        world.clock.move_on(world.settings.lease_s + 1)
        await then()

    return stand_still


@pytest.mark.behaviour("law.late-effect")
async def test_draft_created_late_after_success_opens_a_review_and_can_be_removed(world: World) -> None:
    command_id = await world.accepted()
    async with world.another() as second:

        async def publish() -> None:
            assert (await world.settle(command_id, second)).state == "AWAITING_APPROVAL"
            await world.approve(command_id)
            assert (await world.settle(command_id, second)).state == "SUCCESS"

        world.passage.before_send[CREATE] = overtaken(world, publish)
        await run_saga(world.first.worker.env, command_id)
        assert len(world.reality().posts) == 2
        view = await world.settle(command_id, second)
        assert [(asked.kind, asked.step) for asked in view.reviews] == [("DUPLICATE", "CREATE_WORDPRESS_DRAFT")]
        view = await world.rule(command_id, Verdict.COMPENSATE)
    assert (view.state, view.live, view.reviews) == ("SUCCESS", True, ())


@pytest.mark.behaviour("law.late-effect")
async def test_draft_created_late_after_cancellation_opens_a_duplicate_review(world: World) -> None:
    command_id = await world.accepted()
    async with world.another() as second:

        async def cancel() -> None:
            await world.operations.cancel(command_id, operator="operator:olivia", reason="not now")
            assert (await world.settle(command_id, second)).state == "FAILED"

        world.passage.before_send[CREATE] = overtaken(world, cancel)
        await run_saga(world.first.worker.env, command_id)
        assert len(world.reality().posts) == 1
        view = await world.settle(command_id, second)
    assert [(asked.kind, asked.step) for asked in view.reviews] == [("DUPLICATE", "CREATE_WORDPRESS_DRAFT")]
    assert PUBLISH not in world.passage.sent


@pytest.mark.behaviour("law.late-effect")
async def test_receipt_arriving_between_lookup_and_fence_prevents_a_resend(world: World) -> None:
    command_id = await world.accepted()
    at_its_fence, goes_on = asyncio.Event(), asyncio.Event()
    async with world.another() as second:

        async def fences() -> None:
            at_its_fence.set()
            await goes_on.wait()

        async def look_again() -> None:
            world.passage.before_fence[CREATE] = fences
            others.append(asyncio.create_task(world.settle(command_id, second)))
            await at_its_fence.wait()

        others: list[asyncio.Task[CommandView]] = []
        world.passage.before_send[CREATE] = overtaken(world, look_again)
        await run_saga(world.first.worker.env, command_id)
        goes_on.set()
        view = await others[0]
    assert view.state == "AWAITING_APPROVAL"
    assert world.passage.sent.count(CREATE) == 1
    assert len(world.reality().posts) == 1


@pytest.mark.behaviour("law.late-effect")
async def test_receipt_arriving_during_reconciliation_gets_a_cancelled_draft_trashed(world: World) -> None:
    """A cancelled command has its doubt looked at twice before it is given up."""
    command_id = await world.accepted()
    looked, goes_on, looks = asyncio.Event(), asyncio.Event(), itertools.count(1)
    async with world.another() as second:
        env = second.worker.env

        class Looking(Performer):
            async def observe(self, action: Action[Ports], context: StepContext) -> LookupResult | None:
                quiet = env.doubts.remaining_s((await world.saga(command_id)).attempts) == 0.0
                seen = await Performer.observe(self, action, context)
                if quiet and next(looks) == 2:
                    looked.set()
                    await goes_on.wait()
                return seen

        async def cancel() -> None:
            await world.operations.cancel(command_id, operator="operator:olivia", reason="not now")
            others.append(asyncio.create_task(world.settle(command_id, second)))
            await looked.wait()

        performer = Looking(ports=env.performer.ports, observe_deadline_s=env.performer.observe_deadline_s)
        second.worker.env = replace(env, performer=performer)
        others: list[asyncio.Task[CommandView]] = []
        world.passage.before_send[CREATE] = overtaken(world, cancel)
        await run_saga(world.first.worker.env, command_id)
        goes_on.set()
        view = await others[0]
    assert (view.state, view.ending) == ("COMPENSATED", "cancelled")
    assert len(world.reality().with_status("trash")) == len(world.reality().posts) == 1


@pytest.mark.behaviour("law.late-effect")
async def test_late_receipt_does_not_override_a_rebase_ruling(world: World) -> None:
    """Somebody wrote over what the lost request had published, and a person chose to publish over that."""
    command_id = await world.until_approval()
    await world.approve(command_id)
    world.arm("POST /wp-json/wp/v2/posts/1", FaultKind.DROP_AFTER)
    env = world.first.worker.env

    class Edited(Performer):
        async def observe(self, action: Action[Ports], context: StepContext) -> LookupResult | None:
            if edits and world.reality().with_status("publish"):
                await world.edit(1, content=edits.pop())
            return await Performer.observe(self, action, context)

    edits = ["<p>A person's words</p>"]
    performer = Edited(ports=env.performer.ports, observe_deadline_s=env.performer.observe_deadline_s)
    world.first.worker.env = replace(env, performer=performer)
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    world.clock.move_on(3600)
    await world.rule(command_id, Verdict.REBASE)
    (lost,) = (await world.saga(command_id)).attempts_of((await world.step(command_id, PIVOT)).command_id)
    await record_late_result(env, lost, Landed(receipt=Receipt(resource_id="1", version="late")), None)
    await world.approve(command_id)
    view = await world.settle(command_id)
    assert (view.state, view.live, view.reviews) == ("SUCCESS", True, ())
    assert "Use fresh water" in world.reality().posts["1"]["content"]


@pytest.mark.behaviour("law.late-effect")
async def test_late_duplicate_draft_opens_a_review_even_without_time_bounds(
    tmp_path: Path,
) -> None:
    async with world_at(tmp_path, bounds=Bounds()) as world:
        command_id = await world.accepted()
        world.arm("POST /wp-json/wp/v2/posts", FaultKind.DROP_BEFORE)
        await world.settle(command_id)
        world.clock.move_on(3600)
        await world.rule(command_id, Verdict.ABSENT)
        extra = await arrives(world)
        first, *_ = (await world.saga(command_id)).attempts_of((await world.step(command_id, DRAFT)).command_id)
        await record_late_result(world.first.worker.env, first, Landed(receipt=Receipt(resource_id=extra)), None)
        await world.settle(command_id)
        world.clock.move_on(4 * 3600)
        view = await world.settle(command_id)
        assert (view.state, [asked.kind for asked in view.reviews]) == ("AWAITING_APPROVAL", ["DUPLICATE"])
        await world.rule(command_id, Verdict.COMPENSATE)
        assert world.reality().status_of(extra) == "trash"


@pytest.mark.behaviour("law.late-effect")
async def test_email_delivered_late_after_its_resend_opens_a_review(world: World) -> None:
    """Nobody can ask a relay. A person had looked, and had it sent again."""
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    async with world.another() as second:

        async def send_again() -> None:
            assert (await world.settle(command_id, second)).state == "NEEDS_REVIEW"
            world.clock.move_on(3600)
            review = await world.review(command_id)
            ruling = ruled(review, Verdict.ABSENT, "olivia", "it is not there", world.clock.now_ms())
            await world.operations.request_ruling(review.review_id, **ruling)
            assert (await world.settle(command_id, second)).state == "SUCCESS"

        world.passage.before_send[NOTIFY] = overtaken(world, send_again)
        await run_saga(world.first.worker.env, command_id)
        assert len(world.reality().messages) == 2
        view = await world.settle(command_id, second)
    review = await world.review(command_id)
    assert (review.kind, review.cause) == ("LATE_FACT", "landed_late")
    assert (view.state, view.live) == ("SUCCESS", True)


@pytest.mark.behaviour("law.late-effect")
async def test_late_duplicate_draft_opens_a_review_while_approval_is_pending(
    world: World,
) -> None:
    command_id = await world.accepted()
    async with world.another() as second:

        async def until_asked() -> None:
            assert (await world.settle(command_id, second)).state == "AWAITING_APPROVAL"

        world.passage.before_send[CREATE] = overtaken(world, until_asked)
        await run_saga(world.first.worker.env, command_id)
        assert len(world.reality().posts) == 2
        view = await world.settle(command_id, second)
    assert (view.state, [asked.kind for asked in view.reviews]) == ("AWAITING_APPROVAL", ["DUPLICATE"])


async def test_smtp_result_is_recorded_once_the_journal_is_writable_again(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(late_results, "EVIDENCE_PAUSE_S", 0.0)
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    commit, refused = Store.commit, list[str]()

    async def unwritten(self: Store, unit: CommitUnit) -> None:
        if world.passage.sent[-1] == NOTIFY and len(refused) < 5:
            if asyncio.current_task().get_name() != "remit-renew":  # how many renewals occur depends on the machine
                refused.append(unit.root_id)
            raise StoreUnavailable("the disk is full")
        await commit(self, unit)

    monkeypatch.setattr(Store, "commit", unwritten)
    with pytest.raises(StoreUnavailable):
        await world.settle(command_id)
    world.clock.move_on(world.settings.lease_s + 1)
    view = await world.settle(command_id)
    assert (view.state, view.reviews, len(refused)) == ("SUCCESS", (), 5)


async def lost_notice(world: World) -> tuple[str, Attempt]:
    """An article that is live, a mail of which nobody knows whether it went, and the attempt that sent it."""
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    world.arm("SMTP DATA", FaultKind.DROP_AFTER)
    assert (await world.settle(command_id)).state == "NEEDS_REVIEW"
    row = await world.step(command_id, "SEND_NOTIFICATION")
    (lost,) = (await world.saga(command_id)).attempts_of(row.command_id)
    return command_id, lost


async def test_late_receipt_closes_an_unknown_outcome_review(world: World) -> None:
    command_id, lost = await lost_notice(world)
    world.clock.move_on(-30)  # the sender's clock is behind
    await record_late_result(world.first.worker.env, lost, Landed(receipt=Receipt(resource_id="<m@example.org>")), None)
    world.clock.move_on(30)
    view = await world.settle(command_id)
    assert (view.state, view.reviews, len(world.reality().messages)) == ("SUCCESS", (), 1)


async def test_provably_unsent_email_is_sent_even_after_a_review_was_opened(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    on_record, asked = attempts._mark_restore_point, list[str]()
    async with world.another() as second:

        async def stands_still(env: WorkerContext, action: Action[Ports]) -> bool:
            if action.system == "mail" and env is world.first.worker.env and not asked:
                world.clock.move_on(world.settings.lease_s + 1)
                view = await world.settle(command_id, second)
                asked.extend(question.kind for question in view.reviews)
                world.clock.move_on(1)
            return await on_record(env, action)

        monkeypatch.setattr(attempts, "_mark_restore_point", stands_still)
        await run_saga(world.first.worker.env, command_id)
        view = await world.settle(command_id, second)
    assert asked == ["OUTCOME_UNKNOWN"]
    assert (view.state, view.reviews, len(world.reality().messages)) == ("SUCCESS", (), 1)


async def test_unacknowledged_fence_commit_sends_nothing_and_recovers_without_review(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    command_id = await world.until_approval(proposal(notify=["team"]))
    await world.approve(command_id)
    commit, unanswered = Store.commit, list[str]()

    async def half_done(self: Store, unit: CommitUnit) -> None:
        await commit(self, unit)
        if not unanswered and any(":mail:" in attempt.idempotency_key for attempt in unit.new_attempts):
            unanswered.append(unit.root_id)
            raise UnknownCommit("the connection broke")

    monkeypatch.setattr(Store, "commit", half_done)
    with pytest.raises(UnknownCommit):
        await world.settle(command_id)
    assert not world.reality().messages
    world.clock.move_on(world.settings.lease_s + 1)
    view = await world.settle(command_id)
    assert (view.state, view.reviews, len(world.reality().messages)) == ("SUCCESS", (), 1)


async def test_abandon_ruling_does_not_discard_a_step_that_has_a_receipt(world: World) -> None:
    command_id, lost = await lost_notice(world)
    await record_late_result(world.first.worker.env, lost, Landed(receipt=Receipt(resource_id="<m@example.org>")), None)
    await world.rule(command_id, Verdict.ABANDON)
    view = await world.settle(command_id)
    assert (view.state, view.ending) == ("SUCCESS", "completed")
