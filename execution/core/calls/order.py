"""The order of writes to a wrapped server, and the calls that a person approved together.

Most MCP servers expect one client that waits for each response. Calls that reach them together can overwrite each
other, and calls that overtake each other leave another state than the agent meant.
"""

from enum import Enum, auto
from typing import Final

from execution.core.calls.tools import has_tool_error
from execution.core.command import Approval, Command, SagaState
from execution.core.states import ApprovalState

HELD_AFTER: Final = "held_after:"
"""Begins the reason of an approval that was voided because an earlier call of its selection did not succeed."""
DEPENDS_ON: Final = "depends_on:"
"""The same, if the call depends on that earlier one by their paths, however the two were approved."""
CHANGED_BY: Final = "changed_by:"
"""Begins the reason, before a command's ID, if that command has changed what the approver saw."""
RECOMPUTED_AFTER: Final = "recomputed_after:"
"""The same, if a rule gave the approval and may approve the new preview too."""
SHIFTED_BY: Final = "shifted_by:"
"""The same, if the call writes a part of that object. Its guard refuses with the whole reason as the code."""


class WriteOrder(Enum):
    """Which writes to a server wait for each other."""

    PARALLEL = auto()
    PER_AGENT = auto()
    """Each agent's calls run one at a time, in the order proposed."""
    EXCLUSIVE = auto()
    """The same, and the server gets one write at a time from all agents."""


class SelectionStep(Enum):
    """What a call does, given the call before it in its selection."""

    RUN = auto()
    WAIT = auto()
    HOLD = auto()


def proposal_order(root: Command) -> tuple[int, str]:
    """Return the sort key of the order in which commands were proposed."""
    return root.created_at_ms, root.command_id


def selection_step(previous: SagaState) -> SelectionStep:
    """Run after a success, wait while Remit can still bring one about, and otherwise ask the approver again."""
    root = previous.root
    if has_tool_error(previous) or root.ending not in (None, "completed"):
        return SelectionStep.HOLD
    if root.is_terminal:
        return SelectionStep.RUN if root.ending == "completed" else SelectionStep.HOLD
    given = (ApprovalState.APPROVED, ApprovalState.CONSUMED)
    is_approved = bool(previous.approvals) and previous.approvals[-1].state in given
    return SelectionStep.WAIT if is_approved and not root.human_review_required else SelectionStep.HOLD


def held_after(saga: SagaState) -> str | None:
    """If the command needs approval again because an earlier call had not succeeded, return that call's ID."""
    reason = _reason_to_ask_again(saga)
    return reason.partition(":")[2] if reason.startswith((HELD_AFTER, DEPENDS_ON)) else None


def is_held_by_paths(saga: SagaState) -> bool:
    """Whether it depends on the call that `held_after` returns, as opposed to following it in a selection."""
    return _reason_to_ask_again(saga).startswith(DEPENDS_ON)


def outdated_by(saga: SagaState) -> str | None:
    """If the command needs approval again because another one changed its objects, return that one's ID."""
    reason = _reason_to_ask_again(saga)
    if not reason.startswith((CHANGED_BY, RECOMPUTED_AFTER, SHIFTED_BY)):
        return None
    return reason.partition(":")[2]


def _reason_to_ask_again(saga: SagaState) -> str:
    decided = [approval for approval in saga.approvals if approval.state is not ApprovalState.PENDING]
    if saga.root.ending is not None or not decided or decided[-1].state is not ApprovalState.VOID:
        return ""
    return decided[-1].reason or ""


def is_recomputed(approval: Approval) -> bool:
    """Whether this approval by a rule was voided for a new preview that the same rule may approve."""
    return approval.state is ApprovalState.VOID and (approval.reason or "").startswith(RECOMPUTED_AFTER)
