"""Reads effects back: verifies receipts, resolves unknown outcomes and rechecks for duplicates after quiescence.

An outcome is unknown when an attempt was journaled and its response was not, after a crash or a timeout. Finding
nothing does not resolve it, because the request may still be on its way. An attempt is quiescent once it can no longer
take effect: the send budget, the transit time, the system's longest run time and the staleness of its reads have all
passed. `env.doubts` times this on the wall clock and in the worker's awake time, so a clock step cannot end it early.

`decide.after_lookup` applies these rules:

* If the effect is found, the step succeeds without another write.
* If a lookup that began after quiescence finds nothing, the step may be retried. An irreversible one goes to a person.
* Without that proof, it is retried only if a second request is harmless, as under an idempotency key.
* If there can be no proof, because the system has no lookup or no known bounds, any other step goes to a person.
* A recorded receipt outranks a lookup that finds nothing.

This module only reads from external systems, so it needs no authority and continues after a revocation. A retry goes
through a new fence.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core.attempt_evidence import landed_receipt
from execution.core.command import Command, SagaState
from execution.core.decisions import decide
from execution.core.decisions.apply import apply_decision, lookup_event_body, record_message, settle_found_attempt
from execution.core.decisions.batches import queue_next_batch, record_found_batch
from execution.core.decisions.decide import StepDecision, StepState
from execution.core.decisions.duplicates import count_duplicates, is_already_reported, must_keep_own_object
from execution.core.decisions.late_pivot import adopt_late_pivot
from execution.core.decisions.recheck import next_recheck_ms, settle_quiescent_attempts
from execution.core.decisions.restored_steps import (
    awaits_earlier_lookup,
    is_restored,
    open_placeholders,
    settle_placeholders,
)
from execution.core.events import FactType
from execution.core.next_action import Next, open_review
from execution.core.outcomes import Absent, CannotTell, FailureClass, Foreign, LookupResult, Pending, Present
from execution.core.states import AttemptCause, Blocker, CompensationState, EffectClass, ResendPolicy, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.conflict_diff import conflict_facts, with_facts
from execution.engine.earlier_steps import look_up_earlier_steps, record_earlier_steps
from execution.engine.late_pivots import is_late_pivot
from execution.engine.leased_saga import LeasedSaga

ANSWERED: Final = StepDecision(
    moves=(Trigger.STILL_UNKNOWN,), failure=FailureClass.UNKNOWN, code="answered_meanwhile", retry_in_s=0.0
)
"""Look up again at once, because a receipt arrived while the decision was being made."""
_NEXT_LOOKUP_S: Final = 0.001


_Finding = tuple[ReviewKind, dict[str, Any]]
"""The kind and the facts of a review to open."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Recheck:
    """A lookup of one step after quiescence. Both times are taken when the read begins."""

    command_id: str
    asked_at_ms: int
    visible_in_s: float
    result: LookupResult | None
    conflict: Mapping[str, Any]
    is_late_pivot: bool


async def verify(drive: LeasedSaga, command_id: str) -> Next:
    """Verify a RUNNING step's receipt. If its action can read the effect back, that decides whether it succeeded."""
    action = drive.action(command_id)
    receipt = landed_receipt(drive.saga, drive.saga.member(command_id))
    if receipt is None or action.observe is None:
        trigger = Trigger.OUTCOME_LOST if receipt is None else Trigger.SUCCEEDED
        without_lookup = StepDecision(moves=(trigger,), receipt=receipt, verified=not action.unverified, retry_in_s=0.0)
        return await drive.commit(
            lambda draft: apply_decision(draft, command_id, without_lookup, drive.decision_context(draft.saga))
        )

    async with drive.throttle_permit(command_id):
        asked_at_ms = drive.env.clock.now_ms()
        result = await drive.with_heartbeat(drive.env.performer.verify(action, drive.context(command_id), receipt))
    drive.report_to_throttle(command_id, result)
    conflict = await conflict_facts(drive, command_id, result)

    def journal_lookup(draft: UnitOfWork) -> None:
        draft.note(command_id, FactType.VERIFIED, _lookup_event_body(result, action.system, asked_at_ms, "verify"))
        record_message(draft, command_id, result)
        state = drive.step_state(draft.saga, command_id)
        decision = decide.after_verify(state, result, drive.jitter())
        decision = with_facts(decision, conflict)
        apply_decision(draft, command_id, decision, drive.decision_context(draft.saga))

    return await drive.commit(journal_lookup)


