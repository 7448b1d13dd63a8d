"""The buttons that ask for a new preview: on an outdated page, and to change an undo's choice."""

from collections.abc import Mapping

from server.console.rendering import OperatorRequest
from server.operations.approvals.approvals import load_pending_approval
from server.operations.approvals.new_preview import preview_again


async def request_new_preview(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Open the new preview, or the command's status if that preview is slow or has failed."""
    shown = await load_pending_approval(visit.at, visit.request.path_params["command_id"])
    command_id = shown.approval.root_id
    is_replaced = form.get("approval") != shown.approval.approval_id  # a colleague has pressed the button first
    put_back = [form["put_back"]] if "put_back" in form else []
    keep = [form["keep"]] if "keep" in form else []
    waive = "unguard" in form
    if is_replaced or await preview_again(visit.at, shown, visit.operator, waive=waive, put_back=put_back, keep=keep):
        return f"/approvals/{command_id}"
    return f"/commands/{command_id}"
