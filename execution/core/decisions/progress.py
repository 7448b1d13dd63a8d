"""Chooses a saga's next action from its stored state and a context with the time, pauses and settings.

`advance` adds every change that needs no I/O to the pending commit: claiming the next step, completing the root,
aborting or planning a compensation. It returns one action that needs I/O, or a wait. The same state always gives the
same result, which is how a saga resumes after a crash.

`Execute` is the only action that writes to an external system, and only a DISPATCHING step gets it. A wait until the
current time asks for another pass. A wait without a time lasts until something else wakes the saga.
"""

from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.batches import SKIPPED_SOME, shortfall_of
from execution.core.calls.losses import is_gone_step
from execution.core.calls.lost_values import VALUES_LOST, has_lost_values
from execution.core.command import Command, SagaState
from execution.core.decisions.apply import gate_of, is_aborting, throttle_name
from execution.core.decisions.compensation import (
    abandon_saga,
    compensate_children,
    next_compensation,
    next_duplicate_removal,
)
from execution.core.decisions.group_ending import end_group
from execution.core.decisions.recheck import recheck_finished_saga, recheck_waiting_saga
from execution.core.decisions.restored_steps import is_restored
from execution.core.decisions.run_later import wait_for_run_time
from execution.core.decisions.schedules import request_deadline_ms
from execution.core.decisions.stale_gates import is_overtaken, pivot_done, reconcile_pivot_first, skip_overtaken_gate
from execution.core.decisions.stopping import has_outrun_stop
from execution.core.definition import ApprovalGate, CheckGate, SagaDefinition, StepDefinition
from execution.core.events import FactType
from execution.core.follow_up import has_steps_to_run
from execution.core.next_action import (
    UNSTARTED,
    WAITING,
    AskApproval,
    CheckNow,
    DecisionContext,
    Execute,
    Next,
    Reconcile,
    RunAddedSteps,
    VerifyReceipt,
    Wait,
    Watch,
    begin_dispatch,
    claimed_too_often,
    clear_finished_blockers,
    close_reviews,
    earliest,
    forward_rows,
    has_failed,
    open_review,
    wait_for_system,
)
from execution.core.pause_points import is_marked
from execution.core.plans import groups
from execution.core.root_kinds import Kind
from execution.core.states import (
    IN_DOUBT,
    ApprovalState,
    AttemptSettlement,
    Blocker,
    CommandKind,
    EffectClass,
    Phase,
    ReviewKind,
    State,
)
from execution.core.stop_here import awaits_ruling_on_withdrawal
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.core.windows import HELD, ActiveFreeze, FreezeWindows

_PROVEN: Final = frozenset({AttemptSettlement.UNSENT, AttemptSettlement.REFUSED, AttemptSettlement.LANDED})
FOLDS_MAX: Final = 16
"""The maximum number of passes in one commit."""


def advance(draft: UnitOfWork, definition: SagaDefinition[Any], at: DecisionContext) -> Next:
    """Apply all changes that need no I/O and return the next action."""
    next_action = _advance_once(draft, definition, at)
    for _ in range(FOLDS_MAX):
        if not isinstance(next_action, Wait) or not _is_due(next_action, at):
            break
        next_action = _advance_once(draft, definition, at)
    next_action = _wait_if_paused(draft, definition, next_action, at)
    if isinstance(next_action, Wait) and not _is_due(next_action, at) and has_steps_to_run(draft.saga):
        return _more_urgent_action(next_action, _advance_added_steps(draft.root, at))
    return next_action


def _advance_added_steps(root: Command, context: DecisionContext) -> Next:
    """They get their turn whenever the saga's own steps have ended or must wait. The root holds their next poll."""
    if root.next_retry_at_ms is not None and root.next_retry_at_ms > context.now_ms:
        return Wait(until_ms=root.next_retry_at_ms)
    return RunAddedSteps()


