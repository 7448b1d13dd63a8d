"""Emergency access: a person signs a reason to approve their own change, and a colleague reviews that later."""

from collections.abc import Mapping
from typing import NamedTuple

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import APPROVAL_DOMAIN
from execution.admin.operations import REASON_CHARS_MAX
from execution.core.principals import PERSON
from execution.policy.approvers import approval_statement
from execution.policy.permissions import OWN_CHANGE, Action, emergency_review_refusal
from execution.store.approvals import emergencies
from execution.store.approvals.emergencies import EmergencyApproval
from execution.store.batches.lockstep import read_each
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.text.invisible_chars import escape_invisible
from execution.views.titles import command_title
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed, ExitCode
from server.operations.approvals import approvals
from server.operations.history.lookup import find_status
from server.operations.people.audit_trail import record_access_change
from server.permissions.operators import known_operators
from server.permissions.policy import require


class ListedEmergency(NamedTuple):
    """An emergency approval, and whether this operator can mark it as reviewed."""

    approval: EmergencyApproval
    can_review: bool
    title: str


async def prepare_emergency(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Keep the reason, and return the path of the page on which it is signed."""
    shown = await approvals.load_pending_approval(visit.at, visit.request.path_params["command_id"])
    root = shown.saga.root
    require(visit.at.config.settings, visit.operator, Action.APPROVE_IN_EMERGENCY, root)
    if visit.refusal(Action.APPROVE, root) not in OWN_CHANGE:
        raise CommandFailed(ErrorCode.USAGE, "You can approve this without emergency access.", "Reload the page.")
    reason = escape_invisible(" ".join(form.get("reason", "").split()))  # as pages show it, so that it is signed so
    if not reason or len(reason) > REASON_CHARS_MAX:
        said = f"Nothing was approved. Give a reason of at most {REASON_CHARS_MAX} characters."
        raise CommandFailed(ErrorCode.USAGE, said, "", ExitCode.USAGE)
    if (form.get("approval"), form.get("hash")) != (shown.approval.approval_id, shown.approval.content_hash):
        raise CommandFailed("asked_anew", "A newer approval request replaced this one. Reload the page.")
    visit.session.emergency = (shown.approval.approval_id, reason)
    return f"/approvals/{root.command_id}/emergency"


async def emergency_page(visit: OperatorRequest) -> Response:
    """Show the reason and what follows from it, with the form that signs the approval."""
    shown = await approvals.load_pending_approval(visit.at, visit.request.path_params["command_id"])
    approval_id, reason = visit.session.emergency
    if approval_id != shown.approval.approval_id:
        raise CommandFailed("unknown_act", "This action has expired or was already signed.")
    statement = approval_statement(shown.approval, PERSON + visit.operator, emergency_reason=reason)
    return render_page(
        "emergency_sign.html",
        visit,
        shown=shown,
        view=await find_status(visit.at, shown.approval.root_id),
        reason=reason,
        statement=statement.decode(),
        message=base64url.encode(APPROVAL_DOMAIN + statement),
    )


def list_emergencies(visit: OperatorRequest, conn: Connection, root_id: str = "") -> list[ListedEmergency]:
    """Return the emergency approvals of one command, or else the unreviewed ones that the operator may see."""
    found = emergencies.of_command(conn, root_id) if root_id else emergencies.unreviewed(conn)
    people = known_operators(visit.at.config.settings) if found else {}
    viewer = visit.viewer

    def list_if_visible(conn: Connection, each: emergencies.EmergencyApproval) -> ListedEmergency | None:
        root = registry.find(conn, each.root_id)
        if not viewer.sees(root):
            return None
        refusal = emergency_review_refusal(people, PERSON + visit.operator, PERSON + each.person, root)
        title = command_title(registry.load_saga(conn, each.root_id)) if root else each.root_id
        return ListedEmergency(each, refusal is None and each.reviewed_by is None, title)

    return [each for each in read_each(conn, found, list_if_visible) if each is not None]


async def review_emergency(visit: OperatorRequest, _: Mapping[str, str]) -> str:
    """Record that the operator has reviewed a colleague's emergency approval. That permits nothing."""
    at, wanted = visit.at, visit.request.path_params["emergency_id"]
    listed = await at.store.read(lambda conn: list_emergencies(visit, conn))
    found = next((each for each in listed if each.approval.emergency_id == wanted), None)
    if found is None:
        raise CommandFailed("not_found", "This emergency approval does not exist, or was already reviewed.")
    if not found.can_review:
        raise CommandFailed(ErrorCode.ROLE_MISSING, "A colleague who approves on this system must review it.")
    emergency = found.approval

    def record_review(conn: Connection) -> None:
        if emergencies.mark_reviewed(conn, wanted, visit.operator, visit.now_ms):
            by, details = PERSON + visit.operator, f"reviewed their emergency approval of {emergency.root_id}"
            record_access_change(at, conn, by=by, action="emergency review", subject=emergency.person, details=details)

    await at.store.transact(record_review, locks=emergencies.LOCKS)
    visit.session.told = f"The emergency approval by {emergency.person} is marked as reviewed."
    return "/"
