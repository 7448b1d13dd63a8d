"""Rejects a selection of proposals with one touch. Each rejection is its own signed action."""

import json
from collections.abc import Mapping
from dataclasses import replace

from starlette.responses import Response

from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from execution.core.states import RejectionReason
from execution.policy.signed_acts import act_statement
from execution.proposal import CommandView
from execution.store.commands.acts import OperatorAct
from execution.views.stops.change_requests import NO_REASON
from server.configuration.roles import OperatorVerb
from server.console.approvals.queue import selected_views
from server.console.layout.wording import quoted_title
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.access.signing import unsigned_act
from server.operations.approvals.rule_suspension import suspension_warning
from server.operations.history.lookup import find_status, saga_of
from server.operations.repair.apply_act import apply_signed_act
from server.permissions.refusals import cause_of


async def prepare_rejections(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Build an unsigned action for each selected proposal, and return the path of their confirmation page."""
    reason, because = form.get("reason", "").strip() or NO_REASON, RejectionReason.OTHER
    visit.session.rejections = [
        await unsigned_act(
            visit.at, visit.operator, OperatorVerb.REJECT, view.command_id, because=because, reason=reason
        )
        for view in await selected_views(visit, form, ("approve-", "reject-"))
    ]
    return f"/rejections/{visit.session.rejections[0].act_id}"


async def rejections_page(visit: OperatorRequest) -> Response:
    """Show the prepared rejections, grouped by the warning that their own pages have."""
    rows = [
        (act, await find_status(visit.at, act.subject), base64url.encode(ACT_DOMAIN + act_statement(act)))
        for act in _prepared_acts(visit)
    ]
    by_warning: dict[str, list[CommandView]] = {}
    for _, view, _ in rows:
        saga = await saga_of(visit.at, view.command_id)
        by_warning.setdefault(await suspension_warning(visit.at, saga.root), []).append(view)
    reason = json.loads(rows[0][0].what)["reason"]
    return render_page("rejections.html", visit, rows=rows, by_warning=by_warning, reason=reason)


async def reject_selection(visit: OperatorRequest, form: Mapping[str, str]) -> str:
    """Apply each signed rejection, and report those that came too late."""
    acts, rejected, notes = _prepared_acts(visit), [], []
    visit.session.rejections = []
    for act in acts:
        try:
            await apply_signed_act(visit.at, replace(act, signature=form.get(f"signature-{act.act_id}", "")))
            rejected.append(act.subject)
        except CommandFailed as error:
            title = quoted_title(await find_status(visit.at, act.subject))
            notes.append(f"{title} was skipped: {cause_of(error)}")
    summary = " ".join([f"Rejected {len(rejected)} of {len(acts)}.", *notes])
    if not rejected:
        raise CommandFailed("not_rejected", summary, "Reload the page.")
    visit.session.remember_decision(rejected)
    visit.session.told = summary
    return "/"


def _prepared_acts(visit: OperatorRequest) -> list[OperatorAct]:
    acts = visit.session.rejections
    if not acts or acts[0].act_id != visit.request.path_params["act_id"]:
        raise CommandFailed("unknown_act", "These rejections have expired or were already signed.")
    return acts
