"""Decides what a step does after a response or a lookup. The caller commits the `StepDecision`.

A transient failure is retried: by time during an outage (see `outage`), otherwise by count. An unknown outcome is
reconciled. An error response to a write is confirmed by a lookup. A permanent failure leads to compensation before the
pivot and to a review after it. Anything ambiguous or high-risk goes to review.

Two rules always hold: a step is never given up while one of its attempts is unproven, and a recorded receipt outranks a
lookup that finds nothing.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, assert_never

from _remit.error_codes import ErrorCode
from execution.core.calls.preview_limit import TOO_LARGE
from execution.core.decisions.duplicates import count_duplicates
from execution.core.decisions.outage import backoff_s, is_misconfigured, is_outage
from execution.core.definition import OnRefused
from execution.core.frozen import fast_init
from execution.core.outcomes import (
    BASE_CHANGED,
    PENDING,
    Absent,
    CannotTell,
    Failed,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Pending,
    Present,
    Receipt,
    Refused,
    Unsent,
    WriteOutcome,
)
from execution.core.retry import RetryPolicy, bounded_retry_after_s
from execution.core.states import EffectClass, ResendPolicy, ReviewKind
from execution.core.transitions import Trigger as T

PENDING_POLL_MIN_S: Final = 1.0
PENDING_POLL_MAX_S: Final = 300.0

_FEW_TRIES: Final = frozenset({ErrorCode.UPLOAD_NOT_STORED})
"""Refusals that either pass within seconds or need an administrator, so waiting as for an outage would not help."""


@fast_init
@dataclass(frozen=True, kw_only=True)
class StepState:
    """What the decisions need to know about a step.

    attempts: tries that count against the limit, including the current one. looks: lookups of the current unknown
    outcome. unproven: other attempts that are still open. landed: the recorded receipt. refusal: the error response to
    the latest attempt, if a lookup can check it.

    Measured when the read began, in seconds, None if unknown: quiet_in_s until all open attempts are quiescent,
    shown_in_s until reads include this step's writes, fresh_in_s until they include the whole saga's.

    abandon: the saga is aborting. forward_only: the pivot has passed its fence. mends: the action can repair a partial
    write. window_open: the retry window has not ended. outage_s: how long the step has waited for its system.
    """

    effect: EffectClass
    repeat: ResendPolicy
    retry: RetryPolicy
    looks_policy: RetryPolicy
    on_refused: OnRefused
    on_exhausted: OnRefused
    observable: bool
    compensation: bool
    attempts: int
    looks: int = 0
    unproven: int = 0
    quiet_in_s: float | None = 0.0
    shown_in_s: float | None = 0.0
    fresh_in_s: float = 0.0
    landed: Receipt | None = None
    abandon: bool = False
    forward_only: bool = False
    adopts: bool = True
    mends: bool = False
    window_open: bool = False
    outage_s: float = 0.0
    refusal: Refused | None = None
    unverified: bool = False
    found_absent: bool = False
    """Whether reconciliation has just shown that the latest attempt had no effect."""
    lag_in_s: float = 0.0
    """Seconds until the declared lookup lag of the open attempts has passed."""
    sent_s: float = 0.0
    """Seconds since the latest attempt, or since the step started if it has made none."""
    completes: bool = False
    """Whether its repair need not wait for earlier requests, because the system applies the write only once."""
    failed_before: bool = False
    """Whether a `Failed` lookup result may describe earlier work instead of the current attempt."""
    key_expired: bool = False
    """Whether the step would be repeatable if the system still knew its idempotency key."""

    def waits_for_lookup(self, failed: CannotTell) -> bool:
        """Whether the step keeps waiting for a lookup that could not answer."""
        return self.waits_out_outage(failed.code) or (self.window_open and failed.outage)

    def waits_out_outage(self, code: str) -> bool:
        """Whether the error is an outage that the step still waits out."""
        return self.window_open and is_outage(code)

    def is_transient(self, refused: Refused) -> bool:
        """Whether the refused request is worth sending again."""
        return refused.failure is FailureClass.TRANSIENT or (self.window_open and is_misconfigured(refused.code))


@fast_init
@dataclass(frozen=True, kw_only=True)
class StepDecision:
    """What to commit next.

    moves: state transitions, in order. proceed: go on to the fence. retry_in_s: when the step is due again. review: the
    review to open. unwind: compensate the saga. finding: a review that leaves the step successful. facts: details for
    the review. again: confirm with a second lookup. outage: the failure is charged to the retry window.
    """

    moves: tuple[T, ...] = ()
    proceed: bool = False
    receipt: Receipt | None = None
    verified: bool = True
    failure: FailureClass | None = None
    code: str | None = None
    retry_in_s: float | None = None
    review: ReviewKind | None = None
    unwind: bool = False
    finding: ReviewKind | None = None
    difference: tuple[str, ...] = ()
    again: bool = False
    facts: Mapping[str, Any] = field(default_factory=dict)
    outage: bool = False
    work_failed: bool = False
    """The system accepted the write and then reported that it failed, so its receipt no longer counts."""
    skipped: bool = False
    """The step succeeds because it has nothing to write."""


def after_response(at: StepState, answer: WriteOutcome, jitter: float) -> StepDecision:
    """Decide for a RUNNING step whose write has ended."""
    match answer:
        case Landed(receipt=receipt):
            return StepDecision(
                moves=() if at.observable else (T.SUCCEEDED,), receipt=receipt, verified=not at.unverified
            )
        case Unsent(code=code) | Refused(code=code) if at.landed is not None:
            return _decision_for_unknown_outcome(code, outage=at.waits_out_outage(code))
        case Unsent(code=code, retry_after_s=asked):
            return _retry_or_fail(at, code, asked, jitter, outage=True)
        case Refused(code=code) if code in _FEW_TRIES and at.is_transient(answer) and not at.retry.allows(at.attempts):
            return after_response(at, replace(answer, failure=FailureClass.PERMANENT), jitter)
        case Refused(code=code, retry_after_s=asked) if at.is_transient(answer):
            # The lookup before the next attempt must be late enough to see this write, should it have been applied.
            wait_s = max(bounded_retry_after_s(asked), at.fresh_in_s if at.refusal else 0.0)
            return _retry_or_fail(at, code, wait_s, jitter, outage=code not in _FEW_TRIES)
        case Refused(failure=FailureClass.UNKNOWN, code=code) | Lost(code=code):
            return _decision_for_unknown_outcome(
                code, outage=at.unproven > 0 and at.waits_out_outage(code)
            )  # one loss is not yet an outage
        case Refused(failure=failure, code=code):
            if at.unproven:
                return _decision_for_unknown_outcome(code)
            if failure is FailureClass.CONFLICT:
                return _conflict_decision(T.VERSION_DIFFERS, code, ())
            if at.refusal is not None:
                return replace(_decision_for_unknown_outcome(code), failure=failure)
            return _failure_decision(at, (T.REFUSED,), failure, code, at.on_refused)
        case _:
            assert_never(answer)


def _decision_for_unknown_outcome(code: str, *, outage: bool = False) -> StepDecision:
    return StepDecision(moves=(T.OUTCOME_LOST,), failure=FailureClass.UNKNOWN, code=code, retry_in_s=0.0, outage=outage)


def before_fence(at: StepState, answer: Unsent | Refused, jitter: float) -> StepDecision:
    """Decide for a DISPATCHING step that could not prepare its request or connect."""
    if at.landed is not None:
        unknown = _back_to_reconciliation(answer.code, at.looks_policy.delay_s(at.attempts, jitter))
        return _wait_out_outage(at, unknown, jitter) if at.waits_out_outage(answer.code) else unknown
    if isinstance(answer, Refused) and not at.is_transient(answer):
        unconfirmed = at.refusal is not None and at.refusal.failure is FailureClass.TRANSIENT and not at.found_absent
        if at.unproven and at.unverified and answer.failure is FailureClass.BUSINESS:
            return _decision_for_blocked_resend(answer.code)
        if at.unproven or unconfirmed:
            return _back_to_reconciliation(answer.code)
        if answer.failure is FailureClass.CONFLICT:
            return _conflict_decision(T.FOUND_FOREIGN, answer.code, ())
        return _failure_decision(at, (T.NOT_APPLIED, T.GIVEN_UP), answer.failure, answer.code, at.on_refused)
    return _retry_or_fail(at, answer.code, answer.retry_after_s, jitter, outage=answer.code != TOO_LARGE)


def _decision_for_blocked_resend(code: str) -> StepDecision:
    """A precondition fails, possibly because of the lost write itself, and there is no lookup to find out."""
    review = _review_decision(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, "resend_blocked")
    return replace(review, moves=(T.NOT_APPLIED, T.DOUBT_REMAINS, T.PROBING, *review.moves), facts={"check": code})


def _poll_pending_work(at: StepState, seen: Pending, *moves: T) -> StepDecision:
    """Poll unfinished work at a tenth of its age. The receipt rules out a resend, even if the work later vanishes."""
    poll_s = min(max(at.sent_s / 10, PENDING_POLL_MIN_S), PENDING_POLL_MAX_S)
    return StepDecision(
        moves=moves,
        receipt=at.landed or seen.receipt,
        failure=FailureClass.UNKNOWN,
        code=PENDING,
        retry_in_s=max(poll_s, bounded_retry_after_s(seen.retry_after_s)),
    )


def _is_own_failure(at: StepState) -> bool:
    """Whether a `Failed` lookup result describes this step's write. Otherwise it only means "absent"."""
    sent = at.unproven > 0 or at.landed is not None
    return sent and (not at.failed_before or (at.quiet_in_s == 0.0 and at.fresh_in_s <= 0))


