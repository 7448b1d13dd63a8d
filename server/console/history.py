"""The History page: one row for each job, grouped by the day of its write, and the changes to a searched object."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import partial
from itertools import groupby
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from starlette.responses import Response

from execution.core.command import Command
from execution.core.plans.groups import listed_calls, progress_of
from execution.core.plans.selection import is_work_undo
from execution.core.root_kinds import Kind
from execution.policy.permissions import Action
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.commands.registry import PageCursor
from execution.store.connection import Connection
from execution.store.objects import name_index
from execution.views.ending import Result, ending_of
from execution.views.history.jobs import find_jobs, kinds_of_plan
from execution.views.search import SCANNED_AFTER_EXACT_MAX, SCANNED_MAX, SearchCriteria
from server.console.rendering import OperatorRequest, render_page
from server.console.undo import undo_offer
from server.operations.access.agent_names import resolve_proposer
from server.operations.history.change_search import INCOMPLETE, SCOPE, ChangeSearch, FoundChange, search_changes
from server.permissions.policy import may

JOBS_MAX: Final = 30
CHANGES_MAX: Final = 20
BATCHES_MAX: Final = 8
QUERY_CHARS_MAX: Final = 200
CHECKED_CALLS_MAX: Final = 25
"""Whether a longer plan can be undone is only checked when the operator asks for it."""
ZONE_COOKIE: Final = "remit-zone"
RESULTS: Final = {
    "done": "Done",
    "failed": "Went wrong",
    "stopped": "Rejected or cancelled",
    "undone": "Undone",
    "open": "Unfinished",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class JobRow:
    """`calls` is 0 unless the job is a plan. `at` is the time of its last write, or else of its end or proposal."""

    view: CommandView
    proposed_at: datetime
    at: datetime
    calls: int
    servers: tuple[str, ...]
    offers_undo: bool


async def history_page(visit: OperatorRequest) -> Response:
    """List the jobs that match the query string, newest first."""
    query = visit.request.query_params
    settings = visit.at.config.settings
    zone = browser_zone(visit)
    chosen = {name: query.get(name, "").strip()[:QUERY_CHARS_MAX] for name in ("q", "result", "kind", "agent", "until")}
    filters = chosen | {"agent": await resolve_proposer(visit.at, chosen["agent"])}
    after = parse_cursor(query.get("after", "")) or _end_of_day(chosen["until"], zone)
    found = ChangeSearch() if "after" in query else await _matching_changes(visit, filters, zone)
    scanned_max = SCANNED_AFTER_EXACT_MAX if found.changes else SCANNED_MAX
    jobs, older = ([], None) if "before" in query else await _matching_jobs(visit, filters, after, scanned_max)
    folded = {step.command_id for _, view in jobs for step in view.nested_sagas}
    rows = [await _job_row(visit, root, view, zone) for root, view in jobs if root.command_id not in folded]
    rows.sort(key=lambda row: row.at, reverse=True)
    today = datetime.fromtimestamp(visit.now_ms / 1000, zone).date()
    days = groupby(rows, key=lambda row: row.at.date())
    configured = {"article": settings.site, "service": settings.service, **settings.intent}
    return render_page(
        "history.html",
        visit,
        days=[(_day_heading(day, today), list(of_day)) for day, of_day in days],
        older=older,
        found=found,
        undoable=[each.root.command_id for each in found.changes if await undo_offer(visit, each.root) is None],
        scope=SCOPE,
        incomplete=INCOMPLETE,
        chosen=chosen,
        results=RESULTS,
        kinds=[kind for kind, section in configured.items() if section],
        zone=str(zone),
    )


def parse_cursor(text: str) -> PageCursor | None:
    """Parse a pagination cursor."""
    at_ms, _, command_id = text.partition(".")
    return (
        PageCursor(created_at_ms=int(at_ms), command_id=command_id) if at_ms.isdecimal() and len(at_ms) < 16 else None
    )


async def _matching_changes(visit: OperatorRequest, chosen: Mapping[str, str], zone: tzinfo) -> ChangeSearch:
    """Return one page of the changes to the searched object, without those that the filters exclude."""
    before = name_index.NEWEST
    start = parse_cursor(visit.request.query_params.get("before", "")) or _end_of_day(chosen["until"], zone)
    if start is not None and start.command_id.isprintable():
        before = name_index.Write(start.created_at_ms, start.command_id).position
    found = await search_changes(visit.at, chosen["q"], limit=CHANGES_MAX, before=before, viewer=visit.viewer)
    return replace(found, changes=[each for each in found.changes if _passes_filters(each, chosen)])


def _passes_filters(change: FoundChange, chosen: Mapping[str, str]) -> bool:
    return (
        chosen["agent"] in ("", change.root.principal)
        and chosen["kind"] in ("", change.root.object_kind)
        and chosen["result"] in ("", _result_of(change.view))
    )


async def _matching_jobs(
    visit: OperatorRequest, chosen: Mapping[str, str], after: PageCursor | None, scanned_max: int
) -> tuple[list[tuple[Command, CommandView]], PageCursor | None]:
    """Only a command's view knows its result, so that filter is applied to a few batches of jobs."""
    wanted = SearchCriteria(
        tenant=visit.at.tenant,
        text=chosen["q"],
        object_kind=chosen["kind"],
        principal=chosen["agent"],
        visible=None if visit.viewer.sees_all else visit.viewer.sees,
    )
    # A filter can match a step without its article, and such a step gets a row of its own.
    lists_steps = any(chosen[name] for name in ("q", "result", "kind"))
    jobs: list[tuple[Command, CommandView]] = []
    for _ in range(BATCHES_MAX):
        find = partial(
            find_jobs, wanted=wanted, limit=JOBS_MAX, after=after, scanned_max=scanned_max, lists_steps=lists_steps
        )
        roots, after = await visit.at.store.read(find)
        for root in roots:
            view = await visit.at.status.view(root.command_id)
            if view is not None and chosen["result"] in ("", _result_of(view)):
                jobs.append((root, view))
        if after is None or len(roots) < JOBS_MAX or len(jobs) >= JOBS_MAX:
            break
    return jobs, after


