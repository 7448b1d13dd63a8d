"""Applies an operator's ruling after checking it against a fresh lookup.

Only workers apply rulings, because only they hold credentials. The signature is verified again, because a database row
does not prove who wrote it. Rulings respect quiescence. One that contradicts the lookup, such as `absent` for an effect
that exists, is rejected and the review stays open.
"""

import logging
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.attempt_evidence import (
    REBASED,
    RULED_PRESENT,
    RULED_RECEIPT,
    is_refusal_unconfirmed,
    landed_receipt,
)
from execution.core.calls.losses import GONE
from execution.core.command import Command, Review
from execution.core.decisions.apply import (
    RULED_ABSENT,
    is_aborting,
    lookup_event_body,
    record_receipt,
    settle_found_attempt,
    void_approvals,
)
from execution.core.decisions.batches import record_found_batch
from execution.core.decisions.compensation import plan_removals
from execution.core.decisions.duplicates import (
    must_keep_own_object,
    newer_duplicate_facts,
    removable_duplicates,
    removal_review_id,
    removal_target,
)
from execution.core.decisions.restored_steps import STATE_CHANGED, settle_followers
from execution.core.decisions.stale_gates import pivot_done, skip_unapproved_notifications
from execution.core.definition import CheckGate
from execution.core.events import FactType
from execution.core.left_unknown import INCONCLUSIVE_READINGS, rules_out_and_rolls_back
from execution.core.next_action import Next, clear_finished_blockers, journal_ruling, open_review, reject_ruling
from execution.core.outcomes import Absent, CannotTell, Foreign, LookupResult, Pending, Present
from execution.core.reviews.abandonment import Abandonment, abandonment_of
from execution.core.reviews.verdicts import FINDINGS, is_untried_compensation
from execution.core.states import (
    AttemptCause,
    AttemptSettlement,
    Blocker,
    CommandKind,
    CompensationState,
    EffectClass,
    Phase,
    ReviewKind,
    State,
    Verdict,
)
from execution.core.stop_here import is_stopping
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.earlier_steps import look_up_earlier_steps, record_earlier_steps
from execution.engine.late_pivots import is_late_pivot, look_up_failed_pivot, record_pivot_lookup
from execution.engine.leased_saga import LeasedSaga
from execution.policy import permissions, signed_acts
from execution.store.errors import FenceRefusalReason, FenceRefused

_LOG: Final = logging.getLogger("remit.rulings")
NOT_QUIESCENT: Final = ErrorCode.NOT_QUIESCENT


async def apply_ruling(drive: LeasedSaga, review_id: str) -> Next:
    """Carry out the ruling that was requested on that review, or refuse it with the reason journaled."""
    review = drive.saga.review(review_id)
    row = drive.saga.member(review.command_id)
    unproven = _signature_problem(drive, review)
    sighting, quiet = await _lookup_for_ruling(drive, review) if unproven is None else (None, None)
    is_unclear = isinstance(sighting, CannotTell) and sighting.code in INCONCLUSIVE_READINGS
    contradiction = await drive.env.hooks.composite.object_to_ruling(drive, review) if unproven is None else None
    # The review may be days old, so what the ruling builds on is looked up too.
    earlier_steps = await look_up_earlier_steps(drive, {row.command_id: sighting}) if unproven is None else []
    pivot = await look_up_failed_pivot(drive) if unproven is None else None
    has_landed = pivot is not None and await is_late_pivot(drive, pivot.command_id, pivot.sighting)
    is_pivot_pending = pivot is not None and isinstance(pivot.sighting, Pending) and not drive.saga.root.is_terminal

    def journal_verdict(draft: UnitOfWork) -> None:
        if any(step.is_too_early for step in earlier_steps):
            return  # the ruling is applied once the lookup's lag has passed
        known = draft.saga.review(review_id)
        has_lost_step = record_earlier_steps(draft, earlier_steps)
        if pivot is not None:
            record_pivot_lookup(draft, pivot, "ruling", adopts=has_landed)
        refusal = (
            unproven
            or _signature_problem(drive, known)
            or contradiction
            or ruling_objection(draft, known, sighting, quiet, observable=_has_lookup(drive, review) and not is_unclear)
        )
        if refusal is None and is_pivot_pending:
            refusal = "still_pending"
        if refusal is None and has_lost_step and _sends_more(known, row, sighting) and not is_aborting(draft.saga):
            refusal = GONE  # only once, so that the operator decides with that knowledge
        if refusal == NOT_QUIESCENT and quiet and not _ruled_before_quiescence(draft, known):
            return  # quiescent by the clock, but not yet by this worker's timer: apply the ruling later
        found: dict[str, Any] = {"before": row.state}
        if sighting is not None:
            evidence = lookup_event_body(sighting, source=row.target_system, asked_at_ms=draft.now_ms, purpose="ruling")
            found["evidence"] = evidence
        if refusal is not None:
            reject_ruling(draft, known, refusal, **found)
            return
        draft.put_review(replace(known, closed_at_ms=draft.now_ms))
        record_found_batch(draft, review.command_id, sighting)
        _apply_verdict(drive, draft, known, sighting)
        _clear_review_flags(draft, review.command_id)
        _end_compensation(draft)
        journal_ruling(draft, known, **found, after=draft.row(review.command_id).state, saga=draft.root.state)

    return await drive.commit(journal_verdict)


