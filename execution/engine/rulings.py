"""Carrying out a person's ruling: only a worker does it, with a fresh read-back, and refuses what the facts contradict.

A ruling is requested on the review (verdict, operator, reason, signature) and carried out here, because only workers
hold credentials. The signature is judged again, because a row is no proof of who wrote it. A ruling obeys quiescence
like everything else, and it is a question put to reality before it is an answer: `absent` while the effect is there,
or `present` while it is not, is refused and stays open.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from typing import Any, Final

from execution.core.apply import (
    REBASED,
    RULED_ABSENT,
    landed_receipt,
    record_receipt,
    settle_found,
    sighting_body,
    void_approvals,
)
from execution.core.command import Command, Review
from execution.core.compensation import plan_removals
from execution.core.duplicates import further, removable, removed_by, ruled_in, stands
from execution.core.events import Fact
from execution.core.next_action import Next, ended, open_review, reject_ruling, ruled
from execution.core.outcomes import Absent, CannotTell, Foreign, Present, Receipt, Sighting
from execution.core.stale_gates import pivot_done, tell_nobody
from execution.core.states import (
    Blocker,
    Cause,
    CompensationState,
    EffectClass,
    Kind,
    Phase,
    ReviewKind,
    Settlement,
    State,
    Verdict,
)
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.core.verdicts import FINDINGS, untried
from execution.engine.leased_saga import LeasedSaga
from execution.policy import signed_acts
from execution.store.errors import FenceRefused, Refusal

_LOG: Final = logging.getLogger("remit.rulings")
NOT_QUIESCENT: Final = "not_quiescent"


async def apply_ruling(drive: LeasedSaga, review_id: str) -> Next:
    """Carry out the ruling that was requested on that review, or refuse it with the reason journaled."""
    review = drive.saga.review(review_id)
    row = drive.saga.member(review.command_id)
    unproven = _unproven(drive, review)
    sighting, quiet = await _evidence(drive, review) if unproven is None else (None, None)

    def change(draft: UnitOfWork) -> None:
        known = draft.saga.review(review_id)
        refusal = (
            unproven
            or _unproven(drive, known)
            or objection(draft, known, sighting, quiet, observable=_observable(drive, review))
        )
        if refusal == NOT_QUIESCENT and quiet and not _looked_early(draft, known):
            return  # it is over by the clock, and this worker has yet to see that for itself: the answer waits
        found: dict[str, Any] = {"before": row.state}
        if sighting is not None:
            evidence = sighting_body(sighting, source=row.target_system, asked_at_ms=draft.now_ms, purpose="ruling")
            found["evidence"] = evidence
        if refusal is not None:
            reject_ruling(draft, known, refusal, **found)
            return
        draft.put_review(replace(known, closed_at_ms=draft.now_ms))
        _carry_out(drive, draft, known, sighting)
        _lower_flags(draft, review.command_id)
        _end_unwinding(draft)
        ruled(draft, known, **found, after=draft.row(review.command_id).state, saga=draft.root.state)

    return await drive.commit(change)


def _unproven(drive: LeasedSaga, review: Review) -> str | None:
    """Why it is no ruling of a person who may rule; None when it is."""
    return signed_acts.refused(signed_acts.ruling_of(review), drive.env.operators)


def check_removal(drive: LeasedSaga, draft: UnitOfWork, row: Command) -> None:
    """What removes an object that is one too many does so on the word of a person who may still rule."""
    if not row.removes:
        return
    review = draft.saga.review(ruled_in(row))
    why = signed_acts.refused(signed_acts.ruling_of(review), drive.env.operators)
    if why is None and (review.verdict != Verdict.COMPENSATE or removed_by(row) not in removable(review)):
        why = "ruled_otherwise"
    if why is not None:
        _LOG.warning("the ruling %s of %s does not count: %s", review.review_id, review.root_id, why)
        raise FenceRefused(Refusal.OUT_OF_SCOPE, (why,))


def _observable(drive: LeasedSaga, review: Review) -> bool:
    row = drive.saga.member(review.command_id)
    if row.kind not in (Kind.STEP, Kind.COMPENSATION):
        return False
    if (
        review.kind is ReviewKind.POISON
        and review.verdict == Verdict.ABANDON
        and not drive.saga.attempts_of(row.command_id)
    ):
        return False  # never sent: nothing is there, and looking may be what ends its workers
    return drive.action(review.command_id).observe is not None


async def _evidence(drive: LeasedSaga, review: Review) -> tuple[Sighting | None, float | None]:
    quiet = drive.env.doubts.remaining_s(drive.saga.open_attempts(review.command_id))
    if not _observable(drive, review):
        return None, quiet
    async with drive.turn(review.command_id):
        return await drive.observe(review.command_id), quiet


def objection(
    draft: UnitOfWork, review: Review, sighting: Sighting | None, quiet: float | None, *, observable: bool
) -> str | None:
    """Why the facts do not allow it; None when they do."""
    row = draft.row(review.command_id)
    if review.verdict == Verdict.COMPENSATE:
        return _refusal_to_remove(row, sighting, quiet)
    if review.kind in FINDINGS and review.verdict == Verdict.CONTINUE:
        return None
    if _ends_the_saga(row, review):
        may = draft.root.phase is Phase.PRE_PIVOT or _only_tells(draft, row)
        return None if may and not draft.root.is_terminal else "too_late"
    if untried(review, row):
        return "not_seen_gone" if review.verdict == Verdict.PRESENT and not isinstance(sighting, Absent) else None
    if row.state is not State.NEEDS_REVIEW:
        return "no_longer_in_review"
    return _refusal_in_review(draft, review, sighting, quiet, observable=observable)


def _refusal_in_review(
    draft: UnitOfWork, review: Review, sighting: Sighting | None, quiet: float | None, *, observable: bool
) -> str | None:
    """While the step itself waits for the answer."""
    row = draft.row(review.command_id)
    match review.verdict:
        case Verdict.PRESENT:
            return "not_seen_there" if observable and not isinstance(sighting, Present) else None
        case Verdict.CONTINUE if _counts_as_there(review, row, sighting):
            return None
        case Verdict.ABSENT | Verdict.CONTINUE | Verdict.ABANDON if draft.saga.open_attempts(review.command_id):
            return _refusal_in_doubt(draft, review, sighting, quiet, observable=observable)
        case Verdict.CONTINUE | Verdict.ABANDON if not observable and landed_receipt(draft.saga, row) is not None:
            return "seen_there"
        case Verdict.CONTINUE | Verdict.ABANDON if isinstance(sighting, Present) and row.kind is Kind.STEP:
            left = review.verdict == Verdict.ABANDON and not draft.saga.attempts_of(row.command_id)
            return None if left else "seen_there"
        case Verdict.CONTINUE if review.kind is ReviewKind.CONFLICT and isinstance(sighting, Foreign):
            return "still_in_the_way"
        case Verdict.REBASE if not isinstance(sighting, Foreign | Absent) or _is_no_base(sighting):
            return "nothing_to_rebase_on"
        case Verdict.REBASE if draft.saga.open_attempts(review.command_id) and quiet:
            return NOT_QUIESCENT
        case Verdict.ABANDON if row.effect_class is EffectClass.PIVOT and draft.root.phase is Phase.COMPLETED:
            return "already_completed"
        case _:
            return None


def _refusal_to_remove(row: Command, sighting: Sighting | None, quiet: float | None) -> str | None:
    """Nothing goes while another could still come, nor while the object that is to stay is not seen beside it."""
    if quiet is None or quiet > 0:
        return NOT_QUIESCENT
    if isinstance(sighting, CannotTell):
        return "cannot_be_read"
    if not isinstance(sighting, Present) or (stands(row) and sighting.rows == 1):
        return "not_seen_there"
    return "receipt_not_seen" if stands(row) and sighting.receipt.resource_id != row.external_resource_id else None


def _refusal_in_doubt(
    draft: UnitOfWork, review: Review, sighting: Sighting | None, quiet: float | None, *, observable: bool
) -> str | None:
    """While an attempt may still land. What we sent to make public may be what is there, changed since: it stays."""
    row = draft.row(review.command_id)
    sent = any(attempt.cause is not Cause.RECOVERY for attempt in draft.saga.open_attempts(row.command_id))
    left = row.effect_class is not EffectClass.PIVOT or not sent or _is_no_base(sighting)
    if isinstance(sighting, Present):
        return "seen_there"
    if isinstance(sighting, Foreign) and not (left and review.verdict == Verdict.ABANDON):
        return "still_in_the_way"
    nobody_reads = not observable or _unasked(sighting, row)
    if isinstance(sighting, CannotTell) and not nobody_reads:
        return "cannot_be_read"
    early = nobody_reads and _looked_early(draft, review)
    return NOT_QUIESCENT if early or (quiet is not None and quiet > 0) else None


def _is_no_base(sighting: Sighting | None) -> bool:
    return isinstance(sighting, Foreign) and sighting.is_no_base


def _only_tells(draft: UnitOfWork, row: Command) -> bool:
    """Whether it is a gate behind which, after the pivot, only messages are left."""
    return row.kind is Kind.GATE and pivot_done(draft.saga)


def _counts_as_there(review: Review, row: Command, sighting: Sighting | None) -> bool:
    """It was ruled present, or what was in the way is the effect itself, or what had failed is there now, whole."""
    if review.verdict == Verdict.PRESENT:
        return True
    if review.kind is ReviewKind.CONFLICT:
        return isinstance(sighting, Present)
    return row.kind is Kind.STEP and _whole(sighting)


def _unasked(sighting: Sighting | None, row: Command) -> bool:
    """What the question needs is missing for good: only the person can look. What is public is never left to that."""
    return isinstance(sighting, CannotTell) and sighting.unasked and row.effect_class is not EffectClass.PIVOT


def _looked_early(draft: UnitOfWork, review: Review) -> bool:
    """Nobody can read it back but the person, and when they answered, something could still land."""
    answered = review.answered_at_ms or 0
    known = [(a.fenced_at_ms, a.quiescent_after_s) for a in draft.saga.open_attempts(review.command_id)]
    return any(after_s is not None and fenced + after_s * 1000 > answered for fenced, after_s in known)


def _carry_out(drive: LeasedSaga, draft: UnitOfWork, review: Review, sighting: Sighting | None) -> None:
    command_id = review.command_id
    row = draft.row(command_id)
    if review.verdict == Verdict.COMPENSATE:
        _remove(drive, draft, review, sighting)
        return
    if _ends_the_saga(row, review):
        _end(draft, row)
        return
    if untried(review, row):
        _rule_untried(draft, row, review.verdict)
        return
    if review.kind in FINDINGS and (row.is_root or row.state is not State.NEEDS_REVIEW):
        if review.kind is ReviewKind.LATE_FACT:
            _close_attempts(draft, command_id)
        if review.kind is ReviewKind.STUCK and row.kind is Kind.GATE:
            draft.set(command_id, attempt_count=0, claim_count=0, next_retry_at_ms=draft.now_ms)
        if review.kind is ReviewKind.DRIFT and row.state is State.SUCCESS and _whole(sighting):
            draft.set(command_id, verified_at_ms=draft.now_ms)  # somebody mended it: it is what was asked for again
        return
    match review.verdict:
        case Verdict.PRESENT | Verdict.CONTINUE if _counts_as_there(review, row, sighting):
            _present(draft, command_id, sighting)
        case Verdict.ABSENT:
            _close_attempts(draft, command_id)
            _restart(draft, command_id, Trigger.RULED_ABSENT, next_retry_at_ms=draft.now_ms)
        case Verdict.ABANDON:
            _abandon(draft, command_id)
        case Verdict.REBASE:
            _rebase(draft, command_id, sighting)
        case _:
            _continue(drive, draft, command_id)


def _remove(drive: LeasedSaga, draft: UnitOfWork, review: Review, sighting: Sighting | None) -> None:
    """Exactly what the person was told of goes. What has come since is a question of its own."""
    row, at = draft.row(review.command_id), drive.horizon(draft.saga)
    plan_removals(draft, drive.definition, review, at)
    facts = further(review, row, sighting) if isinstance(sighting, Present) else {}
    if facts:
        draft.note(row.command_id, Fact.FINDING_ADDED, {"kind": review.kind, **facts})
        open_review(draft, row.command_id, review.kind, facts, at)


def _ends_the_saga(row: Command, review: Review) -> bool:
    """Giving up on the whole, or on a step that could not even be begun: there is nothing to rule about it alone."""
    begun = row.state is State.NEEDS_REVIEW
    return review.verdict == Verdict.ABANDON and (row.is_root or (review.kind is ReviewKind.STUCK and not begun))


def _end(draft: UnitOfWork, row: Command) -> None:
    if _only_tells(draft, row):
        tell_nobody(draft)
        return
    draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _whole(sighting: Sighting | None) -> bool:
    return isinstance(sighting, Present) and sighting.complete and sighting.rows == 1


def _rule_untried(draft: UnitOfWork, row: Command, verdict: str | None) -> None:
    """The person answers for the open attempts: undo it now, it is gone already, or leave it."""
    if verdict == Verdict.ABANDON:
        return
    _close_attempts(draft, row.command_id)
    gone = verdict == Verdict.PRESENT
    state = CompensationState.DONE if gone else CompensationState.PENDING
    draft.set(row.command_id, compensation_state=state)
    draft.note(row.command_id, Fact.COMPENSATION_STATE, {"to": state})
    _resume_unwinding(draft)


def _end_unwinding(draft: UnitOfWork) -> None:
    """What a person left is left: with the last answer, whatever it was about, the unwinding ends and says so."""
    if draft.root.state is State.NEEDS_REVIEW and not any(r.closed_at_ms is None for r in draft.saga.reviews):
        draft.move(draft.root.command_id, Trigger.RULED_ABANDON, {"code": "not_compensated"})
        ended(draft)


def _present(draft: UnitOfWork, command_id: str, sighting: Sighting | None) -> None:
    if isinstance(sighting, Present):
        settle_found(draft, command_id, sighting)
        record_receipt(draft, command_id, sighting.receipt, verified=sighting.seen)
    else:
        record_receipt(draft, command_id, Receipt(resource_id="ruled", data={"ruled": True}), verified=False)
        _close_attempts(draft, command_id)
    draft.move(command_id, Trigger.RULED_PRESENT)
    if draft.row(command_id).effect_class is EffectClass.PIVOT and draft.root.phase is Phase.PRE_PIVOT:
        draft.phase(Phase.POST_PIVOT)
    _resume_unwinding(draft)


def _close_attempts(draft: UnitOfWork, command_id: str, code: str = RULED_ABSENT) -> None:
    """A person answered for them after quiescence; they leave the watch list with that on record."""
    for attempt in draft.saga.open_attempts(command_id):
        draft.put_attempt(replace(attempt, settlement=Settlement.QUIET, settled_at_ms=draft.now_ms, code=code))


def _back_before_pivot(draft: UnitOfWork, command_id: str) -> None:
    """Nothing is public after all; where an earlier step was given up meanwhile, nothing can follow it either."""
    if draft.row(command_id).effect_class is not EffectClass.PIVOT or draft.root.phase is not Phase.POST_PIVOT:
        return
    draft.phase(Phase.PRE_PIVOT)
    if any(row.kind in (Kind.STEP, Kind.GATE) and row.state is State.FAILED for row in draft.saga.members):
        draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _abandon(draft: UnitOfWork, command_id: str) -> None:
    """Before the pivot the saga unwinds; after it only this step is given up, and the ending says so."""
    _close_attempts(draft, command_id)
    draft.move(command_id, Trigger.RULED_ABANDON)
    _back_before_pivot(draft, command_id)
    row = draft.row(command_id)
    if row.compensates is not None:
        if not row.removes:
            draft.set(row.compensates, compensation_state=CompensationState.FAILED)
        return
    if draft.root.phase is Phase.PRE_PIVOT:
        draft.set(draft.root.command_id, ending=draft.root.ending or "abandoned")


def _continue(drive: LeasedSaga, draft: UnitOfWork, command_id: str) -> None:
    if draft.row(command_id).kind is Kind.GATE:
        draft.move(command_id, Trigger.RULED_ACCEPT)
        return
    _restart(draft, command_id, Trigger.RULED_CONTINUE, attempt_count=0, next_retry_at_ms=None, error_class=None)


def _restart(draft: UnitOfWork, command_id: str, trigger: Trigger, **columns: Any) -> None:
    """It is done again, and now: nobody is asked once more whether it is too late."""
    draft.move(command_id, trigger, claim_count=0, **columns)
    if draft.row(command_id).effect_class is EffectClass.PIVOT and (draft.root.not_before_ms or 0) <= draft.now_ms:
        draft.set(draft.root.command_id, not_before_ms=None)
    _back_before_pivot(draft, command_id)
    _resume_unwinding(draft)


def _resume_unwinding(draft: UnitOfWork) -> None:
    if draft.root.state is State.NEEDS_REVIEW:
        draft.move(draft.root.command_id, Trigger.RULED_COMPENSATE)


def _rebase(draft: UnitOfWork, command_id: str, sighting: Sighting | None) -> None:
    """What is there now becomes what is expected, and is to be approved anew. What we had sent is answered for."""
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
    _back_before_pivot(draft, command_id)
    _resume_unwinding(draft)


def _lower_flags(draft: UnitOfWork, command_id: str) -> None:
    """Nothing asks for a person any more once the last open question is answered."""
    still_open = [r for r in draft.saga.reviews if r.closed_at_ms is None]
    if not any(r.command_id == command_id for r in still_open):
        draft.set(command_id, human_review_required=False)
    if not still_open:
        draft.set(draft.root.command_id, human_review_required=False)
        if not draft.saga.removing:
            draft.unblock(Blocker.FINDING_OPEN)


# Former names, kept for compatibility.
rule = apply_ruling