def _is_due(wait: Wait, context: DecisionContext) -> bool:
    return wait.until_ms is not None and wait.until_ms <= context.now_ms


def _wait_if_paused(
    draft: UnitOfWork, definition: SagaDefinition[Any], next_action: Next, context: DecisionContext
) -> Next:
    """Replace a read with a wait if its system is paused, so that the lease is released."""
    command_ids: tuple[str, ...]
    if isinstance(next_action, Reconcile | VerifyReceipt | CheckNow | AskApproval):
        command_ids = (next_action.command_id,)
    elif isinstance(next_action, Watch):
        command_ids = next_action.command_ids
    else:
        return next_action

    systems = {command_id: throttle_name(definition, draft.saga, draft.row(command_id)) for command_id in command_ids}
    pause_ends_ms: list[int] = []
    for command_id, system in systems.items():
        paused_until_ms = wait_for_system(draft, command_id, system, context, new=False)
        if paused_until_ms is not None:
            pause_ends_ms.append(paused_until_ms)
    if pause_ends_ms:
        return Wait(until_ms=max(pause_ends_ms))
    return next_action


def _advance_once(draft: UnitOfWork, definition: SagaDefinition[Any], context: DecisionContext) -> Next:
    """Make one pass over the saga. Removals of duplicates run alongside everything else."""
    removal = next_duplicate_removal(draft, definition, context)
    if removal is None:
        return _advance_saga(draft, definition, context)
    if not isinstance(removal, Wait):
        return removal
    next_action = _advance_saga(draft, definition, context)
    return _more_urgent_action(removal, next_action)


def _more_urgent_action(wait: Wait, other: Next) -> Next:
    """Return `other` if it is an action, otherwise the shorter wait."""
    if isinstance(other, Wait):
        return Wait(until_ms=earliest([wait.until_ms, other.until_ms]))
    return other


def _advance_saga(draft: UnitOfWork, definition: SagaDefinition[Any], context: DecisionContext) -> Next:
    """Choose the next action by the state of the saga's root."""
    root = draft.root
    if root.is_terminal:
        return recheck_finished_saga(draft, context)
    if root.state is State.COMPENSATING:
        return next_compensation(draft, definition, context)
    if root.state is not State.RUNNING:
        return Wait(until_ms=None)
    if root.saga_kind is Kind.PLAN:
        plan_action = _advance_plan(draft, definition, context)
        if plan_action is not None:
            return plan_action
    if has_outrun_stop(draft.saga):
        draft.set(root.command_id, ending=None)
    # This precedes the steps, so that a saga that was cancelled, rejected or revoked starts no more of them.
    if is_aborting(draft.saga):
        return abandon_saga(draft, definition, context)

    next_action = compensate_children(draft, definition, context)
    if next_action is None:
        next_action = _advance_steps(draft, definition, context)
    if not isinstance(next_action, Wait) or _is_due(next_action, context):
        return next_action

    # A saga can wait for days, and a duplicate from an open attempt should be reported before then.
    recheck = recheck_waiting_saga(draft, context)
    recheck_or_wait = _wait_if_paused(draft, definition, recheck, context)
    return _more_urgent_action(next_action, recheck_or_wait)


