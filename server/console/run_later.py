"""Approving for a later time. The statement includes that time, so it is signed in a second step."""

from collections.abc import Mapping

from starlette.responses import Response

from server.console.history import ZONE_COOKIE
from server.console.rendering import OperatorRequest, render_page
from server.console.signing import approval_message
from server.exits import CommandFailed
from server.operations.approvals import approvals
from server.operations.approvals.run_time import parse_run_time
from server.operations.history.lookup import find_status


async def prepare_later_approval(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Keep the time, which is in the browser's zone, and return the path of the page on which it is signed."""
    screen = await approvals.load_pending_approval(visit.at, visit.request.path_params["command_id"])
    approval = screen.approval
    if (form.get("approval"), form.get("hash")) != (approval.approval_id, approval.content_hash):
        raise CommandFailed("asked_anew", "A newer approval request replaced this one. Reload the page.")
    time_text = form.get("time", "")
    if zone := visit.request.cookies.get(ZONE_COOKIE):
        time_text += f"[{zone}]"
    run_at_ms = parse_run_time(visit.at, screen, time_text)
    # The session holds the time, so that a link cannot lead to a signature for a page that was never read.
    visit.session.run_time = (approval.approval_id, run_at_ms)
    return f"/approvals/{approval.root_id}/later"


async def later_approval_page(visit: OperatorRequest) -> Response:
    """Show the time, with the form that signs the approval."""
    screen = await approvals.load_pending_approval(visit.at, visit.request.path_params["command_id"])
    approval_id, run_at_ms = visit.session.run_time
    if approval_id != screen.approval.approval_id:
        raise CommandFailed("unknown_act", "This action has expired or was already signed.")
    statement = approvals.statement_to_sign(screen, visit.operator, run_at_ms=run_at_ms)
    return render_page(
        "later_sign.html",
        visit,
        shown=screen,
        view=await find_status(visit.at, screen.approval.root_id),
        run_at_ms=run_at_ms,
        statement=statement.decode(),
        message=approval_message(statement),
    )
