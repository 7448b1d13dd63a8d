"""Decides whether an agent may withdraw its proposal, and recognizes one that it has withdrawn."""

from __future__ import annotations

from typing import Final

from execution.core._groups import is_group, link_of, progress_of
from execution.core.command import Command, SagaState
from execution.core.states import ApprovalState, Phase
from execution.core.verdicts import PERSON

ENDING: Final = "withdrawn"
WITHDRAWN_BY_AGENT: Final = "withdrawn_by_agent"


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
    if link := link_of(root):
        return f"It is a call of the approved plan {link.group_id}. Only an operator can stop that."
    if root.ending is not None:
        return "It is already being stopped."
    if _is_approved_or_started(saga):
        return "It has been approved, so only an operator can stop it. Undo it when it is done."
    return None


def _is_approved_or_started(saga: SagaState) -> bool:
    """Work may have begun under an approval that has since expired or been withdrawn."""
    if saga.root.phase is not Phase.PRE_PIVOT:
        return True
    if any(each.state in (ApprovalState.APPROVED, ApprovalState.CONSUMED) for each in saga.approvals):
        return True
    if is_group(saga.root):
        return bool(progress_of(saga).calls)
    return bool(saga.attempts) and any(each.decided_by for each in saga.approvals[:-1])
