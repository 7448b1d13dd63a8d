"""Ends a saga that a person has stopped after its pivot. Nothing is rolled back.

Until then it is an aborting saga like any other: its fences are refused, and its sent writes are looked up.
"""

from typing import Final

from execution.core.calls.batches import STOPPED_EARLY
from execution.core.command import SagaState
from execution.core.decisions.apply import void_approvals
from execution.core.decisions.recheck import recheck_finished_saga
from execution.core.decisions.stale_gates import pivot_done
from execution.core.left_unknown import is_pivot_left_unknown
from execution.core.next_action import (
    UNSTARTED,
    DecisionContext,
    Next,
    clear_finished_blockers,
    close_reviews,
    forward_rows,
    steps_to_compensate,
)
from execution.core.states import CompensationState, Phase, State
from execution.core.stop_here import is_stopping
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

_REASON: Final = "cancelled"


def has_outrun_stop(saga: SagaState) -> bool:
    """Whether the last write has landed although the saga was stopped, so that the stop has left nothing out."""
    if not is_stopping(saga.root):
        return False
    rows = forward_rows(saga)
    return rows[-1].state is State.SUCCESS and all(row.is_terminal for row in rows)


def end_stopped_saga(draft: UnitOfWork, context: DecisionContext) -> Next | None:
    """End a stopped saga whose writes are all settled, as a success with gaps.

    Return None if it was not stopped, or if it ends as a cancelled saga that has nothing to roll back.
    """
    if not is_stopping(draft.root):
        return None
    root_id = draft.root.command_id
    for row in forward_rows(draft.saga):
        if row.state in UNSTARTED:
            draft.move(row.command_id, Trigger.GIVEN_UP, {"reason": _REASON}, next_retry_at_ms=None)
            _close_reviews_of(draft, row.command_id)
    _close_reviews_of(draft, root_id)  # they ask whether the saga should go on

    # The pivot itself can still have been unsettled at the stop.
    has_effect = pivot_done(draft.saga) or any(
        row.compensation_state is not CompensationState.DONE for row in steps_to_compensate(draft.saga)
    )
    if not has_effect or is_pivot_left_unknown(draft.saga):
        draft.set(root_id, ending=_REASON)
        return None
    void_approvals(draft, STOPPED_EARLY)
    draft.move(
        root_id, Trigger.SUCCEEDED, {"code": STOPPED_EARLY}, ending="completed_with_gaps", error_code=STOPPED_EARLY
    )
    draft.phase(Phase.COMPLETED)
    clear_finished_blockers(draft)
    return recheck_finished_saga(draft, context)


def _close_reviews_of(draft: UnitOfWork, command_id: str) -> None:
    if any(review.command_id == command_id and review.closed_at_ms is None for review in draft.saga.reviews):
        close_reviews(draft, command_id, _REASON)
