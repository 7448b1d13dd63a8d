"""Reads effects back: verifies receipts, resolves unknown outcomes and rechecks for duplicates after quiescence."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.core._decisions import decide
from execution.core._decisions.apply import (
    apply_decision,
    landed_receipt,
    lookup_event_body,
    record_message,
    settle_found_attempt,
)
from execution.core._decisions.batches import queue_next_batch, record_found_batch
from execution.core._decisions.decide import StepDecision, StepState
from execution.core._decisions.duplicates import count_duplicates, is_already_reported, must_keep_own_object
from execution.core._decisions.recheck import next_recheck_ms, settle_quiescent_attempts
from execution.core._decisions.restored_steps import (
    awaits_earlier_lookup,
    is_restored,
    open_placeholders,
    settle_placeholders,
)
from execution.core.command import Command, SagaState
from execution.core.events import FactType
from execution.core.next_action import Next, open_review
from execution.core.outcomes import Absent, CannotTell, FailureClass, Foreign, LookupResult, Pending, Present
from execution.core.states import AttemptCause, Blocker, CompensationState, EffectClass, ResendPolicy, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.conflict_diff import conflict_facts, with_facts
from execution.engine.leased_saga import LeasedSaga

ANSWERED: Final = StepDecision(
    moves=(Trigger.STILL_UNKNOWN,), failure=FailureClass.UNKNOWN, code="answered_meanwhile", retry_in_s=0.0
)
_NEXT_LOOKUP_S: Final = 0.001


async def verify(drive: LeasedSaga, command_id: str) -> Next:
    """Verify a RUNNING step's receipt. The lookup decides whether the step succeeded, not the response."""
    action = drive.action(command_id)
    receipt = landed_receipt(drive.saga, drive.saga.member(command_id))
    if receipt is None or action.observe is None:
        moves = (Trigger.OUTCOME_LOST,) if receipt is None else (Trigger.SUCCEEDED,)
        plain = StepDecision(moves=moves, receipt=receipt, verified=not action.unverified, retry_in_s=0.0)
        return await drive.commit(
            lambda draft: apply_decision(draft, command_id, plain, drive.decision_context(draft.saga))
        )
    async with drive.throttle_permit(command_id):
        asked = drive.env.clock.now_ms()
        sighting = await drive.with_heartbeat(drive.env.performer.verify(action, drive.context(command_id), receipt))
    drive.report_to_throttle(command_id, sighting)
    texts = await conflict_facts(drive, command_id, sighting)

    def journal_lookup(draft: UnitOfWork) -> None:
        draft.note(command_id, FactType.VERIFIED, _lookup_event_body(sighting, action.system, asked, "verify"))
        record_message(draft, command_id, sighting)
        at = drive.step_state(draft.saga, command_id)
        decision = with_facts(decide.after_verify(at, sighting, drive.jitter()), texts)
        apply_decision(draft, command_id, decision, drive.decision_context(draft.saga))

    return await drive.commit(journal_lookup)


