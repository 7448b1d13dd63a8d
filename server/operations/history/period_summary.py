"""Sums up a period: what each agent changed, what failed or was undone, and what still waits."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import partial
from typing import Final

from execution.core.command import Command
from execution.core.plans.groups import listed_calls
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.views.ending import Ending, ending_of
from execution.views.history.jobs import kinds_of_plan
from server.operations.history.audit.commands import outcome_of, roots_in_period
from server.operations.history.audit.entry import system_name
from server.operations.history.audit.query import AuditQuery
from server.operations.history.change_search import person_behind
from server.runtime.installation import Installation

_LOADED_AT_ONCE: Final = 50
"""A change of thread, or a round trip, costs as much as building a small status, so several share each one."""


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
    ending: Ending


async def jobs_of_period(at: Installation, query: AuditQuery) -> list[Job]:
    """Return the jobs that ended or were undone in the period, and all earlier ones that still wait, newest first."""
    jobs: dict[str, Job] = {}
    command_ids = [row.command_id async for row in roots_in_period(at, query)]
    for start in range(0, len(command_ids), _LOADED_AT_ONCE):
        load = partial(_load_jobs, at, query, command_ids[start : start + _LOADED_AT_ONCE])
        for root, job in await at.store.read(load):
            if not query.person or query.asks_about((await person_behind(at, root))[0], root.principal):
                jobs[job.command_id] = job
    return sorted(jobs.values(), key=lambda job: (job.at_ms, job.command_id), reverse=True)


def _load_jobs(
    at: Installation, query: AuditQuery, command_ids: Sequence[str], conn: Connection
) -> list[tuple[Command, Job]]:
    found = (registry.find(conn, command_id) for command_id in command_ids)
    roots = [root for root in found if root is not None and root.plan_id is None]  # a plan stands for its calls
    jobs = []
    for root, view in zip(roots, at.status.read_listed_views(conn, roots), strict=True):
        if view.step_of and view.has_succeeded:  # its article stands for it
            continue
        at_ms = root.created_at_ms if root.completed_at_ms is None else root.completed_at_ms
        if view.done and not query.covers(at_ms):
            continue
        if not (view.undoes and view.has_succeeded):
            jobs.append((root, _job(root, view, at_ms)))
        elif original := registry.find(conn, view.undoes):  # the change is listed as undone, however old it is
            jobs.append((original, _job(original, at.status.read_listed_view(conn, original), at_ms)))
    return jobs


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
        ending=ending_of(view),
    )


def _section_of(view: CommandView) -> Section:
    if view.undone_by:
        return Section.UNDONE
    if view.has_succeeded:
        return Section.CHANGED
    return Section.FAILED if view.done else Section.WAITING
