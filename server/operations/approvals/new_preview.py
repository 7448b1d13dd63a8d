"""Lets an approver replace the preview of a waiting call, without its agent.

The command stays the same, with its proposer, grant and request ID. Only its approval request is replaced, so nothing
can be written that a person has not seen and signed.
"""

import asyncio
from collections.abc import Collection
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.choices import put_back_reason
from execution.core.calls.waivers import can_be_waived
from execution.core.decisions.stale_approvals import OUTDATED, WAIVED, is_untouched
from execution.core.person import responsible_person
from execution.core.principals import PERSON
from execution.core.states import ApprovalState
from execution.store.access.renewals import access_end_ms
from execution.store.reads.rechecks import forget_recheck
from server.exits import CommandFailed, ExitCode
from server.operations.access.operation_errors import explain_refusals
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.notes import fails_any_preview
from server.operations.approvals.request import RequestScreen
from server.permissions.operators import approvers_for
from server.runtime.installation import Installation

_WAIT_S: Final = 20.0
_POLL_S: Final = 0.1


async def new_preview_obstacle(at: Installation, shown: RequestScreen) -> str | None:
    """Say why the proposal cannot be previewed again, or return None if it can."""
    root = shown.saga.root
    if not isinstance(shown, CustomApprovalScreen):
        return "This proposal has no preview that can be made again."
    if not is_untouched(shown.saga):
        return "A part of it may have been written already."
    if await at.store.read(lambda conn: fails_any_preview(conn, shown.saga, at.clock.now_ms())):
        return "A new preview would fail too. Reject it, and have the agent propose it again."
    person = at.config.settings.operator.get(responsible_person(root))
    if person is not None and person.is_locked_out:
        return "The person for whom it was proposed no longer has access."
    if not root.capability_id.startswith(PERSON):  # an operator's own undo or repeat needs no agent's access
        end_ms = await at.store.read(lambda conn: access_end_ms(conn, root.decision_id))
        if end_ms is not None and end_ms <= at.clock.now_ms():
            return "The access of the agent that proposed it has ended."
    return shown.unauthorized


def can_unguard_changes(shown: RequestScreen) -> bool:
    """Whether a new preview can leave out the fields that have changed, because the call does not set them."""
    results = shown.subject.get("facts", {}).values() if isinstance(shown, CustomApprovalScreen) else ()
    return any(can_be_waived(result["data"]) for result in results)


def _reason_for_choice(shown: RequestScreen, put_back: Collection[str], keep: Collection[str]) -> str:
    """The fields that the approver does not name stay as the page has them. Raises CommandFailed."""
    choices = shown.choices()
    offered = [choice.name for choice in choices]
    for name in (*put_back, *keep):
        if name not in offered:
            fix = f"Use one of: {', '.join(offered)}." if offered else "Approve it without --put-back and --keep."
            raise CommandFailed(ErrorCode.USAGE, f'The page has no choice for "{name}".', fix, ExitCode.USAGE)
        if name in put_back and name in keep:
            raise CommandFailed(ErrorCode.USAGE, f"{name} cannot be kept and put back.", "Choose one.", ExitCode.USAGE)
    chosen = {choice.name for choice in choices if choice.is_put_back}
    return put_back_reason(chosen.union(put_back).difference(keep))


async def preview_again(
    at: Installation,
    shown: RequestScreen,
    operator: str,
    *,
    waive: bool = False,
    put_back: Collection[str] = (),
    keep: Collection[str] = (),
) -> bool:
    """Have a worker make a new preview, and return whether that now awaits approval. Raises CommandFailed.

    `put_back` and `keep` change the page's `choices`.
    """
    command_id = shown.saga.root.command_id
    if operator not in approvers_for(at.config.settings, shown.saga.root):
        message = f"Operator {operator} cannot approve {command_id}, and so cannot preview it again."
        raise CommandFailed(ErrorCode.OUTSIDE_LIMITS, message, "Ask one of its approvers.", ExitCode.AUTH)
    if obstacle := await new_preview_obstacle(at, shown):
        fix = "If it is no longer wanted, reject it."
        raise CommandFailed("not_previewed", f"It was not previewed again. {obstacle}", fix)
    if waive and not can_unguard_changes(shown):
        message = "Only a single call that guards a whole object can leave changed fields unguarded."
        raise CommandFailed("not_previewed", message, f"Run `remit approve {command_id} --preview-again`.")
    reason = WAIVED if waive else OUTDATED
    if put_back or keep:
        reason = _reason_for_choice(shown, put_back, keep)
    async with explain_refusals():
        await at.operations().discard_preview(
            command_id,
            approval_id=shown.approval.approval_id,
            operator=PERSON + operator,
            # The last comparison was with the old preview, and would mark the new one as outdated.
            beside=lambda conn: forget_recheck(conn, command_id),
            reason=reason,
        )
    for _ in range(int(_WAIT_S / _POLL_S)):
        await asyncio.sleep(_POLL_S)
        saga = await at.status.saga(command_id)
        if saga is None or saga.root.is_terminal:
            return False
        if saga.approvals[-1].state is ApprovalState.PENDING:
            return True
    return False
