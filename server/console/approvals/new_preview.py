"""The button that replaces Approve on an outdated page."""

from __future__ import annotations

from collections.abc import Mapping

from server.console.rendering import OperatorRequest
from server.operations.approvals.approvals import load_pending_approval
from server.operations.approvals.new_preview import preview_again


async def request_new_preview(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Open the new preview, or the command's status if that preview is slow or has failed."""
    shown = await load_pending_approval(visit.at, visit.request.path_params["command_id"])
    command_id = shown.approval.root_id
    is_replaced = form.get("approval") != shown.approval.approval_id  # a colleague has pressed the button first
    if is_replaced or await preview_again(visit.at, shown, visit.operator, waive="unguard" in form):
        return f"/approvals/{command_id}"
    return f"/commands/{command_id}"