async def reconcile(drive: LeasedSaga, command_id: str) -> Next:
    """Resolve an unknown outcome by lookup.

    Giving up on a lost write takes two conclusive lookups. A receipt that arrives meanwhile overrides the lookup.
    """
    if drive.saga.member(command_id).state is State.OUTCOME_UNKNOWN:
        await drive.commit(lambda draft: _start_probing(draft, command_id), fold=False)
    decision, asked, sighting = await _look_up_outcome_once(drive, command_id, second=False)
    if decision.again:
        decision, asked, sighting = await _look_up_outcome_once(drive, command_id, second=True)
    known = landed_receipt(drive.saga, drive.saga.member(command_id))
    decision = with_facts(decision, await conflict_facts(drive, command_id, sighting))
    system = drive.action(command_id).system
    is_settled = _settles_placeholders(drive, command_id, sighting, asked)

    def journal_lookup(draft: UnitOfWork) -> None:
        answered = landed_receipt(draft.saga, draft.row(command_id)) != known
        if sighting is not None:
            draft.note(command_id, FactType.OBSERVED, _lookup_event_body(sighting, system, asked, "reconcile"))
            record_message(draft, command_id, sighting)
            if record_found_batch(draft, command_id, sighting):
                queue_next_batch(draft, command_id)
                return
            if is_settled:
                settle_placeholders(draft, command_id)
            if isinstance(sighting, Pending) or {Trigger.FOUND_PRESENT, Trigger.REPEATABLE} & set(decision.moves):
                settle_found_attempt(draft, command_id, sighting)
        apply_decision(draft, command_id, ANSWERED if answered else decision, drive.decision_context(draft.saga))
        row = draft.row(command_id)
        draft.set(command_id, claim_count=row.attempt_count)  # the worker survived, so reset the crash count
        if row.state is not State.OUTCOME_UNKNOWN or row.is_pending:
            draft.set(command_id, look_count=0)
        elif decision.outage:
            draft.set(command_id, look_count=max(1, row.look_count - 1))

    return await drive.commit(journal_lookup)


def _start_probing(draft: UnitOfWork, command_id: str) -> None:
    draft.set(command_id, look_count=draft.row(command_id).look_count + 1)
    draft.move(command_id, Trigger.PROBING)


async def _look_up_outcome_once(
    drive: LeasedSaga, command_id: str, *, second: bool
) -> tuple[StepDecision, int, LookupResult | None]:
    """Look up once. Quiescence is judged when the read begins, because a slow read can miss a write that lands
    during it.
    """
    async with drive.throttle_permit(command_id):
        asked = drive.env.clock.now_ms()
        quiet = _quiescent_in_s(drive, command_id)
        shown = drive.env.doubts.remaining_s(drive.saga.effective_attempts(command_id))
        fresh = drive.env.doubts.fresh_in_s(drive.saga, drive.saga.member(command_id).target_system)
        sighting = await drive.observe(command_id)
    looks = drive.saga.member(command_id).look_count
    known = drive.step_state(drive.saga, command_id)
    at = replace(known, looks=looks, quiet_in_s=quiet, shown_in_s=shown, fresh_in_s=fresh)
    at = replace(at, lag_in_s=_remaining_lag_s(drive, command_id, asked))
    if isinstance(sighting, CannotTell) and sighting.unasked and _earlier_steps_have_ended(drive.saga, command_id):
        at, sighting = replace(at, repeat=ResendPolicy.NEVER), replace(sighting, hopeless=True)
    elif _settles_placeholders(drive, command_id, sighting, asked):
        sent = [each for each in drive.saga.open_attempts(command_id) if each.cause is not AttemptCause.RECOVERY]
        # The real attempts are quiescent only as of the read's start, so they are judged by the next lookup.
        at = replace(at, unproven=len(sent), quiet_in_s=_NEXT_LOOKUP_S if sent else 0.0)
    elif is_restored(drive.saga, command_id) and at.landed is None:
        at = _exhaust_restored_lookups(drive, command_id, at, sighting)
        if at.effect is EffectClass.PIVOT and Blocker.AWAITING_APPROVAL in drive.saga.root.blocked_by:
            # A resend would settle the outcome only after an approval, and until then nobody could reject it.
            at = replace(at, repeat=ResendPolicy.NEVER)
    return decide.after_lookup(at, sighting, drive.jitter(), second=second), asked, sighting


def _settles_placeholders(drive: LeasedSaga, command_id: str, sighting: LookupResult | None, asked_ms: int) -> bool:
    """Whether a reading accounts for whatever the history that a restore lost may have sent.

    Writes stay frozen until an operator has stopped the old processes, and the write then reads its objects again.
    """
    if drive.action(command_id).read_state is None or not open_placeholders(drive.saga, command_id):
        return False
    if isinstance(sighting, Present):  # a placeholder that stands alone is recorded as the write that landed
        return not is_restored(drive.saga, command_id)
    return isinstance(sighting, Absent) and _remaining_lag_s(drive, command_id, asked_ms) <= 0


