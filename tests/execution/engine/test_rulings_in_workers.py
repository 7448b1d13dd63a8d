"""Workers check rulings against the external state, wait for quiescence, and record what they found."""

import itertools
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack
from dataclasses import replace
from pathlib import Path

import pytest
from sqlalchemy import update

from execution.admin.operations import OperationRefused
from execution.core.quiescence import Bounds
from execution.core.retry import RetryPolicy
from execution.core.states import Verdict
from execution.outcome_events.events import outcome_of
from execution.store import schema
from server.simulation.sandbox.faults import FaultKind
from tests.support.engine.reviews import rulings
from tests.support.operators import ruled
from tests.system.integration.passage import CANCEL, CREATE, NOTIFY, STAGE, TRASH
from tests.system.integration.world import World, proposal, world_at

NOTIFYING = proposal(notify=["team"])


@pytest.fixture
async def unbounded(tmp_path: Path) -> AsyncIterator[World]:
    """A site of which nobody knows how long a request may run."""
    async with world_at(tmp_path, bounds=Bounds()) as made:
        yield made


async def lost_mail(world: World, kind: FaultKind) -> str:
    command_id = await world.until_approval(NOTIFYING)
    await world.approve(command_id)
    world.arm("SMTP DATA", kind)
    view = await world.settle(command_id)
    assert (view.state, [(r.kind, r.step) for r in view.reviews]) == (
        "NEEDS_REVIEW",
        [("OUTCOME_UNKNOWN", "SEND_NOTIFICATION")],
    )
    assert view.live
    return command_id


async def test_lost_email_ruled_present_completes_the_saga_without_a_resend(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_AFTER)
    view = await world.rule(command_id, Verdict.PRESENT, "Ann has it")
    assert (view.state, view.done, view.live) == ("SUCCESS", True, True)
    assert world.passage.sent.count(NOTIFY) == 1
    (ruled,) = await rulings(world, command_id)
    assert (ruled["by"], ruled["reason"], ruled["verdict"]) == ("operator:olivia", "Ann has it", "present")
    assert (ruled["before"], ruled["after"], ruled["saga"]) == ("NEEDS_REVIEW", "SUCCESS", "RUNNING")


