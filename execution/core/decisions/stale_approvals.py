"""Approvals that expired before their write could be sent, for example while Remit was off.

Such an approval is voided, and a person is asked again with a new preview. If that request outlasts the command's
grant, its signed subject says until when it renews the grant (see `execution.engine.approval.renewals`).
"""

from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.choices import PUT_BACK
from execution.core.calls.order import CHANGED_BY, SHIFTED_BY
from execution.core.calls.risks import NEW_RISK
from execution.core.calls.unread import NOW_READABLE
from execution.core.command import SagaState
from execution.core.plans.groups import progress_of
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState

STALE: Final = "stale"
"""The reason with which such an approval is voided."""
OUTDATED: Final = "outdated"
"""The reason with which an approver has a waiting request replaced, because its objects have changed."""
WAIVED: Final = "waived"
"""The same, if the new preview need not guard the fields that have changed."""
_OUTDATES_PREVIEW: Final = (
    STALE,
    OUTDATED,
    WAIVED,
    NEW_RISK,
    NOW_READABLE,
    ErrorCode.CHOICE_NEEDED,
    "policy",
    "run_time_missed",
)


def has_stale_approval(saga: SagaState, now_ms: int) -> bool:
    """Whether the command was approved, and that approval has expired."""
    approval = saga.approval_pending_or_given()
    return approval is not None and approval.state is ApprovalState.APPROVED and approval.expires_at_ms <= now_ms


def is_untouched(saga: SagaState) -> bool:
    """Whether none of the command's writes has had an effect or can still have one."""
    if saga.kind is Kind.PLAN:
        return not progress_of(saga).calls
    return not any(saga.effective_attempts(row.command_id) for row in saga.members)


def needs_new_preview(saga: SagaState) -> bool:
    """Whether to run the checks again. After a write, lookups and undos depend on the preview that it was sent with."""
    if not saga.approvals or not is_untouched(saga):
        return False
    reason = saga.approvals[-1].reason or ""
    if reason.startswith((SHIFTED_BY, PUT_BACK)):
        return True
    # A single command stores its new preview in the commit that voids its approval.
    return reason in _OUTDATES_PREVIEW or (saga.kind is Kind.PLAN and reason.startswith(CHANGED_BY))
