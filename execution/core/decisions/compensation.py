"""Aborts a saga or nested saga before the pivot and compensates its completed steps, newest first.

The pivot is the saga's point of no return. A compensation undoes one step before it, and is a write like any other,
with its own key, attempts and fence. A revoked token does not stop it. A freeze or a revoked key or tenant does.

A step that may have taken effect is reconciled first, and is not compensated while its attempts can still land. A
failed compensation goes to review and is never reported as done. Independent compensations continue.
"""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.attempt_evidence import is_refusal_unconfirmed, landed_receipt
from execution.core.calls.late_pivots import LANDED_LATE, has_pivot_landed_late
from execution.core.command import Command, Review, SagaState
from execution.core.decisions.apply import action_of, void_approvals
from execution.core.decisions.batches import end_after_some_batches
from execution.core.decisions.duplicates import removable_duplicates, removal_params
from execution.core.decisions.late_pivot import end_with_late_pivot
from execution.core.decisions.recheck import recheck_finished_saga
from execution.core.decisions.stale_gates import pivot_done
from execution.core.decisions.stopping import end_stopped_saga
from execution.core.definition import Action, SagaDefinition, StepDefinition
from execution.core.events import FactType
from execution.core.frozen import fast_replace
from execution.core.left_unknown import is_pivot_left_unknown, steps_left_unknown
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
from execution.core.quiescence import parse_terms, visibility_delay_s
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
    has_effects = bool(steps_to_compensate(draft.saga))
    # A pivot that may have happened needs the steps before it, so they stay.
    if not has_effects or is_pivot_left_unknown(draft.saga):
        if not has_effects:
            draft.phase(Phase.UNWOUND)
        clear_finished_blockers(draft)
        draft.free_locks()
        return
    # FAILED is a terminal state. If it were committed on its own, a crash could leave the steps uncompensated forever.
    draft.move(root_id, Trigger.UNWIND_STARTED, {"reason": reason}, completed_at_ms=None)
    draft.phase(Phase.UNWINDING)
    _mark_pending(draft, steps_to_compensate(draft.saga))


def _mark_pending(draft: UnitOfWork, rows: Iterable[Command]) -> None:
    for row in rows:
        if row.compensation_state is CompensationState.NOT_NEEDED:
            _set_compensation_state(draft, row, CompensationState.PENDING)