def _advance_plan(draft: UnitOfWork, definition: SagaDefinition[Any], context: DecisionContext) -> Next | None:
    """Advance a plan, whose last gate runs its calls. Return None while it proceeds or aborts like any other saga."""
    gate = groups.calls_gate(draft.saga)
    is_stopping = draft.root.ending is not None
    if not groups.progress_of(draft.saga).calls:
        may_have_lost_calls = groups.may_have_lost_calls(draft.saga)
        if is_stopping and (may_have_lost_calls or gate.receipt):
            # Calls that a restore has lost may have run, so such a plan cannot be reported as rolled back.
            ending = groups.End.PARTLY_DONE if may_have_lost_calls else groups.End.ROLLED_BACK
            end_group(draft, ending, context)
            return Wait(until_ms=context.now_ms)
        if is_stopping:
            return None
        if gate.state is State.RUNNING:
            if _needs_approval(draft.saga):
                return _renew_approval(draft, gate, context)
            wait = wait_for_run_time(draft, definition, context.now_ms)
            if wait is not None:
                return wait
    if gate.state is not State.RUNNING and not is_stopping:
        return None
    draft.unblock(Blocker.AWAITING_APPROVAL)  # after a withdrawal, each remaining call asks for its own approval
    due_ms = gate.next_check_at_ms or 0
    if due_ms > context.now_ms:
        return Wait(until_ms=due_ms)
    return CheckNow(command_id=gate.command_id)


def _advance_steps(draft: UnitOfWork, definition: SagaDefinition[Any], context: DecisionContext) -> Next:
    """Return the action of the first step that has one. Complete the saga once all steps have ended."""
    _close_reviews_resolved_late(draft, context)
    due_times: list[int | None] = []
    for row in forward_rows(draft.saga):
        if row.state is State.SUCCESS or has_failed(row):
            continue
        next_action = _advance_step(draft, definition, row, context)
        if isinstance(next_action, Reconcile):
            next_action = _choose_reconciliation(draft, definition, row, next_action, context)
        if not isinstance(next_action, Wait):
            return next_action
        due_times.append(next_action.until_ms)
    rows = forward_rows(draft.saga)
    if all(row.state is State.SUCCESS or has_failed(row) for row in rows):
        return _complete_saga(draft, context)
    return Wait(until_ms=earliest(due_times))


def _close_reviews_resolved_late(draft: UnitOfWork, context: DecisionContext) -> None:
    """Resume the steps whose outcome became known while they waited for a person."""
    if not draft.saga.reviews:
        return
    for row in forward_rows(draft.saga):
        if is_resolved_by_late_result(draft.saga, row):
            close_reviews(draft, row.command_id, "answered_late")
            draft.move(row.command_id, Trigger.ANSWERED_LATE, next_check_at_ms=context.now_ms)


def _choose_reconciliation(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, lookup: Reconcile, context: DecisionContext
) -> Next:
    """Choose what to look up. After a restore the pivot goes first, because it identifies the other steps' objects."""
    if not is_restored(draft.saga, row.command_id):
        return reconcile_pivot_first(draft, lookup, context)
    if row.effect_class is not EffectClass.IRREVERSIBLE:  # the lookup of a message does not depend on the pivot
        lookup = reconcile_pivot_first(draft, lookup, context)
    # A paused system must not delay the reviews of the other steps.
    return _wait_if_paused(draft, definition, lookup, context)


def _requirements_met(saga: SagaState, definition: SagaDefinition[Any], row: Command) -> bool:
    """Whether each step that this one requires has succeeded, or has failed without stopping the saga."""
    for name in definition.requirements(row.command_type):
        required = saga.find_part(name)
        if required is None or required.state is State.SUCCESS:
            continue
        if not has_failed(required):
            return False
        if saga.root.phase is not Phase.POST_PIVOT and nested.blocks_pivot(saga, required):
            return False
    return True


def _advance_step(draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext) -> Next:
    """Return the step's next action, or a wait."""
    if row.kind is CommandKind.GATE:
        after_skipping = skip_overtaken_gate(draft, definition, row, context)
        if after_skipping is not None:
            return after_skipping
    if row.state in WAITING:
        return Wait(until_ms=None)
    if row.state in IN_DOUBT:
        # The write may have happened, so the step is never dispatched from here. Reconciliation decides on a retry.
        due_ms = row.next_check_at_ms or 0
        if due_ms > context.now_ms:
            return Wait(until_ms=due_ms)
        return Reconcile(command_id=row.command_id)
    if row.state in UNSTARTED:
        return _start_step(draft, definition, row, context)
    return _advance_active_step(draft, definition, draft.row(row.command_id), context)