def _sends_more(review: Review, row: Command, sighting: LookupResult | None) -> bool:
    """Whether the ruling has its step sent. Others only record what has happened, or end something."""
    if row.kind is not CommandKind.STEP or row.state is not State.NEEDS_REVIEW:
        return False
    if review.verdict == Verdict.CONTINUE:
        return not _completes_step(review, row, sighting)
    return review.verdict in (Verdict.ABSENT, Verdict.REBASE)


def _signature_problem(drive: LeasedSaga, review: Review) -> str | None:
    """Return why the ruling's signature or its signer is not accepted, or None."""
    act, people, root = signed_acts.recorded_ruling(review), drive.env.operators, drive.saga.root
    action = permissions.ruling_action(root, review, review.verdict)
    return signed_acts.signature_problem(act, people) or permissions.refusal(people, act.by, action, root)


def check_removal(drive: LeasedSaga, draft: UnitOfWork, row: Command) -> None:
    """Refuse the fence of a duplicate's removal unless a current operator's ruling names that object."""
    if not row.removes:
        return
    review = draft.saga.review(removal_review_id(row))
    why = signed_acts.act_refusal(signed_acts.recorded_ruling(review), drive.env.operators)
    if why is None and (
        review.verdict != Verdict.COMPENSATE or removal_target(row) not in removable_duplicates(review)
    ):
        why = "ruled_otherwise"
    if why is not None:
        _LOG.warning("the ruling %s of %s is not valid: %s", review.review_id, review.root_id, why)
        raise FenceRefused(FenceRefusalReason.OUT_OF_SCOPE, (why,))


def _has_lookup(drive: LeasedSaga, review: Review) -> bool:
    row = drive.saga.member(review.command_id)
    if row.kind not in (CommandKind.STEP, CommandKind.COMPENSATION):
        return False
    if (
        review.kind is ReviewKind.POISON
        and review.verdict == Verdict.ABANDON
        and not drive.saga.attempts_of(row.command_id)
    ):
        return False  # nothing was sent, and the lookup may be what crashes workers
    return drive.action(review.command_id).observe is not None


async def _lookup_for_ruling(drive: LeasedSaga, review: Review) -> tuple[LookupResult | None, float | None]:
    quiet = drive.env.doubts.remaining_s(drive.saga.open_attempts(review.command_id))
    if not _has_lookup(drive, review):
        return None, quiet
    async with drive.throttle_permit(review.command_id):
        return await drive.observe(review.command_id), quiet


