"""Decides whether an agent may withdraw its proposal or stop its plan, and recognizes one that it has withdrawn."""

from itertools import dropwhile
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import runs_in_batches
from execution.core.command import Command, SagaState
from execution.core.plans.groups import is_started_plan, may_have_lost_calls
from execution.core.principals import PERSON
from execution.core.root_kinds import Kind, Role
from execution.core.states import ApprovalState, AttemptSettlement, Phase

ENDING: Final = "withdrawn"
WITHDRAWN_BY_AGENT: Final = ErrorCode.WITHDRAWN_BY_AGENT
_WITHOUT_EFFECT: Final = (AttemptSettlement.UNSENT, AttemptSettlement.REFUSED)


def is_withdrawn_by_agent(root: Command) -> bool:
    """Whether the agent that proposed the command has withdrawn it."""
    return root.ending == ENDING and root.error_code == WITHDRAWN_BY_AGENT


def is_proposed_by(root: Command, agent: str) -> bool:
    """Whether the agent itself proposed the command. An operator's repeat or undo only belongs to that agent."""
    return root.principal == agent and not root.capability_id.startswith(PERSON)


def withdrawal_obstacle(saga: SagaState, agent: str) -> str | None:
    """Return why the agent cannot withdraw this unfinished command, or None if it can."""
    root = saga.root
    if not is_proposed_by(root, agent):
        return "Someone else proposed it, so only they or an operator can stop it."
    if root.plan_id:
        return f"It is a call of the plan {root.plan_id}. Give that ID to stop the plan."
    if root.ending is not None:
        return "It is already being stopped."
    if root.saga_kind is Kind.PLAN:
        is_unclear = was_approved(saga) and may_have_lost_calls(saga)
        return "The journal was restored from a backup, so only an operator can stop it." if is_unclear else None
    if runs_in_batches(saga) and has_begun(saga):
        return "It is running in batches. A person can pause or cancel it on its page, and it can then be undone."
    if has_begun(saga):
        return "It has been sent, so it is too late to withdraw it. Wait for its result."
    return None


def outlives_withdrawal(plan: Command, call: SagaState) -> bool:
    """Whether a call under rules goes on although the agent has stopped its plan.

    Alone, it could not be withdrawn once it has begun, and stopping it would undo its steps without a person.
    """
    return is_withdrawn_by_agent(plan) and call.root.role is Role.CALL_UNDER_RULES and has_begun(call)


def was_approved(saga: SagaState) -> bool:
    """Whether the command has had an approval, even one that has since expired or been withdrawn."""
    if any(each.state in (ApprovalState.APPROVED, ApprovalState.CONSUMED) for each in saga.approvals):
        return True
    return is_started_plan(saga) or any(each.decided_by for each in saga.approvals)


def has_begun(saga: SagaState) -> bool:
    """Whether a step that needs the approval may have had an effect. Steps before the approval only prepare."""
    if saga.root.phase is not Phase.PRE_PIVOT:
        return True
    if not was_approved(saga):
        return False
    gate_id = saga.approvals[0].command_id
    approved_steps = dropwhile(lambda row: row.command_id != gate_id, saga.members)
    attempts = (attempt for row in approved_steps for attempt in saga.attempts_of(row.command_id))
    return any(attempt.settlement not in _WITHOUT_EFFECT for attempt in attempts)
