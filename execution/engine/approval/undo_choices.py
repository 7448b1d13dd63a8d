"""Asks again when an undo was rolled back because a person must choose (`execution.core.calls.choices`)."""

from functools import partial

from _remit.error_codes import ErrorCode
from execution.core.decisions.apply import apply_decision, void_approvals
from execution.core.decisions.decide import StepDecision
from execution.core.outcomes import Refused, WriteOutcome
from execution.core.plans.selection import is_work_undo
from execution.core.root_kinds import Role
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import LeasedSaga
from execution.store.commands import registry


async def can_ask_for_choice(leased: LeasedSaga, outcome: WriteOutcome) -> bool:
    """Whether the write needs a choice that its own command asks for.

    Two kinds of undo fail instead. A failed plan's rollback then opens a review, and the undo of an agent's work goes
    on, so that its next round asks once for all.
    """
    root = leased.saga.root
    if not (isinstance(outcome, Refused) and outcome.code == ErrorCode.CHOICE_NEEDED):
        return False
    if not root.is_undo or root.role is Role.ROLLBACK:
        return False
    plan = await leased.env.store.hot(partial(registry.find_plan, root=root))
    return plan is None or not is_work_undo(plan)


def ask_for_choice(leased: LeasedSaga, draft: UnitOfWork, step_id: str) -> None:
    """Queue the step again without its approval. The next request has a new preview."""
    decision = StepDecision(moves=(Trigger.NOT_APPLIED, Trigger.DUE))
    apply_decision(draft, step_id, decision, leased.decision_context(draft.saga))
    void_approvals(draft, ErrorCode.CHOICE_NEEDED)