def ruling_objection(
    draft: UnitOfWork, review: Review, sighting: LookupResult | None, quiet: float | None, *, observable: bool
) -> str | None:
    """Return the code of the reason to reject the ruling, or None."""
    row = draft.row(review.command_id)
    if rules_out_and_rolls_back(review, review.verdict):
        # This makes the same claim as `absent`, which a receipt disproves.
        refusal = ruling_objection(
            draft, replace(review, verdict=Verdict.ABSENT), sighting, quiet, observable=observable
        )
        if refusal is None and landed_receipt(draft.saga, row) is not None:
            return "receipt_on_record"
        return refusal
    if review.verdict == Verdict.COMPENSATE:
        return _refusal_to_remove(row, sighting, quiet)
    if review.kind in FINDINGS and review.verdict == Verdict.CONTINUE:
        return None
    if _ends_the_saga(row, review):
        may = draft.root.phase is Phase.PRE_PIVOT or _guards_only_notifications(draft, row)
        return None if may and not draft.root.is_terminal else ErrorCode.TOO_LATE
    if is_untried_compensation(review, row):
        return "not_seen_gone" if review.verdict == Verdict.PRESENT and not isinstance(sighting, Absent) else None
    if row.state is not State.NEEDS_REVIEW:
        return "no_longer_in_review"
    if isinstance(sighting, Pending):
        return "still_pending"
    return _refusal_in_review(draft, review, sighting, quiet, observable=observable)


def _refusal_in_review(
    draft: UnitOfWork, review: Review, sighting: LookupResult | None, quiet: float | None, *, observable: bool
) -> str | None:
    """Check a ruling on a step in NEEDS_REVIEW."""
    row = draft.row(review.command_id)
    in_doubt = bool(draft.saga.open_attempts(review.command_id)) or is_refusal_unconfirmed(draft.saga, row)
    match review.verdict:
        case Verdict.PRESENT:
            return "not_seen_there" if observable and not isinstance(sighting, Present) else None
        case Verdict.CONTINUE if _completes_step(review, row, sighting):
            return None
        case Verdict.ABSENT | Verdict.CONTINUE | Verdict.ABANDON if in_doubt:
            return _refusal_for_unknown_outcome(draft, review, sighting, quiet, observable=observable)
        case Verdict.ABSENT if isinstance(sighting, Absent) and landed_receipt(draft.saga, row) is not None:
            return "receipt_on_record"  # an acknowledged write is never sent again
        case Verdict.CONTINUE | Verdict.ABANDON if not observable and landed_receipt(draft.saga, row) is not None:
            return "seen_there"
        case Verdict.CONTINUE | Verdict.ABANDON if isinstance(sighting, Present) and row.kind is CommandKind.STEP:
            left = review.verdict == Verdict.ABANDON and not draft.saga.attempts_of(row.command_id)
            return None if left else "seen_there"
        case Verdict.CONTINUE if review.kind is ReviewKind.CONFLICT and isinstance(sighting, Foreign):
            return "still_in_the_way"
        case Verdict.REBASE if not isinstance(sighting, Foreign | Absent) or _cannot_rebase_on(sighting):
            return "nothing_to_rebase_on"
        case Verdict.REBASE if draft.saga.open_attempts(review.command_id) and quiet:
            return NOT_QUIESCENT
        case Verdict.ABANDON if row.effect_class is EffectClass.PIVOT and draft.root.phase is Phase.COMPLETED:
            return "already_completed"
        case _:
            return None


def _refusal_to_remove(row: Command, sighting: LookupResult | None, quiet: float | None) -> str | None:
    """A duplicate is removed only after quiescence, and only if the object to keep is visible."""
    if quiet is None or quiet > 0:
        return NOT_QUIESCENT
    if isinstance(sighting, CannotTell):
        return "cannot_be_read"
    if not isinstance(sighting, Present) or (must_keep_own_object(row) and sighting.rows == 1):
        return "not_seen_there"
    return (
        "receipt_not_seen"
        if must_keep_own_object(row) and sighting.receipt.resource_id != row.external_resource_id
        else None
    )