def after_pre_send_lookup(at: StepState, sighting: LookupResult, jitter: float) -> StepDecision:
    """Decide for a DISPATCHING step after its lookup. Someone else's publication is adopted only if it is complete."""
    if isinstance(sighting, Pending):
        return _poll_pending_work(at, sighting, T.NOT_APPLIED, T.DOUBT_REMAINS)
    if isinstance(sighting, Failed) and _is_own_failure(at):
        return _back_to_reconciliation(sighting.code)
    if at.landed is not None:
        return _after_lookup_with_receipt(at, sighting, jitter)
    return _after_lookup_without_receipt(at, sighting, jitter)


def _after_lookup_without_receipt(at: StepState, sighting: LookupResult, jitter: float) -> StepDecision:
    pivot = at.effect is EffectClass.PIVOT
    adopts = at.adopts or at.refusal is not None or (isinstance(sighting, Present) and sighting.skipped)
    match sighting:
        case Present() if (at.unproven or (at.refusal and not pivot)) and _should_repair(at, sighting):
            return _back_to_reconciliation(ErrorCode.INCOMPLETE)
        case Present(receipt=receipt) if at.unproven or (adopts and (sighting.complete or not pivot)):
            return _success_decision(T.ADOPTED, sighting, receipt)
        case Present(difference=difference):
            return _conflict_decision(T.FOUND_FOREIGN, ErrorCode.MARKER_WITHOUT_ATTEMPT, difference)
        case Foreign(code=code) if at.fresh_in_s > 0:  # the read may predate our own last write
            return replace(_retry_decision(T.NOT_APPLIED, at, code, jitter), retry_in_s=at.fresh_in_s)
        case Foreign(code=code) if code == BASE_CHANGED and _nothing_applied(at):
            return _failure_decision(at, (T.NOT_APPLIED, T.GIVEN_UP), FailureClass.BUSINESS, code, at.on_refused)
        case Foreign(code=ErrorCode.GONE, receipt=None) if at.retry.allows(at.attempts):
            return _retry_or_fail(at, ErrorCode.GONE, None, jitter)
        case Foreign(code=code, difference=difference):
            return _conflict_decision(T.FOUND_FOREIGN, code, difference)
        case Failed(code=ErrorCode.COMPENSATION_UNCONFIRMED as code):  # it would be sent with a wrong ID
            return _failure_decision(at, (T.NOT_APPLIED, T.GIVEN_UP), FailureClass.PERMANENT, code, at.on_refused)
        case Absent():
            if at.unproven and at.repeat is ResendPolicy.NEVER and at.quiet_in_s != 0.0:
                return _back_to_reconciliation(ErrorCode.NOT_QUIESCENT, at.quiet_in_s)
            return StepDecision(proceed=True)
        case CannotTell():
            return _pre_send_lookup_failed(at, sighting, jitter)
        case _:
            assert_never(sighting)