def _start_step(draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext) -> Next:
    """Claim the step and return its action, unless it has to wait. Whether it may write is decided at its fence."""
    command_id = row.command_id
    if not _requirements_met(draft.saga, definition, row):
        return Wait(until_ms=None)
    wait = _wait_before_dispatch(draft, definition, row, context)
    if wait is not None:
        return wait

    part = definition.part(row.command_type)
    is_guarded = isinstance(part, StepDefinition) and gate_of(definition, part.name) is not None
    # The approval may have been withdrawn or voided since its gate passed.
    if is_guarded and _needs_approval(draft.saga):
        if claimed_too_often(row, context):
            return _quarantine_step(draft, row, context)
        return _renew_approval(draft, row, context)

    if is_guarded:
        wait = wait_for_run_time(draft, definition, context.now_ms)
    if wait is None:
        wait = _wait_for_schedule(draft, definition, row, context)
    if wait is not None:
        draft.end_outage(command_id)  # a planned wait must not use up the retry window
        return wait

    if not begin_dispatch(draft, command_id, context):
        return _quarantine_step(draft, row, context)
    if row.kind is CommandKind.GATE:  # a gate sends no write, so it becomes RUNNING without a fence
        draft.move(command_id, Trigger.STARTED)
    return _advance_active_step(draft, definition, draft.row(command_id), context)


def is_resolved_by_late_result(saga: SagaState, row: Command) -> bool:
    """Whether a late result has resolved the unknown outcome that the step's review is about."""
    reviews = [review for review in saga.reviews if review.command_id == row.command_id and review.closed_at_ms is None]
    if row.state is not State.NEEDS_REVIEW or len(reviews) != 1:
        return False
    review = reviews[0]
    if review.kind != ReviewKind.OUTCOME_UNKNOWN or review.verdict is not None:
        return False
    # One receipt proves that the write happened. To prove that it did not, every attempt must be settled.
    if landed_receipt(saga, row) is None and saga.open_attempts(row.command_id):
        return False
    proven = (attempt for attempt in saga.attempts_of(row.command_id) if attempt.settlement in _PROVEN)
    return any((attempt.settled_at_ms or 0) > review.opened_at_ms for attempt in proven)


def missed_schedule(
    saga: SagaState, definition: SagaDefinition[Any], row: Command, windows: FreezeWindows, now_ms: int
) -> bool:
    """Whether the pivot missed its schedule by enough to need a review. A pivot that may have landed never does."""
    scheduled_ms = saga.root.not_before_ms
    if row.effect_class is not EffectClass.PIVOT or scheduled_ms is None:
        return False
    if saga.open_attempts(row.command_id) or landed_receipt(saga, row) is not None:
        return False
    latest_start_ms = windows.for_step(row).add_unfrozen_time(scheduled_ms, definition.max_lateness_s)
    return now_ms > latest_start_ms


def _quarantine_step(draft: UnitOfWork, row: Command, context: DecisionContext) -> Wait:
    """Hand a step that keeps crashing workers to a person."""
    command_id = row.command_id
    if draft.saga.open_attempts(command_id):
        # A step that may have taken effect cannot be given up, so it is reconciled first.
        draft.move(command_id, Trigger.DOUBT_REMAINS)
    else:
        draft.move(command_id, Trigger.GIVEN_UP)
    if draft.row(command_id).state is State.FAILED:
        draft.move(command_id, Trigger.PERSON_NEEDED, {"code": "claimed_too_often"})
        open_review(draft, command_id, ReviewKind.POISON, {"claims": row.claim_count}, context)
    else:
        draft.set(command_id, next_check_at_ms=context.now_ms, claim_count=0)
    return Wait(until_ms=context.now_ms)


