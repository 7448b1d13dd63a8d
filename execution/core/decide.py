"""Given where a step stands and what just happened, what follows? Pure; the caller applies the decision in one commit.

The recovery ladder, in this order:

1. transient → retry, within the budget;
2. unknown → reconcile: find out, never guess;
3. the forward path is safe → continue;
4. unrecoverable before the pivot → compensate;
5. after the pivot → forward only;
6. high-risk or ambiguous → a person.

Two rules cut across it. Nothing is given up while an attempt on the key is unproven: that leads back to the look. And a
receipt in evidence outranks any ABSENT.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, assert_never

from execution.core.definition import OnRefused
from execution.core.duplicates import counted
from execution.core.outage import backoff_s, is_misconfigured, is_outage
from execution.core.outcomes import (
    Absent,
    Answer,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    Lost,
    Present,
    Receipt,
    Refused,
    Sighting,
    Unsent,
)
from execution.core.retry import RetryPolicy, bounded_retry_after_s
from execution.core.states import EffectClass, Repeat, ReviewKind
from execution.core.transitions import Trigger as T


@dataclass(frozen=True, slots=True, kw_only=True)
class StepState:
    """Where a step stands, as far as decisions need it.

    attempts: tries counted so far, the one just made included. looks: read-backs made in the present doubt.
    unproven: attempts on the key that are still open, beside the one just answered. quiet_in_s: seconds until all
    open attempts are quiescent, judged when the read *began*; None when that is unknown. shown_in_s: the same for
    what landed, too: until then a stale read may lack it. fresh_in_s: the same for what any step of the saga is
    known to have done there: a read may show what was before. landed: a receipt in evidence. abandon: the saga wants
    to end without this step. forward_only: an earlier step passed the pivot's fence. mends: it can finish its own.
    """

    effect: EffectClass
    repeat: Repeat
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
    lag_in_s: float = 0.0
    """Seconds until the declared lookup lag of the open attempts has passed."""

    def waits_for(self, code: str) -> bool:
        """Whether the error is an outage that the step still waits out."""
        return self.window_open and is_outage(code)

    def is_transient(self, refused: Refused) -> bool:
        """Whether the refused request is worth sending again."""
        return refused.failure is FailureClass.TRANSIENT or (self.window_open and is_misconfigured(refused.code))


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """What follows, as data.

    moves: triggers in order, all in one commit. proceed: nothing stands in the way of the fence. receipt: to be
    recorded. retry_in_s: when the step is due again. review: open one of this kind. unwind: the saga turns back.
    finding: success stays, and a person is told what is odd. facts: more of them, for whoever is asked.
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


def after_response(at: StepState, answer: Answer, jitter: float) -> Decision:
    """RUNNING, and the exchange ended."""
    match answer:
        case Landed(receipt=receipt):
            return Decision(moves=() if at.observable else (T.SUCCEEDED,), receipt=receipt, verified=not at.unverified)
        case Unsent(code=code) | Refused(code=code) if at.landed is not None:
            return _outcome_lost(code, outage=at.waits_for(code))
        case Unsent(code=code, retry_after_s=asked):
            return _not_applied(at, code, asked, jitter, outage=True)
        case Refused(code=code, retry_after_s=asked) if at.is_transient(answer):
            # The lookup before the next attempt must be late enough to see this write, should it have been applied.
            wait_s = max(bounded_retry_after_s(asked), at.fresh_in_s if at.refusal else 0.0)
            return _not_applied(at, code, wait_s, jitter, outage=True)
        case Refused(failure=FailureClass.UNKNOWN, code=code) | Lost(code=code):
            return _outcome_lost(code, outage=at.unproven > 0 and at.waits_for(code))  # one loss is not yet an outage
        case Refused(failure=failure, code=code):
            if at.unproven:
                return _outcome_lost(code)
            if failure is FailureClass.CONFLICT:
                return _conflict(T.VERSION_DIFFERS, code, ())
            if at.refusal is not None:
                return replace(_outcome_lost(code), failure=failure)
            return _failed(at, (T.REFUSED,), failure, code, at.on_refused)
        case _:
            assert_never(answer)


def _outcome_lost(code: str, *, outage: bool = False) -> Decision:
    return Decision(moves=(T.OUTCOME_LOST,), failure=FailureClass.UNKNOWN, code=code, retry_in_s=0.0, outage=outage)