def _nothing_applied(at: StepState) -> bool:
    """Whether no attempt can have had an effect. A failed precondition is the only error response that proves it."""
    return not at.unproven and (at.refusal is None or at.refusal.code == BASE_CHANGED)


def _pre_send_lookup_failed(at: StepState, failed: CannotTell, jitter: float) -> StepDecision:
    outage = at.waits_for_lookup(failed)
    if not outage and at.unproven and at.repeat is not ResendPolicy.NEVER and at.retry.allows(at.attempts):
        return StepDecision(proceed=True)
    return _retry_or_fail(at, failed.code, failed.retry_after_s, jitter, outage=outage)


def _after_lookup_with_receipt(at: StepState, sighting: LookupResult, jitter: float) -> StepDecision:
    """The write already landed, so only a repair may be sent."""
    match sighting:
        case Present(mendable=True, rows=1) if at.mends and not at.abandon:
            return StepDecision(proceed=True)
        case Present(receipt=receipt):
            return _success_decision(T.ADOPTED, sighting, receipt)
        case Foreign(code=code, difference=difference) if at.compensation:
            return _conflict_decision(T.FOUND_FOREIGN, code, difference)
        case Foreign(code=code):
            return _back_to_reconciliation(code)
        case Absent():
            return _back_to_reconciliation("receipt_without_object")
        case CannotTell(code=code, retry_after_s=asked):
            unknown = _back_to_reconciliation(code, at.looks_policy.delay_s(at.attempts, jitter, asked))
            return _wait_out_outage(at, unknown, jitter) if at.waits_out_outage(code) else unknown
        case _:
            assert_never(sighting)


