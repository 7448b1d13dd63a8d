"""The actions that a saga can need next, and the operations on claims and reviews that all its phases share."""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.command import Command, Review, SagaState
from execution.core.events import FactType, canonical
from execution.core.frozen import fast_init
from execution.core.left_unknown import no_lookup_can_settle
from execution.core.outcomes import NO_BASE
from execution.core.states import Blocker, EffectClass, ReviewKind, State, Verdict
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.core.windows import NONE, FreezeWindows

WAITING: Final = frozenset({State.NEEDS_REVIEW, State.CONFLICT})
UNSTARTED: Final = frozenset({State.AUTHORIZED, State.QUEUED, State.RETRY_PENDING})


@dataclass(frozen=True, slots=True, kw_only=True)
class Execute:
    """Attempt a DISPATCHING step."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class VerifyReceipt:
    """Read back a RUNNING step that has a receipt."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Reconcile:
    """Resolve a step's unknown outcome."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckNow:
    """Run a check gate."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class AskApproval:
    """Request approval for the guarded step."""

    command_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Watch:
    """Recheck for duplicates now that the steps' open attempts are quiescent."""

    command_ids: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class RunAddedSteps:
    """Start or follow the steps that an operator has added after the pivot."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """Wait until that time (Unix ms), or for an outside event if it is None."""

    until_ms: int | None


Next = Execute | VerifyReceipt | Reconcile | CheckNow | AskApproval | Watch | RunAddedSteps | Wait


def no_evidence(command_id: str) -> Mapping[str, str]:
    return {}


@fast_init
@dataclass(frozen=True, kw_only=True)
class DecisionContext:
    """The time, throttle state and settings that the pure core needs.

    quiet_at_ms: when each step's open attempts are quiescent, None if unknown. closed: paused systems and the end of
    each pause. full, crowded: the same for systems whose queue is full for new work or for lookups. excepted: steps
    that an operator allows during the freeze `windows`.

    By command id: evidence is what an operator should search for, expects whether the step checks a version that a
    ruling can rebase, and shared whether other commands write the same object.
    """

    now_ms: int
    quiet_at_ms: dict[str, int | None]
    new_id: Callable[[str], str]
    claims_max: int
    review_owner: str
    closed: Mapping[str, int] = field(default_factory=dict)
    full: Mapping[str, int] = field(default_factory=dict)
    crowded: Mapping[str, int] = field(default_factory=dict)
    windows: FreezeWindows = NONE
    excepted: Collection[str] = ()
    evidence: Callable[[str], Mapping[str, str]] = no_evidence
    expects: Callable[[str], bool] = bool
    shared: Callable[[str], bool] = bool
    rechecked: Callable[[str], bool] = lambda command_id: False

    def paused_until(self, pace: str | None, *, new: bool) -> int | None:
        """Return when the system can take new work (or a lookup, unless `new`), or None if it can now."""
        if pace is None:
            return None
        until = max(self.closed.get(pace, 0), (self.full if new else self.crowded).get(pace, 0))
        return until if until > self.now_ms else None


def wait_for_system(
    draft: UnitOfWork, command_id: str, pace: str | None, at: DecisionContext, *, new: bool
) -> int | None:
    """Return when the step's system accepts requests again, or None if it does now.

    A step held back by an open circuit breaker is waiting for an outage although it sent nothing. That is recorded so
    that its status can say so.
    """
    if pace in at.closed:
        draft.begin_outage(command_id)
    return at.paused_until(pace, new=new)


def review_only_context(now_ms: int, new_id: Callable[[str], str], review_owner: str) -> DecisionContext:
    """Return a minimal context for callers that only open reviews."""
    return DecisionContext(
        now_ms=now_ms,
        quiet_at_ms={},
        new_id=new_id,
        claims_max=0,
        review_owner=review_owner,
    )


def claimed_too_often(row: Command, at: DecisionContext) -> bool:
    """Whether the step has crashed enough workers to be quarantined."""
    return row.claim_count - row.attempt_count >= at.claims_max


def begin_dispatch(draft: UnitOfWork, command_id: str, at: DecisionContext, body: dict[str, Any] | None = None) -> bool:
    """Move the step to DISPATCHING. Return False if it must be quarantined instead."""
    row = draft.row(command_id)
    if claimed_too_often(row, at):
        return False
    if row.state is State.AUTHORIZED:
        draft.move(command_id, Trigger.ENQUEUED)
    elif row.state is State.RETRY_PENDING:
        draft.move(command_id, Trigger.DUE)
    draft.move(
        command_id,
        Trigger.CLAIMED,
        body,
        claim_count=row.claim_count + 1,
        started_at_ms=row.started_at_ms or at.now_ms,
        lease_epoch=draft.root.lease_epoch,
        next_retry_at_ms=None,
        next_check_at_ms=None,
    )
    return True


def release_held_steps(draft: UnitOfWork) -> None:
    """Make the steps that were refused at their fence due now."""
    for row in draft.saga.members:
        if row.state is State.QUEUED and row.next_retry_at_ms is not None:
            draft.set(row.command_id, next_retry_at_ms=draft.now_ms)


def clear_finished_blockers(draft: UnitOfWork) -> None:
    """Clear an ended saga's blockers, except for open findings. It is no longer overdue."""
    close_overdue_reviews(draft, ("deadline_passed", NO_WORKER), draft.root.ending or "ended")
    for blocker in sorted(draft.root.blocked_by - {Blocker.FINDING_OPEN}):
        draft.unblock(blocker)


