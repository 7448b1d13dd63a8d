"""Aborts a saga or nested saga before the pivot and compensates its completed steps, newest first.

A step that may have taken effect is reconciled first, and nothing is compensated while an attempt can still land. A
failed compensation goes to review and is never reported as done. Independent compensations continue.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from execution.core import nested
from execution.core._decisions.apply import action_of, is_refusal_unconfirmed, landed_receipt, void_approvals
from execution.core._decisions.batches import end_after_some_batches
from execution.core._decisions.duplicates import removable_duplicates, removal_params
from execution.core._decisions.recheck import recheck_finished_saga
from execution.core._decisions.stale_gates import pivot_done
from execution.core.command import Command, Review, fast_replace
from execution.core.definition import Action, SagaDefinition, StepDefinition
from execution.core.events import FactType
from execution.core.next_action import (
    UNSTARTED,
    WAITING,
    DecisionContext,
    Execute,
    Next,
    Reconcile,
    VerifyReceipt,
    Wait,
    begin_dispatch,
    clear_finished_blockers,
    close_reviews,
    earliest,
    forward_rows,
    open_review,
    steps_to_compensate,
    wait_for_system,
)
from execution.core.quiescence import parse_terms
from execution.core.states import (
    IN_DOUBT,
    Blocker,
    CommandKind,
    CompensationState,
    EffectClass,
    Phase,
    ReviewKind,
    State,
)
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork


def start_compensation(draft: UnitOfWork, reason: str, at: DecisionContext) -> None:
    """Fail the saga and, if any step needs it, start compensating in the same commit."""
    root_id = draft.root.command_id
    draft.move(root_id, Trigger.REFUSED, {"reason": reason}, ending=draft.root.ending or reason)
    for row in forward_rows(draft.saga):
        if row.state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": reason})
    for blocker in (Blocker.AWAITING_APPROVAL, Blocker.SCHEDULED, Blocker.AWAITING_AUTHORIZATION):
        draft.unblock(blocker)
    void_approvals(draft, reason)
    for review in draft.saga.reviews:
        if review.kind is ReviewKind.NESTED_SAGA_FAILED and review.closed_at_ms is None:
            close_reviews(draft, review.command_id, reason)
    if not steps_to_compensate(draft.saga):
        draft.phase(Phase.UNWOUND)
        clear_finished_blockers(draft)
        draft.free_locks()
        return
    draft.move(root_id, Trigger.UNWIND_STARTED, {"reason": reason}, completed_at_ms=None)
    draft.phase(Phase.UNWINDING)
    _mark_pending(draft, steps_to_compensate(draft.saga))


def _mark_pending(draft: UnitOfWork, rows: Iterable[Command]) -> None:
    for row in rows:
        if row.compensation_state is CompensationState.NOT_NEEDED:
            _set_compensation_state(draft, row, CompensationState.PENDING)


def abandon_saga(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next:
    """Resolve every unknown outcome of an aborted saga, then start compensating."""
    due: list[int | None] = []
    clear = True
    for row in forward_rows(draft.saga):
        if row.state is State.SUCCESS or row.state is State.FAILED:
            continue
        if row.state in UNSTARTED and not _effect_may_exist(draft, row):
            continue
        outcome = _abandon_step(draft, row, at)
        if outcome is None:
            continue
        if not isinstance(outcome, Wait):
            return outcome
        clear = False
        due.append(outcome.until_ms)
    if clear and (ended := end_after_some_batches(draft, at)) is not None:
        return ended
    if clear:
        start_compensation(draft, draft.root.ending or "cancelled", at)
        return Wait(until_ms=at.now_ms)
    return Wait(until_ms=earliest(due))


def _effect_may_exist(draft: UnitOfWork, row: Command) -> bool:
    """Whether an effect of this unfinished step exists, or could."""
    saga = draft.saga
    if saga.open_attempts(row.command_id) or landed_receipt(saga, row) is not None:
        return True
    if row.state is State.NEEDS_REVIEW:
        return is_refusal_unconfirmed(saga, row)
    return saga.refused_attempt(row.command_id) is not None


def _abandon_step_in_review(draft: UnitOfWork, command_id: str) -> None:
    """Abandon the step together with its saga, and close its reviews."""
    reason = draft.root.ending or "abandoned"
    draft.move(command_id, Trigger.RULED_ABANDON, {"reason": reason})
    close_reviews(draft, command_id, reason)


def _abandon_step(draft: UnitOfWork, row: Command, at: DecisionContext) -> Next | None:
    """Return what the step needs before the saga can be compensated, or None."""
    command_id = row.command_id
    if row.state in UNSTARTED:
        draft.move(command_id, Trigger.DOUBT_REMAINS, next_check_at_ms=at.now_ms)
        return Reconcile(command_id=command_id)
    if row.state in IN_DOUBT:
        when = row.next_check_at_ms or 0
        return Reconcile(command_id=command_id) if when <= at.now_ms else Wait(until_ms=when)
    if row.state is State.DISPATCHING:
        draft.move(command_id, Trigger.FENCE_REFUSED, {"reason": "abandoned"})
        return _abandon_step(draft, draft.row(command_id), at) if _effect_may_exist(draft, row) else None
    if row.kind is CommandKind.GATE and row.state is State.RUNNING:
        draft.move(command_id, Trigger.REFUSED, {"reason": draft.root.ending})
        return None
    if row.state is State.RUNNING:
        return VerifyReceipt(command_id=command_id)
    if row.state is State.NEEDS_REVIEW and (row.kind is CommandKind.GATE or not _effect_may_exist(draft, row)):
        _abandon_step_in_review(draft, command_id)
        return None
    return Wait(until_ms=None)


def next_compensation(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next:
    """Return the next compensation action, or end the saga if none is left."""
    if (following := _compensate_each(draft, definition, steps_to_compensate(draft.saga), at)) is not None:
        return following
    root_id = draft.root.command_id
    if any(row.compensation_state is CompensationState.FAILED for row in steps_to_compensate(draft.saga)):
        draft.move(root_id, Trigger.PERSON_NEEDED, {"code": "compensation_failed"})
        if not any(review.closed_at_ms is None for review in draft.saga.reviews):
            draft.move(root_id, Trigger.RULED_ABANDON, {"code": "not_compensated"})
            return recheck_finished_saga(draft, at)
        draft.set(root_id, human_review_required=True)
        return Wait(until_ms=None)
    draft.move(root_id, Trigger.UNWOUND)
    draft.phase(Phase.UNWOUND)
    clear_finished_blockers(draft)
    return recheck_finished_saga(draft, at)


def _compensate_each(
    draft: UnitOfWork, definition: SagaDefinition[Any], rows: Iterable[Command], at: DecisionContext
) -> Next | None:
    """Return what the first unfinished compensation needs, or None if each is done or has failed."""
    for row in rows:
        following = _advance_step_compensation(draft, definition, row, at)
        if following is not None and draft.row(row.command_id).compensation_state is not CompensationState.FAILED:
            return following
    return None


def compensate_children(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next | None:
    """Compensate failed nested sagas and apply their policies. Return None once the parent may go on."""
    for child, cause in nested.failed_nested_sagas(draft.saga).items():
        following = _stop_child(draft, child, cause, at) or _compensate_child(draft, definition, child, at)
        if following is None and child.on_failure is nested.OnFailure.ASK and not pivot_done(draft.saga):
            following = _await_ruling(draft, child, cause, at)
        if following is not None:
            return following
    return None


def _stop_child(draft: UnitOfWork, child: nested.NestedSaga, cause: Command, at: DecisionContext) -> Wait | None:
    """Skip the child's remaining steps and schedule its compensations."""
    if draft.root.phase is not Phase.PRE_PIVOT:
        return None
    remaining = [row for row in child.rows(draft.saga) if not row.is_terminal]
    if any(row.state not in UNSTARTED or _effect_may_exist(draft, row) for row in remaining):
        # After a restore, later steps may have run. Aborting the whole command reconciles them.
        draft.set(draft.root.command_id, ending="failed", error_code=cause.error_code)
        return Wait(until_ms=at.now_ms)
    for row in remaining:
        draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": "nested_saga_failed", "saga": child.name})
    _mark_pending(draft, [row for row in steps_to_compensate(draft.saga) if row.command_type in child.steps])
    return None