def after_verify(at: StepState, sighting: LookupResult, jitter: float) -> StepDecision:
    """Decide for a RUNNING step after reading its receipt back."""
    match sighting:
        case Pending():
            return _poll_pending_work(at, sighting, T.OUTCOME_LOST)
        case Failed(code=code):
            return _decision_for_unknown_outcome(code)
        case Present(difference=difference) if _is_repairable(at, sighting):
            return _reconcile_unseen_write(at, FailureClass.UNKNOWN, ErrorCode.INCOMPLETE, jitter, difference)
        case Present(receipt=receipt):
            return _success_decision(T.SUCCEEDED, sighting, receipt)
        case Foreign(code=code, difference=difference):
            return _reconcile_unseen_write(at, FailureClass.CONFLICT, code, jitter, difference)
        case Absent():
            return _reconcile_unseen_write(at, FailureClass.UNKNOWN, "accepted_not_visible", jitter)
        case CannotTell(code=code, retry_after_s=asked):
            return _reconcile_unseen_write(at, FailureClass.UNKNOWN, code, jitter, asked=asked)
        case _:
            assert_never(sighting)


def _reconcile_unseen_write(
    at: StepState,
    failure: FailureClass,
    code: str,
    jitter: float,
    difference: tuple[str, ...] = (),
    asked: float | None = None,
) -> StepDecision:
    """The write was accepted but the lookup does not show it, so reconcile."""
    retry_in_s = at.looks_policy.delay_s(1, jitter, asked)
    return StepDecision(
        moves=(T.OUTCOME_LOST,), failure=failure, code=code, difference=difference, retry_in_s=retry_in_s
    )


def after_lookup(at: StepState, sighting: LookupResult | None, jitter: float, *, second: bool = False) -> StepDecision:
    """Decide for a RECONCILING step. `sighting` is None if the system has no lookup.

    `second` marks the lookup that confirms a conclusive absence before the step is given up.
    """
    if isinstance(sighting, Pending):
        return _poll_pending_work(at, sighting, T.STILL_UNKNOWN)
    if isinstance(sighting, Failed) and _is_own_failure(at):
        rejected = _failure_decision(at, (T.ABANDONED,), FailureClass.BUSINESS, sighting.code, at.on_refused)
        return replace(rejected, work_failed=True)
    decision = _decide_reconciliation(at, sighting, jitter, second)
    if at.refusal is not None and decision.moves == (T.STILL_UNKNOWN,) and _is_permanent_refusal(at.refusal):
        return replace(decision, failure=at.refusal.failure)  # the row keeps the class until a lookup confirms it
    return decision