def before_fence(at: StepState, answer: Unsent | Refused, jitter: float) -> Decision:
    """DISPATCHING, and no connection could be opened: provably nothing was sent."""
    if at.landed is not None:
        unknown = _doubt(answer.code, at.looks_policy.delay_s(at.attempts, jitter))
        return _waiting(at, unknown, jitter) if at.waits_for(answer.code) else unknown
    if isinstance(answer, Refused) and not at.is_transient(answer):
        if at.unproven:
            return _doubt(answer.code)
        if answer.failure is FailureClass.CONFLICT:
            return _conflict(T.FOUND_FOREIGN, answer.code, ())
        return _failed(at, (T.NOT_APPLIED, T.GIVEN_UP), answer.failure, answer.code, at.on_refused)
    return _not_applied(at, answer.code, answer.retry_after_s, jitter, outage=True)


def after_pre_send_lookup(at: StepState, sighting: Sighting, jitter: float) -> Decision:
    """DISPATCHING, and the look before acting answered. What somebody else made public is what was approved, or asked
    about."""
    if at.landed is not None:
        return _after_lookup_with_receipt(at, sighting, jitter)
    pivot = at.effect is EffectClass.PIVOT
    adopts = at.adopts or at.refusal is not None
    match sighting:
        case Present() if (at.unproven or (at.refusal and not pivot)) and _should_repair(at, sighting):
            return _doubt("incomplete")
        case Present(receipt=receipt) if at.unproven or (adopts and (sighting.complete or not pivot)):
            return _found(T.ADOPTED, sighting, receipt)
        case Present(difference=difference):
            return _conflict(T.FOUND_FOREIGN, "marker_without_attempt", difference)
        case Foreign(code=code) if at.fresh_in_s > 0:  # so does a stale read see what was just made, or just undone
            return replace(_retry(T.NOT_APPLIED, at, code, jitter), retry_in_s=at.fresh_in_s)
        case Foreign(code="gone", receipt=None) if at.retry.allows(at.attempts):
            return _not_applied(at, "gone", None, jitter)
        case Foreign(code=code, difference=difference):
            return _conflict(T.FOUND_FOREIGN, code, difference)
        case Absent():
            if at.unproven and at.repeat is Repeat.NEVER and at.quiet_in_s != 0.0:
                return _doubt("not_quiescent", at.quiet_in_s)
            return Decision(proceed=True)
        case CannotTell():
            return _pre_send_lookup_failed(at, sighting, jitter)
        case _:
            assert_never(sighting)


def _pre_send_lookup_failed(at: StepState, failed: CannotTell, jitter: float) -> Decision:
    outage = at.waits_for(failed.code)
    if not outage and at.unproven and at.repeat is not Repeat.NEVER and at.retry.allows(at.attempts):
        return Decision(proceed=True)
    return _not_applied(at, failed.code, failed.retry_after_s, jitter, outage=outage)


def _after_lookup_with_receipt(at: StepState, sighting: Sighting, jitter: float) -> Decision:
    """A receipt is in evidence: what is unfinished may be mended, nothing else is sent."""
    match sighting:
        case Present(mendable=True, rows=1) if at.mends and not at.abandon:
            return Decision(proceed=True)
        case Present(receipt=receipt):
            return _found(T.ADOPTED, sighting, receipt)
        case Foreign(code=code, difference=difference) if at.compensation:
            return _conflict(T.FOUND_FOREIGN, code, difference)
        case Foreign(code=code):
            return _doubt(code)
        case Absent():
            return _doubt("receipt_without_object")
        case CannotTell(code=code, retry_after_s=asked):
            unknown = _doubt(code, at.looks_policy.delay_s(at.attempts, jitter, asked))
            return _waiting(at, unknown, jitter) if at.waits_for(code) else unknown
        case _:
            assert_never(sighting)


def after_verify(at: StepState, sighting: Sighting, jitter: float) -> Decision:
    """RUNNING with a recorded receipt, and the read-back after success answered."""
    match sighting:
        case Present(difference=difference) if _is_repairable(at, sighting):
            return _unseen(at, FailureClass.UNKNOWN, "incomplete", jitter, difference)
        case Present(receipt=receipt):
            return _found(T.SUCCEEDED, sighting, receipt)
        case Foreign(code=code, difference=difference):
            return _unseen(at, FailureClass.CONFLICT, code, jitter, difference)
        case Absent():
            return _unseen(at, FailureClass.UNKNOWN, "accepted_not_visible", jitter)
        case CannotTell(code=code, retry_after_s=asked):
            return _unseen(at, FailureClass.UNKNOWN, code, jitter, asked=asked)
        case _:
            assert_never(sighting)