def _refusal_for_unknown_outcome(
    draft: UnitOfWork, review: Review, sighting: LookupResult | None, quiet: float | None, *, observable: bool
) -> str | None:
    """Check a ruling on a step with open attempts or an unconfirmed error response.

    A changed object may be our own publication, so it blocks the ruling.
    """
    row = draft.row(review.command_id)
    sent = any(attempt.cause is not AttemptCause.RECOVERY for attempt in draft.saga.open_attempts(row.command_id))
    sent = sent or is_refusal_unconfirmed(draft.saga, row)
    left = row.effect_class is not EffectClass.PIVOT or not sent or _cannot_rebase_on(sighting)
    if isinstance(sighting, Present):
        return "seen_there"
    if isinstance(sighting, Foreign) and not (left and review.verdict == Verdict.ABANDON):
        return "still_in_the_way"
    if isinstance(sighting, CannotTell) and sighting.code == STATE_CHANGED and review.verdict != Verdict.ABANDON:
        return STATE_CHANGED  # the change may be this write, and sending it again could apply it twice
    nobody_reads = not observable or _is_lookup_impossible(sighting, row)
    if isinstance(sighting, CannotTell) and sighting.unasked and not sent and review.verdict == Verdict.ABSENT:
        nobody_reads = True  # a restored pivot is looked up before it is sent, once the steps before it have run
    if isinstance(sighting, CannotTell) and not nobody_reads:
        return "cannot_be_read"
    early = nobody_reads and _ruled_before_quiescence(draft, review)
    return NOT_QUIESCENT if early or (quiet is not None and quiet > 0) else None


def _cannot_rebase_on(sighting: LookupResult | None) -> bool:
    return isinstance(sighting, Foreign) and sighting.is_no_base


def _guards_only_notifications(draft: UnitOfWork, row: Command) -> bool:
    """Whether the row is a gate that guards only notifications, because the pivot is done."""
    return row.kind is CommandKind.GATE and pivot_done(draft.saga)


def _completes_step(review: Review, row: Command, sighting: LookupResult | None) -> bool:
    """Whether the ruling completes the step: it says `present`, or the lookup found the effect."""
    if review.verdict == Verdict.PRESENT:
        return True
    if review.kind is ReviewKind.CONFLICT:
        return isinstance(sighting, Present)
    return row.kind is CommandKind.STEP and _is_complete_effect(sighting)


def _is_lookup_impossible(sighting: LookupResult | None, row: Command) -> bool:
    """Whether the lookup can never run, so the operator's check must suffice. That never applies to a pivot."""
    return isinstance(sighting, CannotTell) and sighting.unasked and row.effect_class is not EffectClass.PIVOT


def _ruled_before_quiescence(draft: UnitOfWork, review: Review) -> bool:
    """Whether the operator ruled while an attempt could still land."""
    answered = review.answered_at_ms or 0
    known = [(a.fenced_at_ms, a.quiescent_after_s) for a in draft.saga.open_attempts(review.command_id)]
    return any(after_s is not None and fenced + after_s * 1000 > answered for fenced, after_s in known)


def _apply_verdict(drive: LeasedSaga, draft: UnitOfWork, review: Review, sighting: LookupResult | None) -> None:
    command_id = review.command_id
    row = draft.row(command_id)
    if review.verdict == Verdict.COMPENSATE and not rules_out_and_rolls_back(review, review.verdict):
        _remove_duplicates(drive, draft, review, sighting)
        return
    if _ends_the_saga(row, review):
        _end_saga(draft, row)
        return
    if is_untried_compensation(review, row):
        _rule_on_untried_compensation(draft, row, review.verdict)
        return
    if review.kind in FINDINGS and (row.is_root or row.state is not State.NEEDS_REVIEW):
        if review.kind is ReviewKind.LATE_FACT:
            _close_attempts(draft, command_id)
        if review.kind is ReviewKind.STUCK and row.kind is CommandKind.GATE:
            draft.set(command_id, attempt_count=0, claim_count=0, next_retry_at_ms=draft.now_ms)
        if review.kind is ReviewKind.DRIFT and row.state is State.SUCCESS and _is_complete_effect(sighting):
            draft.set(command_id, verified_at_ms=draft.now_ms)  # someone repaired it
        return
    _rule_on_step(drive, draft, review, sighting)