def _wait_before_dispatch(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext
) -> Wait | None:
    """Return the wait for a backoff, a paused system or a review, if any.

    An irreversible step waits for all of the saga's reviews. A stuck step waits only for its own.
    """
    open_reviews = [review for review in draft.saga.reviews if review.closed_at_ms is None]
    if any(review.command_id == row.command_id and review.kind is ReviewKind.STUCK for review in open_reviews):
        return Wait(until_ms=None)
    if is_marked(row):
        draft.block(Blocker.HELD)
        return Wait(until_ms=None)
    if awaits_ruling_on_withdrawal(draft.saga):
        draft.end_outage(row.command_id)
        return Wait(until_ms=None)
    # The saga can be woken at any time, so the backoff is enforced here and not by a timer.
    if row.next_retry_at_ms is not None and row.next_retry_at_ms > context.now_ms:
        return Wait(until_ms=row.next_retry_at_ms)
    system = throttle_name(definition, draft.saga, row)
    paused_until_ms = wait_for_system(draft, row.command_id, system, context, new=True)
    if paused_until_ms is not None:
        return Wait(until_ms=paused_until_ms)
    if row.effect_class is EffectClass.IRREVERSIBLE and open_reviews:
        draft.end_outage(row.command_id)
        return Wait(until_ms=None)
    return None


def _wait_for_schedule(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext
) -> Wait | None:
    """Return the wait for the pivot's schedule or a freeze window. A long-missed schedule opens a review."""
    if row.effect_class not in HELD:
        return None
    scheduled_ms: int | None = None
    if row.effect_class is EffectClass.PIVOT:
        draft.unblock(Blocker.AWAITING_APPROVAL)
        scheduled_ms = draft.root.not_before_ms
    if scheduled_ms is not None and scheduled_ms > context.now_ms:
        draft.block(Blocker.SCHEDULED, {"until_ms": scheduled_ms})
        return Wait(until_ms=scheduled_ms)

    windows = context.windows.for_step(row)
    if row.command_id not in context.excepted:
        freeze = windows.active_freeze(context.now_ms)
        if freeze is not None:
            return _wait_for_freeze_window(draft, row, freeze)

    draft.unblock(Blocker.SCHEDULED)
    if not missed_schedule(draft.saga, definition, row, context.windows, context.now_ms):
        return None
    draft.move(row.command_id, Trigger.GIVEN_UP, {"code": ErrorCode.TOO_LATE})
    draft.move(row.command_id, Trigger.PERSON_NEEDED)
    facts = {"code": ErrorCode.TOO_LATE, "scheduled_ms": scheduled_ms}
    open_review(draft, row.command_id, ReviewKind.STUCK, facts, context)
    return Wait(until_ms=None)


def _wait_for_freeze_window(draft: UnitOfWork, row: Command, freeze: ActiveFreeze) -> Wait:
    """Wait for the freeze window to end. `Worker.wake_unfrozen` wakes the saga if the window is reconfigured."""
    if row.next_check_at_ms != freeze.until_ms:
        # `block` journals only a new blocker, so the old one is removed to record the window's new end.
        draft.unblock(Blocker.SCHEDULED)
        draft.set(row.command_id, next_check_at_ms=freeze.until_ms)
    draft.block(Blocker.SCHEDULED, {"until_ms": freeze.until_ms, "window_ends": freeze.until_local})
    return Wait(until_ms=freeze.until_ms)


def _needs_approval(saga: SagaState) -> bool:
    """Whether the saga has no granted approval. Its signatures and its expiry are checked at the fence."""
    approval = saga.approval_pending_or_given()
    return approval is None or approval.state is not ApprovalState.APPROVED


def _renew_approval(draft: UnitOfWork, row: Command, context: DecisionContext) -> Next:
    """Request or await a new approval after the previous one was voided."""
    approval = draft.saga.approval_pending_or_given()
    if approval is None:
        return AskApproval(command_id=row.command_id)
    return _await_approval(draft, row.command_id, context)