def _unseen(
    at: StepState,
    failure: FailureClass,
    code: str,
    jitter: float,
    difference: tuple[str, ...] = (),
    asked: float | None = None,
) -> Decision:
    """It was accepted, and what was read back is something else: doubt, and another look."""
    retry_in_s = at.looks_policy.delay_s(1, jitter, asked)
    return Decision(moves=(T.OUTCOME_LOST,), failure=failure, code=code, difference=difference, retry_in_s=retry_in_s)


def after_lookup(at: StepState, sighting: Sighting | None, jitter: float, *, second: bool = False) -> Decision:
    """RECONCILING, and the read-back answered (None: the system cannot be asked).

    `second`: this read confirms an earlier conclusive ABSENT; giving a step up takes two.
    """
    decision = _reconciled(at, sighting, jitter, second)
    if at.refusal is not None and decision.moves == (T.STILL_UNKNOWN,) and _is_final(at.refusal):
        return replace(decision, failure=at.refusal.failure)  # the row keeps the class until a lookup confirms it
    return decision


def _is_final(refusal: Refused) -> bool:
    return refusal.failure in (FailureClass.PERMANENT, FailureClass.BUSINESS)


def _reconciled(at: StepState, sighting: Sighting | None, jitter: float, second: bool) -> Decision:
    if isinstance(sighting, CannotTell) and at.waits_for(sighting.code):
        delay_s = at.looks_policy.delay_s(1, jitter, sighting.retry_after_s)
        return _waiting(at, _still_unknown(sighting.code, delay_s), jitter)
    if at.landed is not None and not isinstance(sighting, Present | Foreign):
        return _landed_unseen(at, sighting, jitter)
    match sighting:
        case None if at.unproven == 0:
            return _absent(at, jitter, second)
        case None:
            return _lookup_failed(at, "cannot_be_asked", hopeless=True, asked=None, jitter=jitter)
        case Present() if _should_repair(at, sighting):
            return _unfinished(at, sighting, jitter)
        case Present(complete=False) if at.quiet_in_s:  # perhaps somebody else's doing, and ours is still on its way
            return _still_unknown("not_as_asked", _look_before_quiet_s(at, at.quiet_in_s, jitter), sighting.difference)
        case Present(receipt=receipt):
            return _found(T.FOUND_PRESENT, sighting, receipt)
        case Foreign():
            return _foreign(at, sighting, jitter)
        case CannotTell(code=code, hopeless=hopeless, retry_after_s=asked):
            return _lookup_failed(at, code, hopeless=hopeless, asked=asked, jitter=jitter)
        case Absent():
            return _absent(at, jitter, second)
        case _:
            assert_never(sighting)


def _foreign(at: StepState, seen: Foreign, jitter: float) -> Decision:
    """Somebody else's doing, unless the read may show what stood there before our own last write."""
    if at.fresh_in_s > 0:
        return _still_unknown(seen.code, at.fresh_in_s)
    if seen.code == "gone" and seen.receipt is None and at.looks_policy.allows(at.looks):
        return _lookup_again_or_review(at, "gone" if at.landed is None else "accepted_not_visible", None, jitter)
    if at.landed is not None and not at.compensation:
        return _drifted(at.landed, seen.code, seen.difference)
    return _conflict(T.FOUND_FOREIGN, seen.code, seen.difference)


def _should_repair(at: StepState, sighting: Present) -> bool:
    """Whether what was found is to be finished: there are tries left, or a stale read only lacks what was added."""
    return _is_repairable(at, sighting) and (at.retry.allows(at.attempts) or bool(at.shown_in_s))


def _is_repairable(at: StepState, sighting: Present) -> bool:
    """Whether what was found could be finished. A saga that turns back undoes it as it is."""
    return at.mends and sighting.mendable and sighting.rows == 1 and not at.abandon


