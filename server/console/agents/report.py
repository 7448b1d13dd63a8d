"""The undo of an agent's work: what its approval page adds, its progress, and the report of what is left."""

import asyncio
from collections.abc import Sequence
from typing import Any

from starlette.responses import Response

from execution.core.command import SagaState
from execution.core.plans.selection import is_work_undo
from execution.core.principals import PERSON
from execution.proposal import CommandView
from execution.views.plans.work_undo import (
    BELONGS_TOGETHER,
    REASONS,
    ObjectDiff,
    Stage,
    WorkUndo,
)
from server.configuration.roles import OperatorVerb
from server.console.agents.selection import agent_path, selection_fields
from server.console.agents.spreadsheet import stays_as_csv
from server.console.approvals.risks import RiskEntry, risks_of
from server.console.layout.change import Change, change_of
from server.console.offers import command_actions
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.access.freezes import restrictions_blocking
from server.operations.approvals.blockers import reauthorization_advice
from server.operations.approvals.plan_screen import PlanApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.operations.history.lookup import saga_of
from server.operations.repair.agent_work import find_work, load_work_undo
from server.operations.rules.undone_work import with_active_rules


async def work_undo_of(visit: OperatorRequest, saga: SagaState) -> WorkUndo | None:
    """Return what the person may see of it. None for any other command, and after an erasure."""
    if not is_work_undo(saga.root):
        return None
    work = await load_work_undo(visit.at, saga.root.command_id, operator=PERSON + visit.operator)
    return await with_active_rules(visit.at, work) if work else None


async def approval_values(work: WorkUndo, shown: RequestScreen) -> dict[str, Any]:
    """Return the template's values that differ from those of an ordinary plan."""
    return {
        **_shared_values(work),
        "risks": await asyncio.to_thread(_risks, work, shown),
        "diffs": await asyncio.to_thread(_lay_out, work.diffs),
    }


def _shared_values(work: WorkUndo) -> dict[str, Any]:
    path = agent_path(work.selection.agent)
    return {"work": work, "reasons": REASONS, "belongs_together": BELONGS_TOGETHER, "path": path}


def _risks(work: WorkUndo, shown: RequestScreen) -> list[RiskEntry]:
    assert isinstance(shown, PlanApprovalScreen)
    undos = {call.undoes: call for call in shown.group.calls}
    risks = []
    for risk in work.risks:
        calls = [undos[command_id] for command_id in risk.command_ids if command_id in undos]
        risks.append(RiskEntry(texts=[risk.text, *risk.details], is_grave=risk.risk.gravity.is_grave, calls=calls))
    return risks + [risk for risk in risks_of(shown) if not risk.calls]


def _lay_out(diffs: Sequence[ObjectDiff]) -> list[tuple[ObjectDiff, Change]]:
    return [(each, change_of({}, [each.diff])) for each in diffs]


async def report_page(visit: OperatorRequest, work: WorkUndo, view: CommandView, saga: SagaState) -> Response:
    """Show how far the undo has come and, once it has ended, what is left to do by hand."""
    return render_page(
        "agent_undo.html",
        visit,
        **_shared_values(work),
        view=view,
        caveats=work.caveats,
        rest=selection_fields(work.rest) if work.rest else None,
        rest_obstacle=await _obstacle_to_rest(visit, work),
        stops=await restrictions_blocking(visit.at, saga),
        unauthorized=await reauthorization_advice(visit.at, view, saga),
        actions=await command_actions(visit, saga),
    )


async def _obstacle_to_rest(visit: OperatorRequest, work: WorkUndo) -> CommandFailed | None:
    """Return the refusal that the button for the rest would get, for example after its system was removed."""
    if work.rest is None or work.stage not in (Stage.DONE, Stage.STOPPED) or OperatorVerb.UNDO not in visit.verbs:
        return None
    try:
        await find_work(visit.at, work.rest, operator=PERSON + visit.operator)
    except CommandFailed as refusal:
        return refusal
    return None


async def report_csv(visit: OperatorRequest) -> Response:
    """Serve what an undo has left. An earlier list would lack the changes that the run does not reach."""
    work = await work_undo_of(visit, await saga_of(visit.at, visit.request.path_params["command_id"]))
    if work is None or work.stage not in (Stage.DONE, Stage.STOPPED):
        raise CommandFailed(
            "not_found", "Only the undo of an agent's work has this report, and only once it has ended."
        )
    return stays_as_csv(work.left_to_do, work.caveats, work.still_different, has_rest=work.rest is not None)