def _rule_on_step(drive: LeasedSaga, draft: UnitOfWork, review: Review, sighting: LookupResult | None) -> None:
    """Move a step or compensation out of NEEDS_REVIEW."""
    command_id = review.command_id
    row = draft.row(command_id)
    match review.verdict:
        case Verdict.PRESENT | Verdict.CONTINUE if _completes_step(review, row, sighting):
            _mark_present(draft, command_id, sighting)
        case Verdict.ABSENT:
            settle_followers(draft, drive.definition, row)
            _close_attempts(draft, command_id)
            _requeue_step(draft, command_id, Trigger.RULED_ABSENT, next_retry_at_ms=draft.now_ms)
        case Verdict.COMPENSATE:
            settle_followers(draft, drive.definition, row)
            _abandon_step(draft, command_id, Abandonment.ROLL_BACK)
        case Verdict.ABANDON:
            _abandon_step(draft, command_id, abandonment_of(draft.saga, review))
        case Verdict.REBASE:
            _adopt_current_external_version(draft, command_id, sighting)
        case _:
            _continue_step(drive, draft, command_id)


def _remove_duplicates(drive: LeasedSaga, draft: UnitOfWork, review: Review, sighting: LookupResult | None) -> None:
    """Remove exactly the duplicates that the review named. Newer ones get their own review."""
    row, at = draft.row(review.command_id), drive.decision_context(draft.saga)
    plan_removals(draft, drive.definition, review, at)
    facts = newer_duplicate_facts(review, row, sighting) if isinstance(sighting, Present) else {}
    if facts:
        draft.note(row.command_id, FactType.FINDING_ADDED, {"kind": review.kind, **facts})
        open_review(draft, row.command_id, review.kind, facts, at)


def _ends_the_saga(row: Command, review: Review) -> bool:
    """Whether the ruling abandons the root, the parent of a failed nested saga, or a step that could not start."""
    begun = row.state is State.NEEDS_REVIEW
    whole = row.is_root or review.kind is ReviewKind.NESTED_SAGA_FAILED
    return review.verdict == Verdict.ABANDON and (whole or (review.kind is ReviewKind.STUCK and not begun))


def _end_saga(draft: UnitOfWork, row: Command) -> None:
    if _guards_only_notifications(draft, row):
        skip_unapproved_notifications(draft)
        return
    draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _is_complete_effect(sighting: LookupResult | None) -> bool:
    return isinstance(sighting, Present) and sighting.complete and sighting.rows == 1


def _rule_on_untried_compensation(draft: UnitOfWork, row: Command, verdict: str | None) -> None:
    """Apply a ruling on a compensation that never started: run it, mark it done or skip it."""
    if verdict == Verdict.ABANDON:
        return
    _close_attempts(draft, row.command_id)
    gone = verdict == Verdict.PRESENT
    state = CompensationState.DONE if gone else CompensationState.PENDING
    draft.set(row.command_id, compensation_state=state)
    draft.note(row.command_id, FactType.COMPENSATION_STATE, {"to": state})
    _resume_compensation(draft)


def _end_compensation(draft: UnitOfWork) -> None:
    """End a partly compensated saga once its last review is closed."""
    if draft.root.state is State.NEEDS_REVIEW and not any(r.closed_at_ms is None for r in draft.saga.reviews):
        draft.move(draft.root.command_id, Trigger.RULED_ABANDON, {"code": "not_compensated"})
        clear_finished_blockers(draft)


def _mark_present(draft: UnitOfWork, command_id: str, sighting: LookupResult | None) -> None:
    if isinstance(sighting, Present):
        settle_found_attempt(draft, command_id, sighting)
        record_receipt(draft, command_id, sighting.receipt, verified=sighting.seen)
    else:
        record_receipt(draft, command_id, RULED_RECEIPT, verified=False)
        _close_attempts(draft, command_id, RULED_PRESENT)
    draft.move(command_id, Trigger.RULED_PRESENT)
    if draft.row(command_id).effect_class is EffectClass.PIVOT and draft.root.phase is Phase.PRE_PIVOT:
        draft.phase(Phase.POST_PIVOT)
    _resume_compensation(draft)