@pytest.mark.behaviour("mail.resent-by-ruling")
async def test_a_lost_mail_ruled_absent_is_sent_once_more_after_quiescence(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    assert len(world.reality().messages) == 0
    world.clock.move_on(120)
    view = await world.rule(command_id, Verdict.ABSENT)
    assert (view.state, view.done) == ("SUCCESS", True)
    assert len(world.reality().messages) == 1
    assert world.passage.sent.count(NOTIFY) == 2


@pytest.mark.behaviour("law.rulings")
async def test_absent_ruling_before_quiescence_is_refused_and_the_review_stays_open(tmp_path: Path) -> None:
    slow = Bounds(max_run_s=3600.0, max_run_source="the relay's own limit")
    async with world_at(tmp_path, mail_bounds=slow) as world:
        command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
        view = await world.rule(command_id, Verdict.ABSENT)
        assert (view.state, len(view.reviews)) == ("NEEDS_REVIEW", 1)
        assert [ruled.get("refused") for ruled in await rulings(world, command_id)] == ["not_quiescent"]
        assert world.passage.sent.count(NOTIFY) == 1
        world.clock.move_on(3800)
        assert (await world.rule(command_id, Verdict.ABSENT)).state == "SUCCESS"
        assert len(world.reality().messages) == 1


@pytest.mark.behaviour("law.rulings")
async def test_absent_ruling_signed_before_quiescence_is_refused_even_if_applied_later(
    world: World,
) -> None:
    """The person looks at once, the worker is away until nothing can land any more, and the message came meanwhile."""
    command_id = await lost_mail(world, FaultKind.DROP_AFTER)
    review = await world.review(command_id)
    early = ruled(review, Verdict.ABSENT, "olivia", "not there", world.clock.now_ms())
    await world.operations.request_ruling(review.review_id, **early)
    assert len(world.reality().messages) == 1
    world.clock.move_on(120)
    view = await world.settle(command_id)
    assert (view.state, len(view.reviews)) == ("NEEDS_REVIEW", 1)
    assert [ruled.get("refused") for ruled in await rulings(world, command_id)] == ["not_quiescent"]
    assert world.passage.sent.count(NOTIFY) == 1
    assert (await world.rule(command_id, Verdict.PRESENT)).state == "SUCCESS"
    assert len(world.reality().messages) == 1


async def test_ruling_is_deferred_until_a_new_worker_has_observed_quiescence(world: World) -> None:
    """A worker that starts counts for itself how long nothing came; that is no fault of whoever answered."""
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    world.clock.move_on(3600)
    async with world.another() as started:
        review = await world.review(command_id)
        answer = ruled(review, Verdict.ABSENT, "olivia", "not there", world.clock.now_ms())
        await world.operations.request_ruling(review.review_id, **answer)
        await world.turn(command_id, started)
        assert (await world.review(command_id)).verdict == Verdict.ABSENT
        assert world.passage.sent.count(NOTIFY) == 1
        due_ms = (await world.saga(command_id)).root.next_check_at_ms or 0
        assert due_ms > world.clock.now_ms() + 1_000, "it is not asked again and again until then"
        world.clock.move_on((due_ms - world.clock.now_ms() + 1) / 1000)
        assert (await world.settle(command_id, started)).state == "SUCCESS"
    assert [ruled.get("refused") for ruled in await rulings(world, command_id)] == [None]
    assert len(world.reality().messages) == 1


async def test_a_deferred_ruling_does_not_wait_for_each_worker_in_turn(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    world.clock.move_on(3600)
    quiescence_ms = 1000 * (await world.saga(command_id)).attempts[-1].quiescent_after_s
    review, began_ms = await world.review(command_id), world.clock.now_ms()
    await world.operations.request_ruling(review.review_id, **ruled(review, Verdict.ABSENT, "olivia", "no", began_ms))
    async with AsyncExitStack() as stack:
        for worker in itertools.cycle([await stack.enter_async_context(world.another()) for _ in range(4)]):
            await world.turn(command_id, worker)
            if await rulings(world, command_id):
                break
            world.clock.move_on(((await world.saga(command_id)).root.next_check_at_ms - world.clock.now_ms()) / 1000)
    assert quiescence_ms <= world.clock.now_ms() - began_ms < 2 * quiescence_ms
    assert ((await world.settle(command_id)).state, len(world.reality().messages)) == ("SUCCESS", 1)


@pytest.mark.behaviour("incident.20")
async def test_failing_smtp_relay_is_retried_until_the_window_ends_then_reviewed(world: World) -> None:
    command_id = await world.until_approval(NOTIFYING)
    await world.approve(command_id)
    world.arm("SMTP MAIL", FaultKind.STATUS_BEFORE, left=0, status=451)
    view = await world.settle(command_id)
    assert (view.state, view.live) == ("NEEDS_REVIEW", True)
    step, review = await world.step(command_id, "SEND_NOTIFICATION"), await world.review(command_id)
    assert (review.kind, world.reality().messages) == ("DEAD_LETTER", ())
    assert step.attempt_count > RetryPolicy().attempts_max
    assert review.opened_at_ms - step.started_at_ms >= world.settings.retry_window_s * 1000


async def test_abandoned_email_step_is_named_in_the_final_status(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    world.clock.move_on(120)
    view = await world.rule(command_id, Verdict.ABANDON)
    assert (view.state, view.ending, view.live) == ("SUCCESS", "completed_with_gaps", True)
    assert outcome_of(view) == "partly_done"
    assert '"Send notification"' in view.say_to_user
    assert (await world.step(command_id, "SEND_NOTIFICATION")).state == "FAILED"
    assert (len(world.reality().live), world.reality().messages) == (1, ())


@pytest.mark.behaviour("incident.2")
async def test_review_accepts_only_offered_verdicts_and_only_one_ruling(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_AFTER)
    review = await world.review(command_id)
    ask, now_ms = world.operations.request_ruling, world.clock.now_ms()
    with pytest.raises(OperationRefused, match="verdict_not_offered"):
        await ask(review.review_id, **ruled(review, Verdict.REBASE, "olivia", "", now_ms))
    await ask(review.review_id, **ruled(review, Verdict.PRESENT, "olivia", "seen", now_ms))
    with pytest.raises(OperationRefused, match="ruling_under_way: present by operator:olivia"):
        await ask(review.review_id, **ruled(review, Verdict.ABSENT, "pat", "no", now_ms))
    assert (await world.view(command_id)).state == "NEEDS_REVIEW"
    await world.settle(command_id)
    sent = list(world.passage.sent)
    stands = "already_decided: present by operator:olivia; PUBLISH_WORDPRESS_POST succeeded on 1 at 20[-0-9]+T[:0-9]+Z"
    with pytest.raises(OperationRefused, match=stands):
        await ask(review.review_id, **ruled(review, Verdict.ABSENT, "pat", "no", now_ms))
    await world.settle(command_id)
    assert world.passage.sent == sent


async def lost_draft(world: World, kind: FaultKind) -> str:
    """The answer to the draft is lost, and the site cannot be read until a person is asked."""
    command_id = await world.accepted()

    async def unreadable() -> None:
        world.arm("GET /wp-json/wp/v2/", FaultKind.STATUS_BEFORE, left=0, status=503)

    world.arm("POST /wp-json/wp/v2/posts", kind)
    world.passage.after_send[CREATE] = unreadable
    view = await world.settle(command_id)
    assert (view.state, [r.kind for r in view.reviews]) == ("NEEDS_REVIEW", ["OUTCOME_UNKNOWN"])
    return command_id


async def test_present_and_absent_rulings_are_refused_while_the_site_is_unreadable(unbounded: World) -> None:
    command_id = await lost_draft(unbounded, FaultKind.DROP_AFTER)
    for verdict, reason in ((Verdict.ABSENT, "cannot_be_read"), (Verdict.PRESENT, "not_seen_there")):
        assert (await unbounded.rule(command_id, verdict)).state == "NEEDS_REVIEW"
        assert (await rulings(unbounded, command_id))[-1]["refused"] == reason
    assert unbounded.passage.sent == [CREATE]


async def test_existing_draft_cannot_be_ruled_absent_and_is_adopted_if_ruled_present(unbounded: World) -> None:
    command_id = await lost_draft(unbounded, FaultKind.DROP_AFTER)
    unbounded.sandbox.faults.clear()
    assert (await unbounded.rule(command_id, Verdict.ABSENT)).state == "NEEDS_REVIEW"
    assert (await rulings(unbounded, command_id))[-1]["refused"] == "seen_there"
    view = await unbounded.rule(command_id, Verdict.PRESENT)
    assert view.state == "AWAITING_APPROVAL"
    assert (await rulings(unbounded, command_id))[-1]["evidence"]["verdict"] == "PRESENT"
    assert unbounded.passage.sent == [CREATE, STAGE]
    assert len(unbounded.reality().posts) == 1


async def test_missing_draft_cannot_be_ruled_present_and_is_created_if_ruled_absent(
    unbounded: World,
) -> None:
    command_id = await lost_draft(unbounded, FaultKind.DROP_BEFORE)
    unbounded.sandbox.faults.clear()
    assert (await unbounded.rule(command_id, Verdict.PRESENT)).state == "NEEDS_REVIEW"
    assert (await rulings(unbounded, command_id))[-1]["refused"] == "not_seen_there"
    view = await unbounded.rule(command_id, Verdict.ABSENT)
    assert view.state == "AWAITING_APPROVAL"
    assert len(unbounded.reality().posts) == 1


async def test_lost_request_is_not_resent_automatically_without_time_bounds(unbounded: World) -> None:
    command_id = await lost_draft(unbounded, FaultKind.DROP_BEFORE)
    unbounded.sandbox.faults.clear()
    unbounded.clock.move_on(86_400)
    assert (await unbounded.settle(command_id)).state == "NEEDS_REVIEW"
    assert unbounded.passage.sent == [CREATE]
    view = await unbounded.rule(command_id, Verdict.ABANDON)
    assert (view.state, view.ending, view.done) == ("FAILED", "abandoned", True)
    assert unbounded.reality().posts == {}


async def failed_compensation(world: World) -> str:
    """The draft cannot be thrown away: the site refuses it for good."""
    command_id = await world.until_approval()
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    refusal = '{"code":"rest_cannot_delete","message":"no","data":{"status":403}}'
    world.arm("DELETE /wp-json/wp/v2/posts/1", FaultKind.STATUS_BEFORE, status=403, body=refusal)
    view = await world.settle(command_id)
    assert (view.state, view.answers.compensation, view.done) == ("NEEDS_REVIEW", "failed", False)
    assert [(r.kind, r.step) for r in view.reviews] == [("COMPENSATION_FAILED", "TRASH_WORDPRESS_DRAFT")]
    assert "undone." not in view.say_to_user
    assert world.reality().row(await world.saga(command_id)) == "cancelled"
    return command_id


async def test_failed_compensation_is_retried_after_a_continue_ruling(world: World) -> None:
    command_id = await failed_compensation(world)
    view = await world.rule(command_id, Verdict.CONTINUE, "gave the account its right back")
    assert (view.state, view.answers.compensation) == ("COMPENSATED", "done")
    assert world.reality().status_of("1") == "trash"
    assert world.passage.sent == [CREATE, STAGE, CANCEL, TRASH, TRASH]


@pytest.mark.behaviour("incident.37")
async def test_a_failed_compensation_is_not_ruled_done_while_the_draft_is_there(world: World) -> None:
    command_id = await failed_compensation(world)
    assert (await world.rule(command_id, Verdict.PRESENT)).state == "NEEDS_REVIEW"
    assert (await rulings(world, command_id))[-1]["refused"] == "not_seen_there"
    view = await world.rule(command_id, Verdict.ABANDON, "it may stay")
    assert (view.state, view.answers.compensation, view.done) == ("FAILED", "failed", True)
    assert world.reality().status_of("1") == "draft"


@pytest.mark.behaviour("incident.37")
async def test_two_failed_compensations_get_separate_reviews_and_rulings(world: World) -> None:
    command_id = await world.until_approval()
    with world.table:
        world.table.execute("UPDATE remit_publications SET status = 'published'")
    await world.operations.reject(command_id, operator="operator:olivia", reason="no")
    refusal = '{"code":"rest_cannot_delete","message":"no","data":{"status":403}}'
    world.arm("DELETE /wp-json/wp/v2/posts/1", FaultKind.STATUS_BEFORE, status=403, body=refusal)
    view = await world.settle(command_id)
    assert sorted(r.step for r in view.reviews) == ["CANCEL_PUBLICATION_RECORD", "TRASH_WORDPRESS_DRAFT"]
    by_step = {r.step: r.review_id for r in view.reviews}

    async def ask(step: str, verdict: Verdict) -> None:
        review = await world.operations.review(by_step[step])
        assert review is not None
        said = ruled(review, verdict, "olivia", "looked", world.clock.now_ms())
        await world.operations.request_ruling(by_step[step], **said)

    await ask("CANCEL_PUBLICATION_RECORD", Verdict.ABANDON)
    view = await world.settle(command_id)
    assert (view.state, view.done, len(view.reviews)) == ("NEEDS_REVIEW", False, 1)
    await ask("TRASH_WORDPRESS_DRAFT", Verdict.CONTINUE)
    view = await world.settle(command_id)
    assert (view.state, view.answers.compensation, view.done) == ("FAILED", "failed", True)
    assert world.reality().status_of("1") == "trash"


@pytest.mark.behaviour("operator.key")
async def test_ruling_forged_in_the_database_is_refused(world: World) -> None:
    """Whoever can write the database writes an answer, or makes another of one that a person signed."""
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    world.clock.move_on(120)
    forgeries = {
        "verdict": "abandon",
        "reason": "other",
        "closed_by": "operator:mallory",
        "answered_at_ms": schema.REVIEWS.c.answered_at_ms + 1,
        "signature": None,
        "facts": '{"code":"another_question"}',
    }
    refusals = []
    for column, value in forgeries.items():
        review = await world.review(command_id)
        said = ruled(review, Verdict.ABSENT, "olivia", "not there", world.clock.now_ms())
        await world.operations.request_ruling(review.review_id, **said)
        forged = update(schema.REVIEWS).where(schema.REVIEWS.c.review_id == review.review_id).values({column: value})
        await world.store.transact(lambda conn, forged=forged: conn.execute(forged))
        view = await world.settle(command_id)
        assert (view.state, len(view.reviews)) == ("NEEDS_REVIEW", 1), column
        refusals.append("unknown_operator" if column == "closed_by" else "bad_signature")
        assert [entry.get("refused") for entry in await rulings(world, command_id)] == refusals, column
        assert world.passage.sent.count(NOTIFY) == 1
    assert (await world.rule(command_id, Verdict.ABSENT)).state == "SUCCESS"
    assert len(world.reality().messages) == 1


@pytest.mark.behaviour("operator.key")
async def test_ruling_by_a_removed_operator_is_refused(world: World) -> None:
    command_id = await lost_mail(world, FaultKind.DROP_BEFORE)
    world.clock.move_on(120)
    worker = world.first.worker
    worker.env = replace(worker.env, operators={})
    assert (await world.rule(command_id, Verdict.ABSENT)).state == "NEEDS_REVIEW"
    assert [entry.get("refused") for entry in await rulings(world, command_id)] == ["unknown_operator"]