def _exhaust_restored_lookups(
    drive: LeasedSaga, command_id: str, at: StepState, sighting: LookupResult | None
) -> StepState:
    """Use up a restored step's lookups if another would show the same. A declared lag is still waited for."""
    is_unbuilt = isinstance(sighting, CannotTell) and sighting.unasked
    if is_unbuilt and awaits_earlier_lookup(drive.saga, drive.saga.member(command_id)):
        return replace(at, looks=min(at.looks, at.looks_policy.attempts_max - 1))
    return replace(at, looks=at.looks_policy.attempts_max) if is_unbuilt or isinstance(sighting, Absent) else at


def _remaining_lag_s(drive: LeasedSaga, command_id: str, now_ms: int) -> float:
    """Return how much longer a lagging lookup may miss a write that finished before its deadline."""
    contract, attempts = drive.action(command_id).lookup, drive.saga.open_attempts(command_id)
    if contract is None or not contract.lag_s or not attempts:
        return 0.0
    return max((each.fenced_at_ms - now_ms) / 1000 + each.deadline_s for each in attempts) + contract.lag_s


def _quiescent_in_s(drive: LeasedSaga, command_id: str) -> float | None:
    """Return the seconds until a lookup can prove absence. A stale read may also miss a write that got an error."""
    refused = drive.saga.refused_attempt(command_id)
    return drive.env.doubts.remaining_s((*drive.saga.open_attempts(command_id), *((refused,) if refused else ())))


def _earlier_steps_have_ended(saga: SagaState, command_id: str) -> bool:
    """Whether all earlier steps have ended, so that a missing receipt of theirs will never appear."""
    own = saga.member(command_id)
    return all(row.is_terminal for row in saga.members if row.compensates is None and row.position < own.position)


async def recheck_steps(drive: LeasedSaga, command_ids: tuple[str, ...]) -> Next:
    """Count the steps' objects again after quiescence. Once the saga has ended, this settles their open attempts."""
    seen: list[tuple[str, int, LookupResult | None, Mapping[str, Any], float]] = []
    for command_id in command_ids:
        async with drive.throttle_permit(command_id):
            asked, shown = drive.env.clock.now_ms(), _visible_in_s(drive)
            sighting = await drive.observe(command_id)
        seen.append((command_id, asked, sighting, await conflict_facts(drive, command_id, sighting), shown))

    def journal_lookup(draft: UnitOfWork) -> None:
        for command_id, asked, sighting, texts, shown in seen:
            _record_recheck(drive, draft, command_id, asked, sighting, texts, shown)
        draft.set(draft.root.command_id, claim_count=0)  # the worker survived, so reset the crash count

    return await drive.commit(journal_lookup)


def _visible_in_s(drive: LeasedSaga) -> float:
    """Return the seconds until reads include the saga's latest write, which may be a later step's."""
    saga = drive.saga
    return drive.env.doubts.shown_in_s(a for row in saga.members for a in saga.effective_attempts(row.command_id))