def abandon_saga(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next:
    """Resolve every unknown outcome of an aborted saga, then start compensating."""
    next_action = _settle_sent_writes(draft, forward_rows(draft.saga), at)
    if next_action is not None:
        # Only successful steps are compensated, so starting now would miss one that turns out to have landed.
        return next_action

    # Committed batches and the steps before a stop stay, so such a saga must not be reported as rolled back.
    after_partial_end = end_stopped_saga(draft, at) or end_after_some_batches(draft, at)
    if after_partial_end is not None:
        return after_partial_end
    start_compensation(draft, draft.root.ending or "cancelled", at)
    return Wait(until_ms=at.now_ms)


def _settle_sent_writes(draft: UnitOfWork, rows: Iterable[Command], at: DecisionContext) -> Next | None:
    """Find out how the rows' requests have ended, and send none. Return None once no outcome is unknown."""
    due_times: list[int | None] = []
    for row in rows:
        if row.state is State.SUCCESS or row.state is State.FAILED:
            continue
        # A step that waits for a retry counts as unstarted, although an earlier attempt may have landed.
        if row.state in UNSTARTED and not _effect_may_exist(draft, row):
            continue
        next_action = _abandon_step(draft, row, at)
        if next_action is None:
            continue
        if not isinstance(next_action, Wait):
            return next_action
        due_times.append(next_action.until_ms)
    if due_times:
        return Wait(until_ms=earliest(due_times))
    return None


def _stop_rollback(draft: UnitOfWork, at: DecisionContext) -> Next:
    """End a saga whose pivot has landed after all, once each compensation that was sent has a known outcome."""
    compensations = [row for row in draft.saga.members if row.compensates is not None and not row.removes]
    next_action = _settle_sent_writes(draft, compensations, at)
    if next_action is not None:
        return next_action
    for row in compensations:
        if draft.row(row.command_id).state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": LANDED_LATE}, next_retry_at_ms=None)
    end_with_late_pivot(draft)
    return recheck_finished_saga(draft, at)


def _effect_may_exist(draft: UnitOfWork, row: Command) -> bool:
    """Whether an effect of this unfinished step exists, or could."""
    saga = draft.saga
    if saga.open_attempts(row.command_id) or landed_receipt(saga, row) is not None:
        return True
    # An error response is not proof: the system may have applied the write before it failed.
    if row.state is State.NEEDS_REVIEW:
        return is_refusal_unconfirmed(saga, row)
    return saga.refused_attempt(row.command_id) is not None


def _abandon_step_in_review(draft: UnitOfWork, command_id: str) -> None:
    """Abandon the step together with its saga, and close its reviews."""
    reason = draft.root.ending or "abandoned"
    draft.move(command_id, Trigger.RULED_ABANDON, {"reason": reason})
    close_reviews(draft, command_id, reason)


def _abandon_step(draft: UnitOfWork, row: Command, context: DecisionContext) -> Next | None:
    """Return what the step needs before the saga can be compensated, or None."""
    command_id = row.command_id
    if row.state in UNSTARTED:
        draft.move(command_id, Trigger.DOUBT_REMAINS, next_check_at_ms=context.now_ms)
        return Reconcile(command_id=command_id)
    if row.state in IN_DOUBT:
        return _reconcile_when_due(row, context)
    if row.state is State.DISPATCHING:
        draft.move(command_id, Trigger.FENCE_REFUSED, {"reason": "abandoned"})
        if _effect_may_exist(draft, row):
            return _abandon_step(draft, draft.row(command_id), context)
        return None
    if row.kind is CommandKind.GATE and row.state is State.RUNNING:
        draft.move(command_id, Trigger.REFUSED, {"reason": draft.root.ending})
        return None
    if row.state is State.RUNNING:
        return VerifyReceipt(command_id=command_id)
    if row.state is State.NEEDS_REVIEW and (row.kind is CommandKind.GATE or not _effect_may_exist(draft, row)):
        _abandon_step_in_review(draft, command_id)
        return None
    return Wait(until_ms=None)


def _reconcile_when_due(row: Command, context: DecisionContext) -> Reconcile | Wait:
    due_ms = row.next_check_at_ms or 0
    if due_ms > context.now_ms:
        return Wait(until_ms=due_ms)
    return Reconcile(command_id=row.command_id)


def next_compensation(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next:
    """Return the next compensation action, or end the saga if none is left."""
    if has_pivot_landed_late(draft.root):
        return _stop_rollback(draft, at)
    next_action = _compensate_each(draft, definition, steps_to_compensate(draft.saga), at)
    if next_action is not None:
        return next_action
    root_id = draft.root.command_id
    if _may_effect_remain(draft.saga):
        draft.move(root_id, Trigger.PERSON_NEEDED, {"code": "compensation_failed"})
        if not any(review.closed_at_ms is None for review in draft.saga.reviews):
            # No review is left to wait for, but an effect remains, so the saga does not end as compensated.
            draft.move(root_id, Trigger.RULED_ABANDON, {"code": "not_compensated"})
            return recheck_finished_saga(draft, at)
        draft.set(root_id, human_review_required=True)
        return Wait(until_ms=None)
    draft.move(root_id, Trigger.UNWOUND)
    draft.phase(Phase.UNWOUND)
    clear_finished_blockers(draft)
    return recheck_finished_saga(draft, at)


def _may_effect_remain(saga: SagaState) -> bool:
    """Whether a compensation has failed, or was never run because its step was left unknown."""
    if any(row.compensation_state is CompensationState.FAILED for row in steps_to_compensate(saga)):
        return True
    return any(row.effect_class is EffectClass.COMPENSABLE for row in steps_left_unknown(saga))


def _compensate_each(
    draft: UnitOfWork, definition: SagaDefinition[Any], rows: Iterable[Command], context: DecisionContext
) -> Next | None:
    """Return what the first unfinished compensation needs, or None if each is done or has failed."""
    for row in rows:
        next_action = _advance_step_compensation(draft, definition, row, context)
        # A failed compensation waits for a person, and must not hold up the others.
        if next_action is not None and draft.row(row.command_id).compensation_state is not CompensationState.FAILED:
            return next_action
    return None


def compensate_children(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next | None:
    """Compensate failed nested sagas and apply their policies. Return None once the parent may go on."""
    for child, cause in nested.failed_nested_sagas(draft.saga).items():
        next_action: Next | None = _stop_child(draft, child, cause, at)
        if next_action is None:
            next_action = _compensate_child(draft, definition, child, at)
        if next_action is None and child.on_failure is nested.OnFailure.ASK and not pivot_done(draft.saga):
            next_action = _await_ruling(draft, child, cause, at)
        if next_action is not None:
            return next_action
    return None


def _stop_child(draft: UnitOfWork, child: nested.NestedSaga, cause: Command, context: DecisionContext) -> Wait | None:
    """Skip the child's remaining steps and schedule its compensations."""
    if draft.root.phase is not Phase.PRE_PIVOT:
        return None
    remaining = [row for row in child.rows(draft.saga) if not row.is_terminal]
    if any(row.state not in UNSTARTED or _effect_may_exist(draft, row) for row in remaining):
        # After a restore, later steps may have run. Aborting the whole command reconciles them.
        draft.set(draft.root.command_id, ending="failed", error_code=cause.error_code)
        return Wait(until_ms=context.now_ms)
    for row in remaining:
        draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": "nested_saga_failed", "saga": child.name})
    _mark_pending(draft, [row for row in steps_to_compensate(draft.saga) if row.command_type in child.steps])
    return None


def _compensate_child(
    draft: UnitOfWork, definition: SagaDefinition[Any], child: nested.NestedSaga, context: DecisionContext
) -> Next | None:
    """Run the scheduled compensations. One that failed holds the parent until an operator has ruled on it."""
    rows = child.rows(draft.saga)
    scheduled = [
        row for row in reversed(rows) if row.compensation_command or row.compensation_state is CompensationState.PENDING
    ]
    next_action = _compensate_each(draft, definition, scheduled, context)
    if next_action is not None:
        return next_action
    in_review = {review.command_id for review in draft.saga.reviews if review.closed_at_ms is None}
    for row in child.rows(draft.saga):
        # A compensation that could not even be planned has its review on the step itself.
        reviewed_id = row.compensation_command or row.command_id
        if row.compensation_state is CompensationState.FAILED and reviewed_id in in_review:
            return Wait(until_ms=None)
    return None


def _await_ruling(draft: UnitOfWork, child: nested.NestedSaga, cause: Command, context: DecisionContext) -> Wait | None:
    """Ask an operator whether the parent may go on without the failed child. Return None once that is decided."""
    kind = ReviewKind.NESTED_SAGA_FAILED
    for review in draft.saga.reviews:
        if review.kind is kind and review.command_id == cause.command_id and review.closed_at_ms:
            return None
    open_review(draft, cause.command_id, kind, {"code": cause.error_code, "saga": child.name}, context)
    return Wait(until_ms=None)


def _add_compensation_row(
    draft: UnitOfWork, step: StepDefinition[Any], row: Command, context: DecisionContext, **overrides: Any
) -> Command:
    """Add the compensation as a command with its own key. `overrides` replaces columns of the new row."""
    assert step.compensation is not None and step.compensation_type is not None
    new_row = replace(
        row,
        command_id=context.new_id("cmd"),
        position=max(member.position for member in draft.saga.members) + 1,
        kind=CommandKind.COMPENSATION,
        command_type=step.compensation_type,
        effect_class=EffectClass.RETRYABLE,
        target_system=step.compensation.system,
        idempotency_key=row.idempotency_key + ":" + step.compensation.operation,
        state=State.AUTHORIZED,
        attempt_count=0,
        claim_count=0,
        created_at_ms=context.now_ms,
        started_at_ms=None,
        not_before_ms=None,
        last_attempt_at_ms=None,
        completed_at_ms=None,
        # The compensation expects what the step wrote, so that it does not destroy someone's later edit.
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
    new_row = fast_replace(new_row, overrides)
    draft.add_command(new_row)
    draft.note(new_row.command_id, FactType.PLANNED, {"compensates": row.command_id, "key": new_row.idempotency_key})
    draft.note(row.command_id, FactType.COMPENSATION_PLANNED, {"command_id": new_row.command_id})
    return draft.row(new_row.command_id)


def plan_removals(draft: UnitOfWork, definition: SagaDefinition[Any], review: Review, at: DecisionContext) -> None:
    """Add one compensation per duplicate that the review names, expecting the version that the operator saw."""
    row = draft.row(review.command_id)
    step = definition.part(row.command_type)
    assert isinstance(step, StepDefinition) and step.compensation is not None
    for duplicate in removable_duplicates(review):
        position = max(member.position for member in draft.saga.members) + 1
        key = f"{row.idempotency_key}:{step.compensation.operation}:{duplicate.resource_id}:{position}"
        overrides = {
            "params": removal_params(review, duplicate),
            "expected_version": duplicate.version or None,
            "idempotency_key": key,
        }
        _add_compensation_row(draft, step, row, at, **overrides)


def next_duplicate_removal(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next | None:
    """Return the next action for removing duplicates, in any phase of the saga, or None."""
    due_times: list[int | None] = []
    removals = draft.saga.removals
    have_removals_ended = bool(removals) and not draft.saga.is_removing_duplicate
    if have_removals_ended and all(review.closed_at_ms is not None for review in draft.saga.reviews):
        draft.unblock(Blocker.FINDING_OPEN)
    for row in removals:
        if row.is_terminal or row.state in WAITING:
            continue
        action = action_of(definition, draft.saga, row)
        next_action = _next_compensation_action(draft, action, row, at)
        if not isinstance(next_action, Wait):
            return next_action
        due_times.append(next_action.until_ms)
    if due_times:
        return Wait(until_ms=earliest(due_times))
    return None


def _advance_step_compensation(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext
) -> Next | None:
    """Plan or continue the step's compensation. Return its next action, or None once it is done."""
    if row.compensation_state is CompensationState.DONE:
        return None
    step = definition.part(row.command_type)
    assert isinstance(step, StepDefinition) and step.compensation is not None
    if row.compensation_command is None:
        # An open attempt could land after the compensation and bring the effect back, so all must be quiescent first.
        quiescent_at_ms = context.quiet_at_ms.get(row.command_id, context.now_ms)
        if quiescent_at_ms is None:
            _set_compensation_state(draft, row, CompensationState.FAILED)
            facts = {"code": ErrorCode.QUIESCENCE_UNKNOWN, "step": row.command_type}
            open_review(draft, row.command_id, ReviewKind.COMPENSATION_FAILED, facts, context)
            return Wait(until_ms=None)
        earliest_start_ms = max(quiescent_at_ms, _visible_from_ms(draft, row))
        if earliest_start_ms > context.now_ms:
            return Wait(until_ms=earliest_start_ms)
        compensation = _add_compensation_row(draft, step, row, context)
        draft.set(
            row.command_id, compensation_command=compensation.command_id, compensation_state=CompensationState.RUNNING
        )
    else:
        compensation = draft.row(row.compensation_command)
    next_action = _next_compensation_action(draft, step.compensation, compensation, context)
    state = _compensation_state_of(draft.row(compensation.command_id))
    _set_compensation_state(draft, row, state)
    if state is CompensationState.DONE:
        return None
    return next_action


def _compensation_state_of(compensation: Command) -> CompensationState:
    if compensation.state is State.SUCCESS:
        return CompensationState.DONE
    if compensation.state in WAITING or compensation.state is State.FAILED:
        return CompensationState.FAILED
    if compensation.state in IN_DOUBT:
        return CompensationState.UNKNOWN
    return CompensationState.RUNNING


def _next_compensation_action(
    draft: UnitOfWork, action: Action[Any], compensation: Command, context: DecisionContext
) -> Next:
    """Return the compensation's next action, or an indefinite wait if it has ended or is in review."""
    if compensation.is_terminal or compensation.state in WAITING:
        return Wait(until_ms=None)
    if compensation.state in IN_DOUBT:
        return _reconcile_when_due(compensation, context)
    if compensation.state in UNSTARTED:
        due_ms = _compensable_from(draft, compensation, action, context)
        if due_ms is not None:
            return Wait(until_ms=due_ms)
        if not begin_dispatch(draft, compensation.command_id, context):
            return _quarantine_compensation(draft, compensation, context)
        compensation = draft.row(compensation.command_id)
    if compensation.state is State.DISPATCHING:
        return Execute(command_id=compensation.command_id)
    return VerifyReceipt(command_id=compensation.command_id)


def _compensable_from(
    draft: UnitOfWork, compensation: Command, action: Action[Any], context: DecisionContext
) -> int | None:
    """Return the end of the backoff or the system's pause, or None if the compensation can start."""
    if compensation.next_retry_at_ms is not None and compensation.next_retry_at_ms > context.now_ms:
        return compensation.next_retry_at_ms
    return wait_for_system(draft, compensation.command_id, action.throttled_as(compensation.site), context, new=True)


def _visible_from_ms(draft: UnitOfWork, row: Command) -> int:
    """Return when all reads include the step's effect. An earlier read could mistake it for already removed."""
    lag_s = 0.0
    for attempt in draft.saga.attempts_of(row.command_id):
        terms = parse_terms(attempt.terms)
        lag_s = max(lag_s, visibility_delay_s(terms))
    return (row.completed_at_ms or 0) + int(lag_s * 1000) + 1


def _quarantine_compensation(draft: UnitOfWork, compensation: Command, context: DecisionContext) -> Next:
    """Hand a compensation that keeps crashing workers to a person, after reconciling any open attempt."""
    command_id = compensation.command_id
    if draft.saga.open_attempts(command_id):
        draft.move(command_id, Trigger.DOUBT_REMAINS)
        draft.set(command_id, next_check_at_ms=context.now_ms, claim_count=0)
        return Reconcile(command_id=command_id)
    draft.move(command_id, Trigger.GIVEN_UP)
    draft.move(command_id, Trigger.PERSON_NEEDED, {"code": "claimed_too_often"})
    open_review(draft, command_id, ReviewKind.POISON, {"claims": compensation.claim_count}, context)
    return Wait(until_ms=None)


def _set_compensation_state(draft: UnitOfWork, row: Command, state: CompensationState) -> None:
    if draft.row(row.command_id).compensation_state is not state:
        draft.set(row.command_id, compensation_state=state)
        draft.note(row.command_id, FactType.COMPENSATION_STATE, {"to": state})