def _unfinished(at: StepState, sighting: Present, jitter: float) -> Decision:
    """It exists, and something that was asked for is missing. Whoever is still at it is waited for; then it is mended,
    and where nobody knows how long to wait it stays as it is and a person is told."""
    if at.shown_in_s is None:
        return _found(T.FOUND_PRESENT, sighting, sighting.receipt)
    if at.shown_in_s:
        return _still_unknown("incomplete", _look_before_quiet_s(at, at.shown_in_s, jitter), sighting.difference)
    return Decision(
        moves=(T.REPEATABLE,),
        receipt=sighting.receipt,
        failure=FailureClass.TRANSIENT,
        code="incomplete",
        difference=sighting.difference,
        retry_in_s=_retry_in_s(at, jitter),
    )


def _still_unknown(code: str, in_s: float, difference: tuple[str, ...] = ()) -> Decision:
    moves = (T.STILL_UNKNOWN,)
    return Decision(moves=moves, failure=FailureClass.UNKNOWN, code=code, difference=difference, retry_in_s=in_s)


def _doubt(code: str, retry_in_s: float | None = 0.0) -> Decision:
    """DISPATCHING, and it must be found out first."""
    return Decision(
        moves=(T.NOT_APPLIED, T.DOUBT_REMAINS), failure=FailureClass.UNKNOWN, code=code, retry_in_s=retry_in_s
    )


def _absent(at: StepState, jitter: float, second: bool) -> Decision:
    refusal = None if at.unproven else at.refusal
    if refusal is not None and at.quiet_in_s:
        return _still_unknown(refusal.code, _look_before_quiet_s(at, at.quiet_in_s, jitter))
    if refusal is not None and _is_final(refusal):
        return _failed(at, (T.ABANDONED,), refusal.failure, refusal.code, at.on_refused)
    repeatable = at.repeat is not Repeat.NEVER and at.retry.allows(at.attempts) and not at.abandon
    if at.quiet_in_s != 0.0:
        if repeatable:
            return _retry(T.REPEATABLE, at, "repeat_under_key", jitter)
        if at.quiet_in_s is None and at.lag_in_s > 0 and not at.looks_policy.allows(at.looks):
            return _still_unknown("not_quiescent", at.lag_in_s)
        if at.quiet_in_s is None:
            return _lookup_again_or_review(at, "quiescence_unknown", None, jitter)
        return _still_unknown("not_quiescent", _look_before_quiet_s(at, at.quiet_in_s, jitter))
    if at.effect is EffectClass.IRREVERSIBLE and at.unproven and not at.abandon:
        return _review(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, "irreversible_in_doubt")
    if not at.abandon and at.retry.allows(at.attempts):
        return _retry(T.FOUND_ABSENT, at, "absent", jitter)
    if not second:
        return Decision(again=True)
    code = "abandoned" if at.abandon else "retries_exhausted" if refusal is None else refusal.code
    return _failed(at, (T.ABANDONED,), FailureClass.TRANSIENT, code, at.on_exhausted)


def _look_before_quiet_s(at: StepState, quiet_in_s: float, jitter: float) -> float:
    """Seconds until the next look while something may still arrive: soon at first, then not before it no longer can."""
    quiet_s = quiet_in_s + 0.001
    if at.looks >= at.looks_policy.attempts_max or at.outage_s > at.looks_policy.cap_s:
        return quiet_s
    return min(quiet_s, max(at.looks_policy.delay_s(at.looks, jitter), 0.05))


def _landed_unseen(at: StepState, sighting: Sighting | None, jitter: float) -> Decision:
    if sighting is None:
        return Decision(moves=(T.FOUND_PRESENT,), receipt=at.landed, verified=not at.unverified)
    if isinstance(sighting, Absent) and at.fresh_in_s > 0 and not at.looks_policy.allows(at.looks):
        return _still_unknown("accepted_not_visible", at.fresh_in_s)  # the declared lag outlasts the lookup limit
    return _lookup_again_or_review(at, "accepted_not_visible", None, jitter)


def _lookup_failed(at: StepState, code: str, *, hopeless: bool, asked: float | None, jitter: float) -> Decision:
    repeatable = at.repeat is not Repeat.NEVER and at.retry.allows(at.attempts) and not at.abandon
    if repeatable and (hopeless or not at.looks_policy.allows(at.looks)):
        return _retry(T.REPEATABLE, at, code, jitter)
    if hopeless:
        return _review(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, code)
    return _lookup_again_or_review(at, code, asked, jitter)