def _record_recheck(
    drive: LeasedSaga,
    draft: UnitOfWork,
    command_id: str,
    asked: int,
    sighting: LookupResult | None,
    texts: Mapping[str, Any],
    shown_in_s: float,
) -> None:
    row, over = draft.row(command_id), draft.root.is_terminal
    watched = draft.saga.open_attempts(command_id)
    finding = _recheck_finding(draft, row, sighting)
    if over and sighting is None and any(attempt.receipt for attempt in watched):
        finding = ReviewKind.LATE_FACT, {"code": "landed_late"}
    if sighting is not None:
        draft.note(
            command_id, FactType.OBSERVED, _lookup_event_body(sighting, drive.action(command_id).system, asked, "watch")
        )
    if isinstance(sighting, CannotTell) and (retry_ms := drive.outage_retry_time(draft, command_id, sighting)):
        draft.set(command_id, look_count=max(1, row.look_count), next_check_at_ms=retry_ms)
        return
    again_s = _lookup_retry_delay_s(drive, sighting, row.look_count + 1)
    if finding is not None and not isinstance(sighting, CannotTell) and shown_in_s > 0:
        again_s = shown_in_s  # the read may be too stale to show the latest write
    if again_s is not None:
        due = draft.now_ms + int(again_s * 1000) + 1
        draft.set(command_id, look_count=row.look_count + 1, next_check_at_ms=due)
        return
    draft.end_outage(command_id)
    again_ms = next_recheck_ms(watched, draft.now_ms) if watched and not over else None
    draft.set(command_id, look_count=0, next_check_at_ms=again_ms)
    if finding is not None:
        kind, facts = finding[0], {**finding[1], **texts}
        draft.note(command_id, FactType.FINDING_ADDED, {"kind": kind, **facts})
        open_review(draft, command_id, kind, facts, drive.decision_context(draft.saga))
        draft.block(Blocker.FINDING_OPEN)
    if over:
        settle_quiescent_attempts(draft, command_id)


def _lookup_retry_delay_s(drive: LeasedSaga, sighting: LookupResult | None, looks: int) -> float | None:
    """Return the delay before repeating a failed lookup, or None if it is not repeated."""
    policy = drive.env.settings.looks
    if not isinstance(sighting, CannotTell) or sighting.hopeless or not policy.allows(looks):
        return None
    return policy.delay_s(looks, drive.jitter(), sighting.retry_after_s)


def _recheck_finding(
    draft: UnitOfWork, row: Command, sighting: LookupResult | None
) -> tuple[ReviewKind, dict[str, Any]] | None:
    """Return the review to open, if any. Duplicates are reported at once, drift only after the saga has ended."""
    over = draft.root.is_terminal
    undone = (
        over and row.compensates is None and (draft.root.state is not State.SUCCESS or not must_keep_own_object(row))
    )
    found = _leftover_finding(row, sighting) if undone else _drift_finding(row, sighting)
    if found is not None and found[0] is ReviewKind.DUPLICATE:
        return None if is_already_reported(draft.saga.reviews, row, found[1]) else found
    return found if over else None


def _drift_finding(row: Command, sighting: LookupResult | None) -> tuple[ReviewKind, dict[str, Any]] | None:
    """Return the finding for an effect that should exist exactly once."""
    match sighting:
        case Present(rows=rows) if rows > 1:
            return ReviewKind.DUPLICATE, {"code": "several_rows", **_duplicate_facts(row, sighting)}
        case Absent():
            return ReviewKind.DRIFT, {"code": "effect_vanished"}
        case Foreign(code=code, difference=difference):
            return ReviewKind.DRIFT, {"code": code, "difference": list(difference)}
        case CannotTell(code=code):
            return ReviewKind.LATE_FACT, {"code": code, "after": "success"}
        case _:
            return None


def _leftover_finding(row: Command, sighting: LookupResult | None) -> tuple[ReviewKind, dict[str, Any]] | None:
    """Return the finding for an effect that was compensated or abandoned and should be gone."""
    match sighting:
        case Present(rows=1) if row.compensation_state is CompensationState.FAILED:
            return None  # an operator chose to leave it
        case Present():
            return ReviewKind.DUPLICATE, {"code": "exists_after_undoing", **_duplicate_facts(row, sighting)}
        case CannotTell(code=code):
            return ReviewKind.LATE_FACT, {"code": code, "after": "undoing"}
        case _:
            return None


def _duplicate_facts(row: Command, seen: Present) -> dict[str, Any]:
    return count_duplicates(seen, row.external_resource_id, stays=must_keep_own_object(row))


def _lookup_event_body(sighting: LookupResult, system: str, asked: int, purpose: str) -> dict[str, Any]:
    return lookup_event_body(sighting, source=system, asked_at_ms=asked, purpose=purpose)
