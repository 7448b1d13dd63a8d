"""The list of agents, and the page that sums up what one of them changed in a period."""

from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Final

from starlette.responses import Response

from capabilities.resources import AGENT_PREFIX
from execution.core.plans.selection import Selection
from execution.core.principals import PERSON
from execution.intents.undo.jobs import jobs_in
from execution.policy.signed_undos import UNDO, requested_command_id
from execution.store.access import authority
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.agent_activity import last_proposals, newest_act_ids
from execution.views.plans.work_undo import REASONS, StayingChange, can_still_write
from execution.views.step_titles import added_step_title
from server.configuration.roles import OperatorRole
from server.console.agents.access import revocation_key_of, sees_agent, visible_agent
from server.console.agents.selection import agent_path, local_time, read_selection, selection_fields
from server.console.agents.spreadsheet import stays_as_csv
from server.console.history import browser_zone
from server.console.inbox import load_views
from server.console.rendering import OperatorRequest, render_page
from server.console.visibility import visible_commands
from server.exits import CommandFailed
from server.operations.repair.agent_work import SUMMED_JOBS_MAX, NothingToUndo, find_work, summarize_work
from server.permissions.operators import operators_with_role

_DEFAULT_PERIOD: Final = {"since": "24h"}
_JOBS_LISTED_MAX: Final = 200
_UNDOS_LISTED_MAX: Final = 5


@dataclass(frozen=True, slots=True, kw_only=True)
class _AgentRow:
    agent: str
    path: str
    proposed_at_ms: int
    is_stopped: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class _JobRow:
    command_id: str
    title: str
    systems: list[str]
    written_at_ms: int
    call_count: int


async def agents_page(visit: OperatorRequest) -> Response:
    """List the agents that have proposed something, the most recently active first."""

    def read_journal(conn: Connection) -> list[_AgentRow]:
        rows = []
        for agent, at_ms in last_proposals(conn, visit.at.tenant).items():
            if sees_agent(visit, agent, conn):
                is_stopped = not can_still_write(conn, agent)
                rows.append(_AgentRow(agent=agent, path=agent_path(agent), proposed_at_ms=at_ms, is_stopped=is_stopped))
        return rows

    return render_page("agents.html", visit, agents=await visit.at.store.read(read_journal))


async def agent_page(visit: OperatorRequest) -> Response:
    """Sum up the changes in the period of the query string, with the forms that stop the agent and undo them."""
    at = visit.at
    settings = at.config.settings
    query = visit.request.query_params
    agent = await visible_agent(visit)
    problem = ""
    try:
        selection = await read_selection(visit, agent, {**_DEFAULT_PERIOD, **query})
    except CommandFailed as error:
        problem = error.message
        selection = await read_selection(visit, agent, _DEFAULT_PERIOD)
    stays = await _stays_if_nothing_can_be_undone(visit, selection) if "stays" in query else ()
    if query.get("stays") == "csv" and not problem:
        return stays_as_csv(stays)

    fields = selection_fields(selection)
    has_end = bool(query.get("until")) and not problem
    if not has_end:  # what the agent writes while the page is open would otherwise block the undos before it
        del fields["until"]
    zone = browser_zone(visit)
    restrictions = await at.store.read(authority.restrictions)
    act_ids = await at.store.read(lambda conn: newest_act_ids(conn, UNDO, agent, _UNDOS_LISTED_MAX))
    undo_ids = list(map(requested_command_id, act_ids))
    return render_page(
        "agent.html",
        visit,
        400 if problem else 200,
        agent=agent,
        path=agent_path(agent),
        problem=problem,
        selection=selection,
        fields=fields,
        since=local_time(selection.since_ms, zone),
        until=local_time(selection.until_ms, zone) if has_end else "",
        zone=str(zone),
        summary=await summarize_work(at, selection, operator=PERSON + visit.operator),
        jobs=await at.store.read(partial(_job_rows, visit, selection)),
        stays=stays,
        reasons=REASONS,
        undos=await load_views(visit, await visible_commands(visit, undo_ids)),
        revocation=next((each for each in restrictions if each.scope == revocation_key_of(visit, agent)), None),
        freeze=next((each for each in restrictions if each.scope == authority.FROZEN_ALL), None),
        has_webhook=agent.removeprefix(AGENT_PREFIX) in settings.webhook,
        repairers=operators_with_role(settings, OperatorRole.REPAIR),
    )


async def _stays_if_nothing_can_be_undone(visit: OperatorRequest, selection: Selection) -> tuple[StayingChange, ...]:
    """No undo is proposed then, so there is no report that could give the reasons."""
    try:
        await find_work(visit.at, selection, operator=PERSON + visit.operator)
    except NothingToUndo as error:
        return error.stays
    return ()


def _job_rows(visit: OperatorRequest, selection: Selection, conn: Connection) -> list[_JobRow]:
    viewer = visit.viewer
    jobs = islice(jobs_in(conn, visit.at.tenant, selection), SUMMED_JOBS_MAX)
    visible = (job for job in jobs if viewer.sees(job.root))
    return [
        _JobRow(
            command_id=job.root.command_id,
            title=added_step_title(conn, registry.load_saga(conn, job.root.command_id)),
            systems=sorted(job.systems),
            written_at_ms=job.newest_ms,
            call_count=len(job.calls),
        )
        for job in islice(visible, _JOBS_LISTED_MAX)
    ]