async def reconcile(drive: LeasedSaga, command_id: str) -> Next:
    """Resolve an unknown outcome by lookup.

    Giving up on a lost write takes two conclusive lookups. A receipt that arrives meanwhile overrides the lookup.
    """
    if drive.saga.member(command_id).state is State.OUTCOME_UNKNOWN:
        await drive.commit(lambda draft: _start_probing(draft, command_id), fold=False)
    decision, asked_at_ms, result = await _look_up_outcome_once(drive, command_id, second=False)
    if decision.again:
        decision, asked_at_ms, result = await _look_up_outcome_once(drive, command_id, second=True)

    known_receipt = landed_receipt(drive.saga, drive.saga.member(command_id))
    conflict = await conflict_facts(drive, command_id, result)
    decision = with_facts(decision, conflict)
    system = drive.action(command_id).system
    settles_placeholders = _settles_placeholders(drive, command_id, result, asked_at_ms)
    needs_ruling = decision.review is ReviewKind.OUTCOME_UNKNOWN
    earlier_steps = await look_up_earlier_steps(drive, {command_id: result}) if needs_ruling else []

    def journal_lookup(draft: UnitOfWork) -> None:
        record_earlier_steps(draft, earlier_steps)
        has_new_receipt = landed_receipt(draft.saga, draft.row(command_id)) != known_receipt
        if result is not None:
            draft.note(command_id, FactType.OBSERVED, _lookup_event_body(result, system, asked_at_ms, "reconcile"))
            record_message(draft, command_id, result)
            if record_found_batch(draft, command_id, result):
                queue_next_batch(draft, command_id)
                return
            if settles_placeholders:
                settle_placeholders(draft, command_id)
            if isinstance(result, Pending) or {Trigger.FOUND_PRESENT, Trigger.REPEATABLE} & set(decision.moves):
                settle_found_attempt(draft, command_id, result)
        context = drive.decision_context(draft.saga)
        if has_new_receipt:
            # The decision was made without this receipt, and could resend or give up a write that has landed.
            apply_decision(draft, command_id, ANSWERED, context)
        else:
            apply_decision(draft, command_id, decision, context)
        _update_counts_after_lookup(draft, command_id, decision)

    return await drive.commit(journal_lookup)


def _update_counts_after_lookup(draft: UnitOfWork, command_id: str, decision: StepDecision) -> None:
    row = draft.row(command_id)
    draft.set(command_id, claim_count=row.attempt_count)  # the worker survived, so reset the crash count
    if row.state is not State.OUTCOME_UNKNOWN or row.is_pending:
        draft.set(command_id, look_count=0)
    elif decision.outage:
        # An outage is limited by the retry window, and must not use up the step's lookups.
        draft.set(command_id, look_count=max(1, row.look_count - 1))


def _start_probing(draft: UnitOfWork, command_id: str) -> None:
    draft.set(command_id, look_count=draft.row(command_id).look_count + 1)
    draft.move(command_id, Trigger.PROBING)


