"""Ends a group whose calls have started, and stops one after a restore."""

from typing import Final

from execution.core.decisions.apply import _consume_approval, void_approvals
from execution.core.next_action import DecisionContext, clear_finished_blockers, close_reviews, open_review
from execution.core.plans.groups import RESTORED, End, calls_gate, progress_of
from execution.core.states import Blocker, Phase, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

_GIVES_UP: Final = {State.RUNNING: Trigger.REFUSED, State.NEEDS_REVIEW: Trigger.RULED_ABANDON}


def end_group(draft: UnitOfWork, end: End, at: DecisionContext) -> None:
    """Only a group that left nothing behind is FAILED. One that stopped halfway is stored as a success with gaps."""
    root_id, gate_id, body = draft.root.command_id, calls_gate(draft.saga).command_id, {"code": end.value}
    for command_id in {review.command_id for review in draft.saga.reviews if review.closed_at_ms is None}:
        close_reviews(draft, command_id, end.value)
    if end is End.COMPLETED and draft.row(gate_id).state is State.RUNNING:
        draft.move(gate_id, Trigger.SUCCEEDED)
    for row in draft.saga.members:
        if not row.is_terminal:
            draft.move(row.command_id, _GIVES_UP.get(row.state, Trigger.GIVEN_UP), body)
    draft.set(gate_id, next_check_at_ms=None, error_code=None if end is End.COMPLETED else draft.root.error_code)
    if progress_of(draft.saga).calls:
        _consume_approval(draft, gate_id)
    void_approvals(draft, end.value)
    if end is End.ROLLED_BACK:
        draft.move(root_id, Trigger.REFUSED, body, ending=draft.root.ending or "failed")
    elif end is End.COMPLETED:
        draft.move(root_id, Trigger.SUCCEEDED, ending="completed", error_code=None)
    else:
        code = draft.root.error_code or draft.root.ending
        draft.move(root_id, Trigger.SUCCEEDED, body, ending="completed_with_gaps", error_code=code)
    draft.phase(Phase.UNWOUND if end is End.ROLLED_BACK else Phase.COMPLETED)
    clear_finished_blockers(draft)
    if end is End.ROLLBACK_STOPPED:
        open_review(draft, root_id, ReviewKind.LATE_FACT, body, at)
        draft.block(Blocker.FINDING_OPEN)


def review_restored_group(draft: UnitOfWork, at: DecisionContext) -> None:
    """Its calls may have run after the backup was made. They have no rows here, so no lookup would find them."""
    open_review(draft, draft.root.command_id, ReviewKind.STUCK, {"code": RESTORED}, at)
    draft.block(Blocker.FINDING_OPEN)