def _compensate_child(
    draft: UnitOfWork, definition: SagaDefinition[Any], child: nested.NestedSaga, at: DecisionContext
) -> Next | None:
    """Run the scheduled compensations. One that failed holds the parent until an operator has ruled on it."""
    rows = child.rows(draft.saga)
    due = [
        row for row in reversed(rows) if row.compensation_command or row.compensation_state is CompensationState.PENDING
    ]
    if (following := _compensate_each(draft, definition, due, at)) is not None:
        return following
    in_review = {review.command_id for review in draft.saga.reviews if review.closed_at_ms is None}
    failed = (row for row in child.rows(draft.saga) if row.compensation_state is CompensationState.FAILED)
    held = any((row.compensation_command or row.command_id) in in_review for row in failed)
    return Wait(until_ms=None) if held else None


def _await_ruling(draft: UnitOfWork, child: nested.NestedSaga, cause: Command, at: DecisionContext) -> Wait | None:
    kind = ReviewKind.NESTED_SAGA_FAILED
    if any(r.kind is kind and r.command_id == cause.command_id and r.closed_at_ms for r in draft.saga.reviews):
        return None
    open_review(draft, cause.command_id, kind, {"code": cause.error_code, "saga": child.name}, at)
    return Wait(until_ms=None)


def _add_compensation_row(
    draft: UnitOfWork, step: StepDefinition[Any], row: Command, at: DecisionContext, **own: Any
) -> Command:
    """Add the compensation as a command with its own key. `own` overrides columns."""
    assert step.compensation is not None and step.compensation_type is not None
    new = replace(
        row,
        command_id=at.new_id("cmd"),
        position=max(r.position for r in draft.saga.members) + 1,
        kind=CommandKind.COMPENSATION,
        command_type=step.compensation_type,
        effect_class=EffectClass.RETRYABLE,
        target_system=step.compensation.system,
        idempotency_key=row.idempotency_key + ":" + step.compensation.operation,
        state=State.AUTHORIZED,
        attempt_count=0,
        claim_count=0,
        created_at_ms=at.now_ms,
        started_at_ms=None,
        not_before_ms=None,
        last_attempt_at_ms=None,
        completed_at_ms=None,
        expected_version=row.external_version,
        external_resource_id=None,
        external_version=None,
        result_reference=None,
        receipt=None,
        verified_at_ms=None,
        error_class=None,
        error_code=None,
        next_retry_at_ms=None,
        next_check_at_ms=None,
        compensates=row.command_id,
        compensation_command=None,
        compensation_state=CompensationState.NOT_NEEDED,
        human_review_required=False,
        version=1,
        chain_seq=0,
        chain_head="",
    )
    new = fast_replace(new, own)
    draft.add_command(new)
    draft.note(new.command_id, FactType.PLANNED, {"compensates": row.command_id, "key": new.idempotency_key})
    draft.note(row.command_id, FactType.COMPENSATION_PLANNED, {"command_id": new.command_id})
    return draft.row(new.command_id)