def _is_permanent_refusal(refusal: Refused) -> bool:
    return refusal.failure in (FailureClass.PERMANENT, FailureClass.BUSINESS)


def _decide_reconciliation(at: StepState, sighting: LookupResult | None, jitter: float, second: bool) -> StepDecision:
    if isinstance(sighting, CannotTell) and at.waits_for_lookup(sighting):
        delay_s = at.looks_policy.delay_s(1, jitter, sighting.retry_after_s)
        return _wait_out_outage(at, _decision_to_look_up_again(sighting.code, delay_s), jitter)
    if at.landed is not None and not isinstance(sighting, Present | Foreign):
        return _after_accepted_but_not_visible(at, sighting, jitter)
    match sighting:
        case None if at.unproven == 0:
            return _after_proven_absent(at, jitter, second)
        case None:
            code = "idempotency_key_expired" if at.key_expired else "cannot_be_asked"
            return _lookup_failed(at, code, hopeless=True, asked=None, jitter=jitter)
        case Present() if _should_repair(at, sighting):
            return _after_partial_write(at, sighting, jitter)
        case Present(complete=False) if at.quiet_in_s:  # our write may still be in flight
            return _decision_to_look_up_again(
                "not_as_asked", _next_lookup_delay_s(at, at.quiet_in_s, jitter), sighting.difference
            )
        case Present(receipt=receipt):
            return _success_decision(T.FOUND_PRESENT, sighting, receipt)
        case Foreign():
            return _after_foreign_object(at, sighting, jitter)
        case CannotTell(code=code, forbids_resend=True):
            return _review_decision(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, code)
        case CannotTell(code=code, hopeless=hopeless, retry_after_s=asked):
            return _lookup_failed(at, code, hopeless=hopeless, asked=asked, jitter=jitter)
        case Absent():
            return _after_proven_absent(at, jitter, second)
        case _:
            assert_never(sighting)


def _after_foreign_object(at: StepState, seen: Foreign, jitter: float) -> StepDecision:
    """Treat the object as changed by someone else, unless the read may predate our own last write."""
    if at.fresh_in_s > 0:
        return _decision_to_look_up_again(seen.code, at.fresh_in_s)
    if seen.code == ErrorCode.GONE and seen.receipt is None and at.looks_policy.allows(at.looks):
        return _lookup_again_or_review(
            at, ErrorCode.GONE if at.landed is None else "accepted_not_visible", None, jitter
        )
    if at.landed is not None and not at.compensation:
        return _decision_after_drift(at.landed, seen.code, seen.difference)
    return _conflict_decision(T.FOUND_FOREIGN, seen.code, seen.difference)


def _should_repair(at: StepState, sighting: Present) -> bool:
    """Whether to pursue a repair: attempts remain, or the read may be too stale to show the last one."""
    may_be_stale = bool(at.shown_in_s) and not at.completes
    return _is_repairable(at, sighting) and (at.retry.allows(at.attempts) or may_be_stale)


def _is_repairable(at: StepState, sighting: Present) -> bool:
    """Whether the object can be repaired. An aborting saga compensates it as it is."""
    return at.mends and sighting.mendable and sighting.rows == 1 and not at.abandon


def _after_partial_write(at: StepState, sighting: Present, jitter: float) -> StepDecision:
    """Repair a partial write after quiescence. If quiescence is unknown, report it instead."""
    if at.shown_in_s is None and not at.completes:
        return _success_decision(T.FOUND_PRESENT, sighting, sighting.receipt)
    if at.shown_in_s and not at.completes:
        return _decision_to_look_up_again(
            ErrorCode.INCOMPLETE, _next_lookup_delay_s(at, at.shown_in_s, jitter), sighting.difference
        )
    return StepDecision(
        moves=(T.REPEATABLE,),
        receipt=sighting.receipt,
        failure=FailureClass.TRANSIENT,
        code=ErrorCode.INCOMPLETE,
        difference=sighting.difference,
        retry_in_s=_retry_in_s(at, jitter),
    )


