"""Adopts a pivot that took effect after its saga had given it up.

The pivot is recorded as done, so that its command keeps its key and no revision makes the effect again. The rollback
stops. The later steps do not run, because the steps that they build on may have been rolled back.
"""

from typing import Final

from execution.core.calls.late_pivots import LANDED_LATE
from execution.core.command import Command
from execution.core.decisions.apply import record_receipt, settle_found_attempt
from execution.core.decisions.recheck import settle_quiescent_attempts
from execution.core.events import FactType
from execution.core.next_action import clear_finished_blockers, close_reviews
from execution.core.outcomes import Present
from execution.core.saga_outcome import WITH_GAPS, StepOutcome, command_outcome
from execution.core.states import CommandKind, CompensationState, Phase, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

_BODY: Final = {"code": LANDED_LATE}


def adopt_late_pivot(draft: UnitOfWork, pivot_id: str, found: Present) -> None:
    """Record the failed pivot as done. A saga that is rolling back ends once its sent compensations are settled."""
    settle_found_attempt(draft, pivot_id, found)
    record_receipt(draft, pivot_id, found.receipt, verified=found.seen)
    draft.move(pivot_id, Trigger.LANDED_LATE, _BODY, error_class=None, error_code=None, next_check_at_ms=None)
    root = draft.root
    if root.state is State.SUCCESS:  # a person stopped it, and it has already ended with what was done
        return
    draft.set(root.command_id, error_code=LANDED_LATE)
    if root.is_terminal:
        end_with_late_pivot(draft)
    elif root.state is State.NEEDS_REVIEW:
        draft.move(root.command_id, Trigger.RULED_COMPENSATE, _BODY)


def end_with_late_pivot(draft: UnitOfWork) -> None:
    """End a saga whose pivot was adopted, and of whose compensations none can still take effect."""
    for row in draft.saga.members:
        if row.kind is CommandKind.COMPENSATION and row.state is State.FAILED and not row.removes:
            settle_quiescent_attempts(draft, row.command_id)  # a recheck would report that its effect is missing
    for row, outcome in command_outcome(draft.saga).steps:
        if row.compensation_state is not CompensationState.NOT_NEEDED:
            _close_rollback(draft, row, outcome)

    root_id = draft.root.command_id
    if command_outcome(draft.saga).incomplete_steps:
        draft.move(root_id, Trigger.LANDED_LATE, _BODY, ending=WITH_GAPS)
    else:
        draft.move(root_id, Trigger.LANDED_LATE, _BODY, ending="completed", error_code=None)
    draft.phase(Phase.COMPLETED)
    clear_finished_blockers(draft)


def _close_rollback(draft: UnitOfWork, step: Command, outcome: StepOutcome) -> None:
    """Record how the step's rollback has ended. A step that still stands now belongs to the change."""
    if outcome is StepOutcome.ROLLED_BACK:
        state = CompensationState.DONE
    elif outcome is StepOutcome.UNKNOWN:
        state = CompensationState.FAILED
    else:
        state = CompensationState.NOT_NEEDED
    if state is not step.compensation_state:
        draft.set(step.command_id, compensation_state=state)
        draft.note(step.command_id, FactType.COMPENSATION_STATE, {"to": state})
    # A compensation that could not even be planned has its review on the step itself.
    reviews = [each for each in draft.saga.reviews if each.command_id == step.command_id and each.closed_at_ms is None]
    if any(review.kind is ReviewKind.COMPENSATION_FAILED for review in reviews):
        close_reviews(draft, step.command_id, LANDED_LATE)