def close_overdue_reviews(draft: UnitOfWork, causes: tuple[str, ...], reason: str) -> None:
    """Close the root's reviews if all have one of these causes, and nobody has ruled on them."""
    if not draft.root.human_review_required:
        return
    waiting = [review for review in draft.saga.reviews if review.closed_at_ms is None]
    if waiting and all(review.cause in causes and review.verdict is None for review in waiting):
        close_reviews(draft, draft.root.command_id, reason)


def open_review(
    draft: UnitOfWork, command_id: str, kind: ReviewKind, facts: dict[str, Any], at: DecisionContext
) -> None:
    """Open a review unless the step has an open one of that kind. A repeated review lists the earlier rulings."""
    if any(r.command_id == command_id and r.kind is kind and r.closed_at_ms is None for r in draft.saga.reviews):
        return
    if kind in (ReviewKind.OUTCOME_UNKNOWN, ReviewKind.COMPENSATION_FAILED):
        facts = {**at.evidence(command_id), **facts}
    facts = {**facts, **_earlier_rulings(draft, command_id, kind)}
    review = Review(
        review_id=at.new_id("rev"),
        root_id=draft.root.command_id,
        command_id=command_id,
        kind=kind,
        facts=canonical(facts),
        verdicts=",".join(_offered_verdicts(draft.saga, draft.row(command_id), kind, facts, at)),
        opened_at_ms=at.now_ms,
        owner=at.review_owner,
    )
    draft.put_review(review)
    draft.set(command_id, human_review_required=True)
    draft.set(draft.root.command_id, human_review_required=True)
    draft.note(command_id, FactType.REVIEW_OPENED, {"review_id": review.review_id, "kind": kind, "facts": facts})


def close_reviews(draft: UnitOfWork, command_id: str, reason: str) -> None:
    """Close the command's reviews because they no longer need a ruling."""
    for review in draft.saga.reviews:
        if review.command_id == command_id and review.closed_at_ms is None:
            closed = replace(review, closed_at_ms=draft.now_ms, closed_by="remit", verdict=Verdict.ABANDON)
            draft.put_review(replace(closed, reason=reason))
    draft.set(command_id, human_review_required=False)
    if all(review.closed_at_ms is not None for review in draft.saga.reviews):
        draft.set(draft.root.command_id, human_review_required=False)
        draft.unblock(Blocker.FINDING_OPEN)


def journal_ruling(draft: UnitOfWork, review: Review, **found: Any) -> None:
    """Journal a ruling and its result."""
    body = {"review_id": review.review_id, "verdict": review.verdict, "by": review.closed_by, "reason": review.reason}
    told = {"at_ms": review.answered_at_ms, "signature": review.signature}
    draft.note(review.command_id, FactType.RULED, body | told | found)