def plan_removals(draft: UnitOfWork, definition: SagaDefinition[Any], review: Review, at: DecisionContext) -> None:
    """Add one compensation per duplicate that the review names, expecting the version that the operator saw."""
    row = draft.row(review.command_id)
    step = definition.part(row.command_type)
    assert isinstance(step, StepDefinition) and step.compensation is not None
    for extra in removable_duplicates(review):
        position = max(r.position for r in draft.saga.members) + 1
        key = f"{row.idempotency_key}:{step.compensation.operation}:{extra.resource_id}:{position}"
        own = {
            "params": removal_params(review, extra),
            "expected_version": extra.version or None,
            "idempotency_key": key,
        }
        _add_compensation_row(draft, step, row, at, **own)


def next_duplicate_removal(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next | None:
    """Return the next action for removing duplicates, in any phase of the saga, or None."""
    due: list[int | None] = []
    removals = draft.saga.removals
    if (
        removals
        and not draft.saga.is_removing_duplicate
        and all(r.closed_at_ms is not None for r in draft.saga.reviews)
    ):
        draft.unblock(Blocker.FINDING_OPEN)
    for row in removals:
        if row.is_terminal or row.state in WAITING:
            continue
        following = _next_compensation_action(draft, action_of(definition, draft.saga, row), row, at)
        if not isinstance(following, Wait):
            return following
        due.append(following.until_ms)
    return Wait(until_ms=earliest(due)) if due else None


def _advance_step_compensation(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, at: DecisionContext
) -> Next | None:
    """None when this step's compensation is done."""
    if row.compensation_state is CompensationState.DONE:
        return None
    step = definition.part(row.command_type)
    assert isinstance(step, StepDefinition) and step.compensation is not None
    if row.compensation_command is None:
        quiet = at.quiet_at_ms.get(row.command_id, at.now_ms)
        if quiet is None:
            _set_compensation_state(draft, row, CompensationState.FAILED)
            facts = {"code": "quiescence_unknown", "step": row.command_type}
            open_review(draft, row.command_id, ReviewKind.COMPENSATION_FAILED, facts, at)
            return Wait(until_ms=None)
        quiet = max(quiet, _visible_from_ms(draft, row))
        if quiet > at.now_ms:
            return Wait(until_ms=quiet)
        comp = _add_compensation_row(draft, step, row, at)
        running = CompensationState.RUNNING
        draft.set(row.command_id, compensation_command=comp.command_id, compensation_state=running)
    else:
        comp = draft.row(row.compensation_command)
    following = _next_compensation_action(draft, step.compensation, comp, at)
    state = _compensation_state_of(draft.row(comp.command_id))
    _set_compensation_state(draft, row, state)
    return None if state is CompensationState.DONE else following


def _compensation_state_of(comp: Command) -> CompensationState:
    if comp.state is State.SUCCESS:
        return CompensationState.DONE
    if comp.state in WAITING or comp.state is State.FAILED:
        return CompensationState.FAILED
    return CompensationState.UNKNOWN if comp.state in IN_DOUBT else CompensationState.RUNNING


def _next_compensation_action(draft: UnitOfWork, action: Action[Any], comp: Command, at: DecisionContext) -> Next:
    """Return the compensation's next action, or an indefinite wait if it has ended or is in review."""
    if comp.is_terminal or comp.state in WAITING:
        return Wait(until_ms=None)
    if comp.state in IN_DOUBT:
        when = comp.next_check_at_ms or 0
        return Reconcile(command_id=comp.command_id) if when <= at.now_ms else Wait(until_ms=when)
    if comp.state in UNSTARTED:
        due = _compensable_from(draft, comp, action, at)
        if due is not None:
            return Wait(until_ms=due)
        if not begin_dispatch(draft, comp.command_id, at):
            return _quarantine_compensation(draft, comp, at)
        comp = draft.row(comp.command_id)
    if comp.state is State.DISPATCHING:
        return Execute(command_id=comp.command_id)
    return VerifyReceipt(command_id=comp.command_id)


def _compensable_from(draft: UnitOfWork, comp: Command, action: Action[Any], at: DecisionContext) -> int | None:
    """Return the end of the backoff or the system's pause, or None if the compensation can start."""
    if comp.next_retry_at_ms is not None and comp.next_retry_at_ms > at.now_ms:
        return comp.next_retry_at_ms
    return wait_for_system(draft, comp.command_id, action.throttled_as(comp.site), at, new=True)


def _visible_from_ms(draft: UnitOfWork, row: Command) -> int:
    """Return when all reads include the step's effect. An earlier read could mistake it for already removed."""
    lag_s = 0.0
    for attempt in draft.saga.attempts_of(row.command_id):
        terms = parse_terms(attempt.terms)
        lag_s = max(lag_s, terms.get("S", 0.0) + terms.get("J", 0.0))
    return (row.completed_at_ms or 0) + int(lag_s * 1000) + 1


def _quarantine_compensation(draft: UnitOfWork, comp: Command, at: DecisionContext) -> Next:
    trigger = Trigger.DOUBT_REMAINS if draft.saga.open_attempts(comp.command_id) else Trigger.GIVEN_UP
    draft.move(comp.command_id, trigger)
    if trigger is Trigger.GIVEN_UP:
        draft.move(comp.command_id, Trigger.PERSON_NEEDED, {"code": "claimed_too_often"})
        open_review(draft, comp.command_id, ReviewKind.POISON, {"claims": comp.claim_count}, at)
        return Wait(until_ms=None)
    draft.set(comp.command_id, next_check_at_ms=at.now_ms, claim_count=0)
    return Reconcile(command_id=comp.command_id)


def _set_compensation_state(draft: UnitOfWork, row: Command, state: CompensationState) -> None:
    if draft.row(row.command_id).compensation_state is not state:
        draft.set(row.command_id, compensation_state=state)
        draft.note(row.command_id, FactType.COMPENSATION_STATE, {"to": state})