def _advance_active_step(
    draft: UnitOfWork, definition: SagaDefinition[Any], row: Command, context: DecisionContext
) -> Next:
    """Choose the next action for a row that is DISPATCHING or RUNNING under our lease."""
    part = definition.part(row.command_type)
    if isinstance(part, CheckGate):
        starts_plan = draft.root.saga_kind is Kind.PLAN and row.command_id == groups.calls_gate(draft.saga).command_id
        if starts_plan:
            wait = wait_for_run_time(draft, definition, context.now_ms)
            if wait is not None:
                return wait
        return CheckNow(command_id=row.command_id)
    if isinstance(part, ApprovalGate):
        if draft.saga.approval_pending_or_given() is None:
            return AskApproval(command_id=row.command_id)
        return _await_approval(draft, row.command_id, context)
    if row.state is State.DISPATCHING and awaits_ruling_on_withdrawal(draft.saga):
        body = {"reason": "approval_withdrawn", "scopes": []}
        draft.move(row.command_id, Trigger.FENCE_REFUSED, body, claim_count=row.claim_count - 1)
        return Wait(until_ms=None)
    if row.state is State.DISPATCHING:
        return Execute(command_id=row.command_id)
    # A RUNNING step has passed its fence, so it is read back and not sent again.
    return VerifyReceipt(command_id=row.command_id)


def _await_approval(draft: UnitOfWork, command_id: str, context: DecisionContext) -> Next:
    """Continue if the request was approved, expire it if its deadline has passed, and otherwise wait."""
    approval = draft.saga.approval_pending_or_given()
    assert approval is not None
    draft.end_outage(command_id)
    row = draft.row(command_id)
    if approval.state is ApprovalState.APPROVED:
        draft.unblock(Blocker.AWAITING_APPROVAL)
        if row.kind is CommandKind.GATE:
            draft.move(command_id, Trigger.SUCCEEDED, {"approval_id": approval.approval_id})
        return Wait(until_ms=context.now_ms)
    deadline_ms = request_deadline_ms(draft.saga, approval)
    if deadline_ms <= context.now_ms:
        draft.put_approval(replace(approval, state=ApprovalState.EXPIRED, decided_at_ms=context.now_ms))
        draft.note(command_id, FactType.APPROVAL_EXPIRED, {"approval_id": approval.approval_id})
        if not pivot_done(draft.saga):  # after the pivot, the saga can only go forward
            draft.set(draft.root.command_id, ending="approval_expired")
        return Wait(until_ms=context.now_ms)
    draft.block(Blocker.AWAITING_APPROVAL)
    return Wait(until_ms=deadline_ms)


def _complete_saga(draft: UnitOfWork, context: DecisionContext) -> Next:
    """End the saga as a success, and list the steps that failed or are gone as its gaps."""
    root_id = draft.root.command_id
    gaps = [
        row.command_type for row in forward_rows(draft.saga) if has_failed(row) and not is_overtaken(draft.root, row)
    ]
    gaps += [row.command_type for row in forward_rows(draft.saga) if is_gone_step(row)]
    if gaps:
        draft.move(root_id, Trigger.SUCCEEDED, {"gaps": gaps}, ending="completed_with_gaps")
    elif shortfall_of(draft.saga) is not None:
        body = {"code": SKIPPED_SOME}
        draft.move(root_id, Trigger.SUCCEEDED, body, ending="completed_with_gaps", error_code=SKIPPED_SOME)
    elif has_lost_values(draft.saga):
        draft.move(root_id, Trigger.SUCCEEDED, {"code": VALUES_LOST}, ending="completed", error_code=VALUES_LOST)
    else:
        draft.move(root_id, Trigger.SUCCEEDED, ending="completed")
    draft.phase(Phase.COMPLETED)
    clear_finished_blockers(draft)
    return recheck_finished_saga(draft, context)