def _lookup_again_or_review(at: StepState, code: str, asked: float | None, jitter: float) -> Decision:
    if not at.looks_policy.allows(at.looks):
        return _review(T.PERSON_NEEDED, ReviewKind.OUTCOME_UNKNOWN, code)
    return _still_unknown(code, at.looks_policy.delay_s(at.looks, jitter, asked))


def _retry(trigger: T, at: StepState, code: str, jitter: float) -> Decision:
    return Decision(moves=(trigger,), failure=FailureClass.TRANSIENT, code=code, retry_in_s=_retry_in_s(at, jitter))


def _found(trigger: T, sighting: Present, receipt: Receipt) -> Decision:
    several = sighting.rows > 1
    finding = ReviewKind.DUPLICATE if several else None if sighting.complete else ReviewKind.DRIFT
    facts = {"code": "several_rows", **counted(sighting, receipt.resource_id, stays=True)} if several else {}
    seen, difference = sighting.seen, sighting.difference
    return Decision(
        moves=(trigger,), receipt=receipt, verified=seen, finding=finding, difference=difference, facts=facts
    )


def _drifted(receipt: Receipt, code: str, difference: tuple[str, ...]) -> Decision:
    """The receipt proves that it happened; somebody changed it since. Success stays, unverified; a person is told."""
    return Decision(
        moves=(T.FOUND_PRESENT,),
        receipt=receipt,
        verified=False,
        code=code,
        finding=ReviewKind.DRIFT,
        difference=difference,
    )


def _conflict(trigger: T, code: str, difference: tuple[str, ...]) -> Decision:
    return Decision(
        moves=(trigger, T.PERSON_NEEDED),
        failure=FailureClass.CONFLICT,
        code=code,
        review=ReviewKind.CONFLICT,
        difference=difference,
    )


def _review(trigger: T, kind: ReviewKind, code: str) -> Decision:
    return Decision(moves=(trigger,), failure=FailureClass.UNKNOWN, code=code, review=kind)


def _retry_in_s(at: StepState, jitter: float) -> float:
    return max(at.retry.delay_s(at.attempts, jitter), backoff_s(at.outage_s, jitter))


def _waiting(at: StepState, decision: Decision, jitter: float) -> Decision:
    """Mark the decision as waiting out an outage, and lengthen its delay as the outage lasts."""
    return replace(decision, outage=True, retry_in_s=max(decision.retry_in_s or 0.0, backoff_s(at.outage_s, jitter)))


def _not_applied(at: StepState, code: str, asked: float | None, jitter: float, *, outage: bool = False) -> Decision:
    """Retry a transient failure: by time if it is an outage, otherwise up to the attempt limit."""
    failure = FailureClass.TRANSIENT
    retry = Decision(moves=(T.NOT_APPLIED,), failure=failure, code=code)
    if outage and at.window_open:
        return _waiting(at, replace(retry, retry_in_s=at.retry.delay_s(1, jitter, asked)), jitter)
    if at.retry.allows(at.attempts):
        return replace(retry, retry_in_s=at.retry.delay_s(at.attempts, jitter, asked))
    if at.unproven or at.refusal is not None:
        return Decision(moves=(T.NOT_APPLIED, T.DOUBT_REMAINS), failure=failure, code=code, retry_in_s=0.0)
    return _failed(at, (T.NOT_APPLIED, T.GIVEN_UP), failure, code, at.on_exhausted)


def _failed(at: StepState, moves: tuple[T, ...], failure: FailureClass, code: str, policy: OnRefused) -> Decision:
    asks = not at.abandon and (at.forward_only or policy is not OnRefused.UNWIND)
    if at.compensation or asks:
        given_up = ReviewKind.DEAD_LETTER if failure is FailureClass.TRANSIENT else ReviewKind.PERMANENT_FAILURE
        asked = ReviewKind.COMPENSATION_FAILED if at.compensation else given_up
        return Decision(moves=(*moves, T.PERSON_NEEDED), failure=failure, code=code, review=asked)
    return Decision(moves=moves, failure=failure, code=code, unwind=True)


# Former names, kept for compatibility.
Standing = StepState
after_answer = after_response
after_first_look = after_pre_send_lookup
after_look = after_lookup