def _decision_to_look_up_again(code: str, in_s: float, difference: tuple[str, ...] = ()) -> StepDecision:
    moves = (T.STILL_UNKNOWN,)
    return StepDecision(moves=moves, failure=FailureClass.UNKNOWN, code=code, difference=difference, retry_in_s=in_s)


def _back_to_reconciliation(code: str, retry_in_s: float | None = 0.0) -> StepDecision:
    """Send a DISPATCHING step back to reconciliation."""
    return StepDecision(
        moves=(T.NOT_APPLIED, T.DOUBT_REMAINS), failure=FailureClass.UNKNOWN, code=code, retry_in_s=retry_in_s
    )


def _after_proven_absent(at: StepState, jitter: float, second: bool) -> StepDecision:
    refusal = None if at.unproven else at.refusal
    if refusal is not None and at.quiet_in_s:
        return _decision_to_look_up_again(refusal.code, _next_lookup_delay_s(at, at.quiet_in_s, jitter))
    if refusal is not None and _is_permanent_refusal(refusal):
        return _failure_decision(at, (T.ABANDONED,), refusal.failure, refusal.code, at.on_refused)
    repeatable = at.repeat is not ResendPolicy.NEVER and at.retry.allows(at.attempts) and not at.abandon
    if at.quiet_in_s != 0.0:
        if repeatable:
            return _retry_decision(T.REPEATABLE, at, "repeat_under_key", jitter)
        if at.quiet_in_s is None and at.lag_in_s > 0 and not at.looks_policy.allows(at.looks):
            return _decision_to_look_up_again(ErrorCode.NOT_QUIESCENT, at.lag_in_s)
        if at.quiet_in_s is None:
            return _lookup_again_or_review(at, ErrorCode.QUIESCENCE_UNKNOWN, None, jitter)
        return _decision_to_look_up_again(ErrorCode.NOT_QUIESCENT, _next_lookup_delay_s(at, at.quiet_in_s, jitter))
    if at.effect is EffectClass.IRREVERSIBLE and at.unproven and not at.abandon:
        return _review_decision(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, "irreversible_in_doubt")
    if not at.abandon and at.retry.allows(at.attempts):
        return _retry_decision(T.FOUND_ABSENT, at, ErrorCode.ABSENT, jitter)
    if not second:
        return StepDecision(again=True)
    code = "abandoned" if at.abandon else "retries_exhausted" if refusal is None else refusal.code
    return _failure_decision(at, (T.ABANDONED,), FailureClass.TRANSIENT, code, at.on_exhausted)


def _next_lookup_delay_s(at: StepState, quiet_in_s: float, jitter: float) -> float:
    """Return the delay until the next lookup: short at first, later the whole time until quiescence."""
    quiet_s = quiet_in_s + 0.001
    if at.looks >= at.looks_policy.attempts_max or at.outage_s > at.looks_policy.cap_s:
        return quiet_s
    return min(quiet_s, max(at.looks_policy.delay_s(at.looks, jitter), 0.05))


def _after_accepted_but_not_visible(at: StepState, sighting: LookupResult | None, jitter: float) -> StepDecision:
    if sighting is None:
        return StepDecision(moves=(T.FOUND_PRESENT,), receipt=at.landed, verified=not at.unverified)
    if isinstance(sighting, Absent) and at.fresh_in_s > 0 and not at.looks_policy.allows(at.looks):
        return _decision_to_look_up_again(
            "accepted_not_visible", at.fresh_in_s
        )  # the declared lag outlasts the lookup limit
    return _lookup_again_or_review(at, "accepted_not_visible", None, jitter)


def _lookup_failed(at: StepState, code: str, *, hopeless: bool, asked: float | None, jitter: float) -> StepDecision:
    repeatable = at.repeat is not ResendPolicy.NEVER and at.retry.allows(at.attempts) and not at.abandon
    if repeatable and (hopeless or not at.looks_policy.allows(at.looks)):
        return _retry_decision(T.REPEATABLE, at, code, jitter)
    if hopeless:
        return _review_decision(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, code)
    return _lookup_again_or_review(at, code, asked, jitter)