async def _look_up_outcome_once(
    leased: LeasedSaga, command_id: str, *, second: bool
) -> tuple[StepDecision, int, LookupResult | None]:
    """Look up the step's effect. Return the decision, when the read began (Unix ms), and its result."""
    timer = leased.env.doubts
    async with leased.throttle_permit(command_id):
        # These are measured before the read, because a slow read can miss a write that lands during it.
        asked_at_ms = leased.env.clock.now_ms()
        # Until no open attempt can still land:
        quiet_in_s = _quiescent_in_s(leased, command_id)
        # Until reads include this step's writes:
        shown_in_s = timer.remaining_s(leased.saga.effective_attempts(command_id))
        # Until they include all of the saga's writes to this system:
        fresh_in_s = timer.fresh_in_s(leased.saga, leased.saga.member(command_id).target_system)
        result = await leased.observe(command_id)

    lookup_count = leased.saga.member(command_id).look_count
    state = replace(
        leased.step_state(leased.saga, command_id),
        looks=lookup_count,
        quiet_in_s=quiet_in_s,
        shown_in_s=shown_in_s,
        fresh_in_s=fresh_in_s,
        lag_in_s=_remaining_lag_s(leased, command_id, asked_at_ms),
    )
    if isinstance(result, CannotTell) and result.unasked and _earlier_steps_have_ended(leased.saga, command_id):
        # The lookup could not be built, and no earlier step can still supply what it lacks.
        state = replace(state, repeat=ResendPolicy.NEVER)
        result = replace(result, hopeless=True)
    elif _settles_placeholders(leased, command_id, result, asked_at_ms):
        open_attempts = leased.saga.open_attempts(command_id)
        real_attempts = [attempt for attempt in open_attempts if attempt.cause is not AttemptCause.RECOVERY]
        # The real attempts are quiescent only as of the read's start, so they are judged by the next lookup.
        quiet_in_s = _NEXT_LOOKUP_S if real_attempts else 0.0
        state = replace(state, unproven=len(real_attempts), quiet_in_s=quiet_in_s)
    elif is_restored(leased.saga, command_id) and state.landed is None:
        state = _exhaust_restored_lookups(leased, command_id, state, result)
        if state.effect is EffectClass.PIVOT and Blocker.AWAITING_APPROVAL in leased.saga.root.blocked_by:
            # A resend would settle the outcome only after an approval, and until then nobody could reject it.
            state = replace(state, repeat=ResendPolicy.NEVER)

    decision = decide.after_lookup(state, result, leased.jitter(), second=second)
    return decision, asked_at_ms, result


def _settles_placeholders(leased: LeasedSaga, command_id: str, result: LookupResult | None, asked_ms: int) -> bool:
    """Whether the lookup settles the placeholder attempts, which stand for requests that a restore may have lost.

    Writes stay frozen until an operator has stopped the old processes, and the write then reads its objects again.
    """
    if leased.action(command_id).read_state is None or not open_placeholders(leased.saga, command_id):
        return False
    if isinstance(result, Present):  # a placeholder that stands alone is recorded as the write that landed
        return not is_restored(leased.saga, command_id)
    return isinstance(result, Absent) and _remaining_lag_s(leased, command_id, asked_ms) <= 0


def _exhaust_restored_lookups(
    leased: LeasedSaga, command_id: str, state: StepState, result: LookupResult | None
) -> StepState:
    """Use up a restored step's lookups if another would show the same. A declared lag is still waited for."""
    is_unbuilt = isinstance(result, CannotTell) and result.unasked
    lookups_max = state.looks_policy.attempts_max
    if is_unbuilt and awaits_earlier_lookup(leased.saga, leased.saga.member(command_id)):
        # One lookup is kept, because an earlier step may yet find the receipt that this one is built from.
        return replace(state, looks=min(state.looks, lookups_max - 1))
    if is_unbuilt or isinstance(result, Absent):
        return replace(state, looks=lookups_max)
    return state


def _remaining_lag_s(leased: LeasedSaga, command_id: str, now_ms: int) -> float:
    """Return how much longer a lagging lookup may miss a write that finished before its deadline."""
    contract = leased.action(command_id).lookup
    attempts = leased.saga.open_attempts(command_id)
    if contract is None or not contract.lag_s or not attempts:
        return 0.0
    last_deadline_in_s = max((attempt.fenced_at_ms - now_ms) / 1000 + attempt.deadline_s for attempt in attempts)
    return last_deadline_in_s + contract.lag_s


