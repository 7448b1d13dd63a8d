"""Approvals that expired before their write could be sent, for example while Remit was off.

Such an approval is voided, and a person is asked again with a new preview. If that request outlasts the command's
grant, its signed subject says until when it renews the grant (see `execution.engine._renewals`).
"""

from __future__ import annotations

from typing import Final

from execution.core._plans.groups import is_group, progress_of
from execution.core.command import Approval, SagaState
from execution.core.states import ApprovalState

STALE: Final = "stale"
"""The reason with which such an approval is voided."""
OUTDATED: Final = "outdated"
"""The reason with which an approver has a waiting request replaced, because its objects have changed."""
WAIVED: Final = "waived"
"""The same, if the new preview need not guard the fields that have changed."""
CHANGED_BY: Final = "changed_by:"
"""Begins the reason, before a command's ID, if that command has changed what the approver saw."""
RECOMPUTED_AFTER: Final = "recomputed_after:"
"""The same, if a rule gave the approval and may approve the new preview too."""
_OUTDATES_PREVIEW: Final = (STALE, OUTDATED, WAIVED, "policy", "run_time_missed")


def has_stale_approval(saga: SagaState, now_ms: int) -> bool:
    """Whether the command was approved, and that approval has expired."""
    approval = saga.approval_pending_or_given()
    return approval is not None and approval.state is ApprovalState.APPROVED and approval.expires_at_ms <= now_ms


def is_untouched(saga: SagaState) -> bool:
    """Whether none of the command's writes has had an effect or can still have one."""
    if is_group(saga.root):
        return not progress_of(saga).calls
    return not any(saga.effective_attempts(row.command_id) for row in saga.members)


def needs_new_preview(saga: SagaState) -> bool:
    """Whether to run the checks again. After a write, lookups and undos depend on the preview that it was sent with."""
    if not saga.approvals or not is_untouched(saga):
        return False
    reason = saga.approvals[-1].reason or ""
    # A single command stores its new preview in the commit that voids its approval.
    return reason in _OUTDATES_PREVIEW or (is_group(saga.root) and reason.startswith(CHANGED_BY))


def outdated_by(saga: SagaState) -> str | None:
    """If the command needs approval again because another one changed its objects, return that one's ID."""
    decided = [approval for approval in saga.approvals if approval.state is not ApprovalState.PENDING]
    if saga.root.ending is not None or not decided or decided[-1].state is not ApprovalState.VOID:
        return None
    reason = decided[-1].reason or ""
    if not reason.startswith((CHANGED_BY, RECOMPUTED_AFTER)):
        return None
    return reason.partition(":")[2]


def is_recomputed(approval: Approval) -> bool:
    """Whether this approval by a rule was voided for a new preview that the same rule may approve."""
    return approval.state is ApprovalState.VOID and (approval.reason or "").startswith(RECOMPUTED_AFTER)