def _result_of(view: CommandView) -> str:
    """Return a key of `RESULTS`."""
    result = ending_of(view).result
    return result if result in RESULTS else Result.FAILED


async def _job_row(visit: OperatorRequest, root: Command, view: CommandView, zone: tzinfo) -> JobRow:
    calls = listed_calls(root) if root.saga_kind is Kind.PLAN else []
    if view.undone_by or is_work_undo(root) or _result_of(view) in ("open", "stopped"):
        offers_undo = False
    elif len(calls) > CHECKED_CALLS_MAX:
        may_undo = may(visit.at.config.settings, visit.operator, Action.UNDO, root)
        offers_undo = may_undo and view.state in ("SUCCESS", "PARTLY_DONE")
    else:
        offers_undo = await undo_offer(visit, root) is None
    written_at_ms = await visit.at.store.read(partial(_last_write_ms, root))
    return JobRow(
        view=view,
        proposed_at=datetime.fromtimestamp(root.created_at_ms / 1000, zone),
        at=datetime.fromtimestamp((written_at_ms or root.completed_at_ms or root.created_at_ms) / 1000, zone),
        calls=len(view.group.calls if view.group else calls),
        servers=kinds_of_plan(root) if calls else (),
        offers_undo=offers_undo,
    )


def _last_write_ms(root: Command, conn: Connection) -> int | None:
    calls = progress_of(registry.load_saga(conn, root.command_id)).commands if root.saga_kind is Kind.PLAN else ()
    return name_index.last_write_ms(conn, [root.command_id, *calls])


def browser_zone(visit: OperatorRequest) -> tzinfo:
    """Return the time zone that `times.js` stored in a cookie, or UTC."""
    with suppress(ZoneInfoNotFoundError, ValueError, OSError):
        return ZoneInfo(visit.request.cookies.get(ZONE_COOKIE, "")[:QUERY_CHARS_MAX])
    return UTC


def _end_of_day(text: str, zone: tzinfo) -> PageCursor | None:
    with suppress(ValueError, OverflowError):
        midnight = datetime.combine(date.fromisoformat(text) + timedelta(days=1), time.min, zone)
        return PageCursor(created_at_ms=int(midnight.timestamp() * 1000), command_id="")
    return None


def _day_heading(day: date, today: date) -> str:
    name = {0: "Today", 1: "Yesterday"}.get((today - day).days, f"{day:%A}")
    return f"{name}, {day.day} {day:%B}" + (f" {day.year}" if day.year != today.year else "")