def _quiescent_in_s(leased: LeasedSaga, command_id: str) -> float | None:
    """Return the seconds until a lookup can prove absence. A stale read may also miss a write that got an error."""
    refused = leased.saga.refused_attempt(command_id)
    attempts = list(leased.saga.open_attempts(command_id))
    if refused:
        attempts.append(refused)
    return leased.env.doubts.remaining_s(attempts)


def _earlier_steps_have_ended(saga: SagaState, command_id: str) -> bool:
    """Whether all earlier steps have ended, so that a missing receipt of theirs will never appear."""
    position = saga.member(command_id).position
    earlier_steps = (row for row in saga.members if row.compensates is None and row.position < position)
    return all(row.is_terminal for row in earlier_steps)


async def recheck_steps(drive: LeasedSaga, command_ids: tuple[str, ...]) -> Next:
    """Count the steps' objects again after quiescence. Once the saga has ended, this settles their open attempts.

    A system that exceeds its declared bounds can apply a request that was taken for lost. Remit cannot prevent that,
    so it looks for the duplicate and reports it. A connector's write is conditional, and is not rechecked.
    """
    rechecks: list[_Recheck] = []
    for command_id in command_ids:
        async with drive.throttle_permit(command_id):
            asked_at_ms = drive.env.clock.now_ms()
            visible_in_s = _visible_in_s(drive)
            result = await drive.observe(command_id)
        conflict = await conflict_facts(drive, command_id, result)
        recheck = _Recheck(
            command_id=command_id,
            asked_at_ms=asked_at_ms,
            visible_in_s=visible_in_s,
            result=result,
            conflict=conflict,
            is_late_pivot=await is_late_pivot(drive, command_id, result),
        )
        rechecks.append(recheck)

    def journal_lookup(draft: UnitOfWork) -> None:
        for recheck in rechecks:
            _record_recheck(drive, draft, recheck)
        draft.set(draft.root.command_id, claim_count=0)  # the worker survived, so reset the crash count

    return await drive.commit(journal_lookup)


def _visible_in_s(leased: LeasedSaga) -> float:
    """Return the seconds until reads include the saga's latest write, which may be a later step's."""
    saga = leased.saga
    attempts = (attempt for row in saga.members for attempt in saga.effective_attempts(row.command_id))
    return leased.env.doubts.shown_in_s(attempts)


def _record_recheck(leased: LeasedSaga, draft: UnitOfWork, recheck: _Recheck) -> None:
    """Journal a recheck. Schedule it again if it was inconclusive, and otherwise report what it found."""
    command_id = recheck.command_id
    result = recheck.result
    row = draft.row(command_id)
    has_ended = draft.root.is_terminal
    open_attempts = draft.saga.open_attempts(command_id)

    finding = _recheck_finding(draft, row, result)
    if has_ended and result is None and any(attempt.receipt for attempt in open_attempts):
        finding = (ReviewKind.LATE_FACT, {"code": "landed_late"})
    if result is not None:
        body = _lookup_event_body(result, leased.action(command_id).system, recheck.asked_at_ms, "watch")
        draft.note(command_id, FactType.OBSERVED, body)
    if recheck.is_late_pivot and isinstance(result, Present):
        # The finding still opens a review, because the agent was told that the command had failed.
        adopt_late_pivot(draft, command_id, result)
    elif _repeat_if_inconclusive(leased, draft, recheck, has_finding=finding is not None):
        return

    draft.end_outage(command_id)
    next_check_ms: int | None = None
    if open_attempts and not has_ended:
        next_check_ms = next_recheck_ms(open_attempts, draft.now_ms)
    draft.set(command_id, look_count=0, next_check_at_ms=next_check_ms)
    if finding is not None:
        kind, facts = finding
        facts = {**facts, **recheck.conflict}
        draft.note(command_id, FactType.FINDING_ADDED, {"kind": kind, **facts})
        open_review(draft, command_id, kind, facts, leased.decision_context(draft.saga))
        draft.block(Blocker.FINDING_OPEN)
    if has_ended:
        settle_quiescent_attempts(draft, command_id)