def _close_attempts(draft: UnitOfWork, command_id: str, code: str = RULED_ABSENT) -> None:
    """Settle the step's open attempts on the operator's authority."""
    for attempt in draft.saga.open_attempts(command_id):
        draft.put_attempt(replace(attempt, settlement=AttemptSettlement.QUIET, settled_at_ms=draft.now_ms, code=code))


def _return_to_pre_pivot(draft: UnitOfWork, command_id: str) -> None:
    """Return to PRE_PIVOT because the pivot did not happen. Abort if an earlier step was abandoned meanwhile."""
    if draft.row(command_id).effect_class is not EffectClass.PIVOT or draft.root.phase is not Phase.POST_PIVOT:
        return
    draft.phase(Phase.PRE_PIVOT)
    if any(
        row.kind in (CommandKind.STEP, CommandKind.GATE) and nested.blocks_pivot(draft.saga, row)
        for row in draft.saga.members
    ):
        draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _abandon_step(draft: UnitOfWork, command_id: str, abandonment: Abandonment) -> None:
    """Fail the step or compensation, and end the saga if the step's abandonment does that."""
    _close_attempts(draft, command_id)
    draft.move(command_id, Trigger.RULED_ABANDON)
    row = draft.row(command_id)
    if row.compensates is not None:
        if not row.removes:
            draft.set(row.compensates, compensation_state=CompensationState.FAILED)
        return
    if abandonment is Abandonment.ROLL_BACK:
        if is_stopping(draft.root):  # the ruling is newer than the stop, and explicitly asks for the rollback
            draft.set(draft.root.command_id, ending=None)
        _return_to_pre_pivot(draft, command_id)
    if abandonment in (Abandonment.ROLL_BACK, Abandonment.STOP):
        draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _continue_step(drive: LeasedSaga, draft: UnitOfWork, command_id: str) -> None:
    row = draft.row(command_id)
    gate = drive.definition.part(row.command_type) if row.kind is CommandKind.GATE else None
    if gate is not None and not (isinstance(gate, CheckGate) and gate.mandatory):
        draft.move(command_id, Trigger.RULED_ACCEPT)
        return
    _requeue_step(draft, command_id, Trigger.RULED_CONTINUE, attempt_count=0, next_retry_at_ms=None, error_class=None)


def _requeue_step(draft: UnitOfWork, command_id: str, trigger: Trigger, **columns: Any) -> None:
    """Queue the step again. The ruling waives a missed schedule, but not one in the future."""
    draft.move(command_id, trigger, claim_count=0, **columns)
    if draft.row(command_id).effect_class is EffectClass.PIVOT and (draft.root.not_before_ms or 0) <= draft.now_ms:
        draft.set(draft.root.command_id, not_before_ms=None)
    _return_to_pre_pivot(draft, command_id)
    _resume_compensation(draft)


def _resume_compensation(draft: UnitOfWork) -> None:
    if draft.root.state is State.NEEDS_REVIEW:
        draft.move(draft.root.command_id, Trigger.RULED_COMPENSATE)


def _adopt_current_external_version(draft: UnitOfWork, command_id: str, sighting: LookupResult | None) -> None:
    """Make the current external version the expected one, settle open attempts and require a new approval."""
    found = sighting.receipt if isinstance(sighting, Foreign | Absent) else None
    _close_attempts(draft, command_id, REBASED)
    void_approvals(draft, "rebase")
    draft.move(
        command_id,
        Trigger.RULED_CONTINUE,
        expected_version=found.version if found is not None else None,
        attempt_count=0,
        claim_count=0,
        next_retry_at_ms=None,
    )
    _return_to_pre_pivot(draft, command_id)
    _resume_compensation(draft)


def _clear_review_flags(draft: UnitOfWork, command_id: str) -> None:
    """Clear the review flags once no review is open."""
    still_open = [r for r in draft.saga.reviews if r.closed_at_ms is None]
    if not any(r.command_id == command_id for r in still_open):
        draft.set(command_id, human_review_required=False)
    if not still_open:
        draft.set(draft.root.command_id, human_review_required=False)
        if not draft.saga.is_removing_duplicate:
            draft.unblock(Blocker.FINDING_OPEN)