def _lookup_again_or_review(at: StepState, code: str, asked: float | None, jitter: float) -> StepDecision:
    if not at.looks_policy.allows(at.looks):
        return _review_decision(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, code)
    return _decision_to_look_up_again(code, at.looks_policy.delay_s(at.looks, jitter, asked))


def _retry_decision(trigger: T, at: StepState, code: str, jitter: float) -> StepDecision:
    return StepDecision(moves=(trigger,), failure=FailureClass.TRANSIENT, code=code, retry_in_s=_retry_in_s(at, jitter))


def _success_decision(trigger: T, sighting: Present, receipt: Receipt) -> StepDecision:
    several = sighting.rows > 1
    finding = ReviewKind.DUPLICATE if several else None if sighting.complete else ReviewKind.DRIFT
    facts = {"code": "several_rows", **count_duplicates(sighting, receipt.resource_id, stays=True)} if several else {}
    seen, difference = sighting.seen, sighting.difference
    return StepDecision(
        moves=(trigger,),
        receipt=receipt,
        verified=seen,
        finding=finding,
        difference=difference,
        facts=facts,
        skipped=sighting.skipped,
    )


def _decision_after_drift(receipt: Receipt, code: str, difference: tuple[str, ...]) -> StepDecision:
    """The write landed and someone changed the object since. The step succeeds unverified, with a finding."""
    return StepDecision(
        moves=(T.FOUND_PRESENT,),
        receipt=receipt,
        verified=False,
        code=code,
        finding=ReviewKind.DRIFT,
        difference=difference,
    )


def _conflict_decision(trigger: T, code: str, difference: tuple[str, ...]) -> StepDecision:
    return StepDecision(
        moves=(trigger, T.PERSON_NEEDED),
        failure=FailureClass.CONFLICT,
        code=code,
        review=ReviewKind.CONFLICT,
        difference=difference,
    )


def _review_decision(trigger: T, kind: ReviewKind, code: str) -> StepDecision:
    return StepDecision(moves=(trigger,), failure=FailureClass.UNKNOWN, code=code, review=kind)


def _retry_in_s(at: StepState, jitter: float) -> float:
    return max(at.retry.delay_s(at.attempts, jitter), backoff_s(at.outage_s, jitter))


def _wait_out_outage(at: StepState, decision: StepDecision, jitter: float) -> StepDecision:
    """Mark the decision as waiting out an outage, and lengthen its delay as the outage lasts."""
    return replace(decision, outage=True, retry_in_s=max(decision.retry_in_s or 0.0, backoff_s(at.outage_s, jitter)))


def _retry_or_fail(
    at: StepState, code: str, asked: float | None, jitter: float, *, outage: bool = False
) -> StepDecision:
    """Retry a transient failure: by time if it is an outage, otherwise up to the attempt limit."""
    failure = FailureClass.TRANSIENT
    retry = StepDecision(moves=(T.NOT_APPLIED,), failure=failure, code=code)
    if outage and at.window_open:
        return _wait_out_outage(at, replace(retry, retry_in_s=at.retry.delay_s(1, jitter, asked)), jitter)
    if at.retry.allows(at.attempts):
        return replace(retry, retry_in_s=at.retry.delay_s(at.attempts, jitter, asked))
    if at.unproven or at.refusal is not None:
        return StepDecision(moves=(T.NOT_APPLIED, T.DOUBT_REMAINS), failure=failure, code=code, retry_in_s=0.0)
    return _failure_decision(at, (T.NOT_APPLIED, T.GIVEN_UP), failure, code, at.on_exhausted)


def _failure_decision(
    at: StepState, moves: tuple[T, ...], failure: FailureClass, code: str, policy: OnRefused
) -> StepDecision:
    asks = not at.abandon and (at.compensation or at.forward_only or policy is not OnRefused.UNWIND)
    if asks:
        given_up = ReviewKind.DEAD_LETTER if failure is FailureClass.TRANSIENT else ReviewKind.PERMANENT_FAILURE
        asked = ReviewKind.COMPENSATION_FAILED if at.compensation else given_up
        return StepDecision(moves=(*moves, T.PERSON_NEEDED), failure=failure, code=code, review=asked)
    return StepDecision(moves=moves, failure=failure, code=code, unwind=True)