def _repeat_if_inconclusive(leased: LeasedSaga, draft: UnitOfWork, recheck: _Recheck, *, has_finding: bool) -> bool:
    """Schedule a failed or possibly stale recheck again. Return False if its result stands."""
    command_id = recheck.command_id
    result = recheck.result
    lookup_count = draft.row(command_id).look_count
    if isinstance(result, CannotTell):
        outage_retry_ms = leased.outage_retry_time(draft, command_id, result)
        if outage_retry_ms:
            draft.set(command_id, look_count=max(1, lookup_count), next_check_at_ms=outage_retry_ms)
            return True

    retry_in_s = _lookup_retry_delay_s(leased, result, lookup_count + 1)
    if has_finding and not isinstance(result, CannotTell) and recheck.visible_in_s > 0:
        retry_in_s = recheck.visible_in_s  # the read may be too stale to show the latest write
    if retry_in_s is None:
        return False
    due_ms = draft.now_ms + int(retry_in_s * 1000) + 1
    draft.set(command_id, look_count=lookup_count + 1, next_check_at_ms=due_ms)
    return True


def _lookup_retry_delay_s(leased: LeasedSaga, result: LookupResult | None, lookup_count: int) -> float | None:
    """Return the delay before repeating a failed lookup, or None if it is not repeated."""
    policy = leased.env.settings.looks
    if not isinstance(result, CannotTell) or result.hopeless or not policy.allows(lookup_count):
        return None
    return policy.delay_s(lookup_count, leased.jitter(), result.retry_after_s)


def _recheck_finding(draft: UnitOfWork, row: Command, result: LookupResult | None) -> _Finding | None:
    """Return the review to open, if any. Duplicates are reported at once, drift only after the saga has ended."""
    has_ended = draft.root.is_terminal
    is_ended_step = has_ended and row.compensates is None
    should_be_gone = is_ended_step and (draft.root.state is not State.SUCCESS or not must_keep_own_object(row))
    finding = _leftover_finding(row, result) if should_be_gone else _drift_finding(row, result)
    if finding is None:
        return None

    kind, facts = finding
    if kind is ReviewKind.DUPLICATE:
        if is_already_reported(draft.saga.reviews, row, facts):
            return None
        return finding
    return finding if has_ended else None


def _drift_finding(row: Command, result: LookupResult | None) -> _Finding | None:
    """Return the finding for an effect that should exist exactly once."""
    match result:
        case Present(rows=rows) if rows > 1:
            return ReviewKind.DUPLICATE, {"code": "several_rows", **_duplicate_facts(row, result)}
        case Absent():
            return ReviewKind.DRIFT, {"code": ErrorCode.EFFECT_VANISHED}
        case Foreign(code=code, difference=difference):
            return ReviewKind.DRIFT, {"code": code, "difference": list(difference)}
        case CannotTell(code=code):
            return ReviewKind.LATE_FACT, {"code": code, "after": "success"}
        case _:
            return None


def _leftover_finding(row: Command, result: LookupResult | None) -> _Finding | None:
    """Return the finding for an effect that was compensated or abandoned and should be gone."""
    match result:
        case Present(rows=1) if row.compensation_state is CompensationState.FAILED:
            return None  # an operator chose to leave it
        case Present():
            return ReviewKind.DUPLICATE, {"code": "exists_after_undoing", **_duplicate_facts(row, result)}
        case CannotTell(code=code):
            return ReviewKind.LATE_FACT, {"code": code, "after": "undoing"}
        case _:
            return None


def _duplicate_facts(row: Command, result: Present) -> dict[str, Any]:
    return count_duplicates(result, row.external_resource_id, stays=must_keep_own_object(row))


def _lookup_event_body(result: LookupResult, system: str, asked_at_ms: int, purpose: str) -> dict[str, Any]:
    return lookup_event_body(result, source=system, asked_at_ms=asked_at_ms, purpose=purpose)