def reject_ruling(draft: UnitOfWork, review: Review, code: str, **found: Any) -> None:
    """Journal the ruling as rejected and leave the review open."""
    journal_ruling(draft, review, **found, refused=code)
    asked = replace(review, verdict=None, closed_by=None, answered_at_ms=None, signature=None)
    draft.put_review(replace(asked, reason=f"refused: {code}"))


def _earlier_rulings(draft: UnitOfWork, command_id: str, kind: ReviewKind) -> dict[str, str]:
    """Return the earlier rulings on this step and kind of review, except for informational kinds."""
    same = [r for r in draft.saga.reviews if r.command_id == command_id and r.kind is kind and r.signature]
    said = [str(review.verdict) for review in same]
    return {"answered_before": ", ".join(said)} if said and kind not in NOTED else {}


def _offered_verdicts(
    saga: SagaState, row: Command, kind: ReviewKind, facts: Mapping[str, Any], at: DecisionContext
) -> tuple[str, ...]:
    """Return the allowed verdicts. `rebase` needs an object of ours with a version.

    `compensate` needs a removable duplicate, or a pivot that `abandon` would leave unknown and steps to roll back.
    """
    if kind is ReviewKind.OUTCOME_UNKNOWN and row.effect_class is EffectClass.PIVOT:
        can_roll_back = any(step.effect_class is EffectClass.COMPENSABLE for step in saga.members)
        if can_roll_back and no_lookup_can_settle(saga, row):
            return ("present", "absent", "compensate", "abandon")
    if kind is ReviewKind.CONFLICT and (facts.get("code") in NO_BASE or not at.expects(row.command_id)):
        return tuple(verdict for verdict in VERDICTS[kind] if verdict != Verdict.REBASE)
    may_go = kind is ReviewKind.DUPLICATE and facts.get("extra") and row.effect_class is EffectClass.COMPENSABLE
    return ("compensate", *VERDICTS[kind]) if may_go else VERDICTS[kind]


NO_WORKER: Final = ErrorCode.DUE_AND_NOT_DONE
"""The cause of an audit's review of a command that was due, and that no worker took up."""
NOTED: Final = frozenset({ReviewKind.DRIFT, ReviewKind.DUPLICATE, ReviewKind.LATE_FACT})
"""Informational reviews, about effects that stay as they are."""

VERDICTS: Final[dict[ReviewKind, tuple[str, ...]]] = {
    ReviewKind.VALIDATION_FINDINGS: ("continue", "abandon"),
    ReviewKind.CONFLICT: ("rebase", "continue", "abandon"),
    ReviewKind.OUTCOME_UNKNOWN: ("present", "absent", "abandon"),
    ReviewKind.PERMANENT_FAILURE: ("continue", "abandon"),
    ReviewKind.DEAD_LETTER: ("continue", "abandon"),
    ReviewKind.COMPENSATION_FAILED: ("present", "continue", "abandon"),
    ReviewKind.POISON: ("continue", "abandon"),
    ReviewKind.DRIFT: ("continue",),
    ReviewKind.DUPLICATE: ("continue",),
    ReviewKind.STUCK: ("continue", "abandon"),
    ReviewKind.GHOST_RUNNING: ("continue", "abandon"),
    ReviewKind.LATE_FACT: ("continue",),
    ReviewKind.NESTED_SAGA_FAILED: ("continue", "abandon"),
    ReviewKind.REVOKED_AFTER_PIVOT: ("continue", "abandon"),
}


def forward_rows(saga: SagaState) -> tuple[Command, ...]:
    return tuple([row for row in saga.members if row.compensates is None])


def steps_to_compensate(saga: SagaState) -> tuple[Command, ...]:
    """Return the successful compensable steps, newest first.

    An effect adopted without any attempt is left alone. It may belong to a command that a restored journal has lost.
    """
    done = [
        row
        for row in forward_rows(saga)
        if row.effect_class is EffectClass.COMPENSABLE
        and row.state is State.SUCCESS
        and not row.is_skipped
        and saga.attempts_of(row.command_id)
    ]
    return tuple(reversed(done))


def has_failed(row: Command) -> bool:
    return row.state is State.FAILED


def earliest(times: list[int | None]) -> int | None:
    known = [time for time in times if time is not None]
    return min(known) if known else None
