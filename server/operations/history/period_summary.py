"""Sums up a period: what each agent changed, what failed or was undone, and what still waits."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from functools import partial

from execution.core.command import Command
from execution.core.plans.groups import listed_calls
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.objects.name_index import RootRow
from execution.views.history.jobs import kinds_of_plan
from server.operations.history.audit.commands import outcome_of, roots_in_period
from server.operations.history.audit.entry import system_name
from server.operations.history.audit.query import AuditQuery
from server.operations.history.change_search import person_behind
from server.operations.history.lookup import find_status
from server.runtime.installation import Installation


class Section(StrEnum):
    """Where a job stands now."""

    CHANGED = "changed"
    UNDONE = "undone"
    FAILED = "failed"
    WAITING = "waiting"


@dataclass(frozen=True, slots=True, kw_only=True)
class Job:
    """A single command, or a plan with its calls. `at_ms` is when it ended, or else when it was proposed."""

    section: Section
    command_id: str
    at_ms: int
    agent: str
    systems: tuple[str, ...]
    title: str
    call_count: int
    outcome: str


async def jobs_of_period(at: Installation, query: AuditQuery) -> list[Job]:
    """Return the jobs that ended or were undone in the period, and all earlier ones that still wait, newest first."""
    jobs: dict[str, Job] = {}
    async for row in roots_in_period(at, query):
        view = await find_status(at, row.command_id)
        if view.group_id or (view.step_of and view.has_succeeded):  # its plan or article stands for it
            continue
        at_ms = _time_of(row)
        if view.done and not query.covers(at_ms):
            continue
        if view.undoes and view.has_succeeded:  # the change is listed as undone, however old it is
            view = await find_status(at, view.undoes)
        root = await at.store.read(partial(registry.find, command_id=view.command_id))
        if root is None:
            continue
        person, _ = await person_behind(at, root)
        if query.asks_about(person, root.principal):
            jobs[view.command_id] = _job(root, view, at_ms)
    return sorted(jobs.values(), key=lambda job: (job.at_ms, job.command_id), reverse=True)


def _time_of(row: RootRow) -> int:
    return row.created_at_ms if row.completed_at_ms is None else row.completed_at_ms


def _job(root: Command, view: CommandView, at_ms: int) -> Job:
    is_plan = view.group is not None
    return Job(
        section=_section_of(view),
        command_id=view.command_id,
        at_ms=at_ms,
        agent=root.principal,
        systems=kinds_of_plan(root) if is_plan else (system_name(root.object_kind, root.site),),
        title=view.short_title,
        call_count=len(listed_calls(root)) if is_plan else 1,
        outcome=outcome_of(view),
    )


def _section_of(view: CommandView) -> Section:
    if view.undone_by:
        return Section.UNDONE
    if view.has_succeeded:
        return Section.CHANGED
    return Section.FAILED if view.done else Section.WAITING
