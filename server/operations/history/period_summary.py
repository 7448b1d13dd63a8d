"""Sums up a period: what each agent changed, what failed or was undone, and what still waits."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial
from itertools import batched
from typing import Final

from execution.core.command import Command
from execution.core.plans.groups import listed_calls
from execution.core.states import State
from execution.proposal import CommandView
from execution.store.batches.read_ahead import prefetched, rehearsed_queries
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects import routine
from execution.views.ending import DONE, Ending, ending_of
from execution.views.history.jobs import kinds_of_plan
from execution.views.titles import command_title
from server.operations.history.audit.commands import outcome_of, roots_in_period
from server.operations.history.audit.entry import system_name
from server.operations.history.audit.query import AuditQuery
from server.operations.history.change_search import person_behind
from server.runtime.installation import Installation

_LOADED_AT_ONCE: Final = 200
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
    title: str | None
    call_count: int
    outcome: str
    ending: Ending


async def jobs_of_period(at: Installation, query: AuditQuery, titles_per_agent: int | None = None) -> list[Job]:
    """Return the jobs that ended or were undone in the period, and all earlier ones that still wait, newest first.

    With `titles_per_agent`, only that many of each agent's newest changes are sure to have their titles.
    """
    jobs: dict[str, Job] = {}
    openers: dict[str, str] = {}
    command_ids = [row.command_id async for row in roots_in_period(at, query)]
    for batch in batched(command_ids, _LOADED_AT_ONCE, strict=False):
        for root, job in await at.store.read(partial(_load_jobs, at, query, batch)):
            if query.asks_about(root.principal) or query.asks_about((await person_behind(at, root, openers))[0]):
                jobs[job.command_id] = job
    listed = sorted(jobs.values(), key=lambda job: (job.at_ms, job.command_id), reverse=True)

    titles: dict[str, str] = {}
    for batch in batched(_missing_titles(listed, titles_per_agent), _LOADED_AT_ONCE, strict=False):
        titles.update(await at.store.read(partial(_load_titles, batch)))
    return [replace(job, title=titles[job.command_id]) if job.command_id in titles else job for job in listed]


def _missing_titles(jobs: Sequence[Job], per_agent: int | None) -> Iterator[str]:
    counts: Counter[str] = Counter()
    for job in jobs:
        if job.title is None and (per_agent is None or counts[job.agent] < per_agent):
            counts[job.agent] += 1
            yield job.command_id


def _load_titles(command_ids: Sequence[str], conn: Connection) -> dict[str, str]:
    loads = {command_id: partial(registry.load_saga, root_id=command_id) for command_id in command_ids}
    with prefetched(conn, partial(rehearsed_queries, conn, list(loads.values()))):
        return {command_id: command_title(load(conn)) for command_id, load in loads.items()}


def _load_jobs(
    at: Installation, query: AuditQuery, command_ids: Sequence[str], conn: Connection
) -> list[tuple[Command, Job]]:
    found, routine_ids = routine.load_roots(conn, at.tenant, command_ids)
    jobs = [(root, _routine_job(root)) for root in found if root.command_id in routine_ids]
    jobs = [(root, job) for root, job in jobs if query.covers(job.at_ms)]
    roots = [root for root in found if root.command_id not in routine_ids]
    roots = [root for root in roots if root.plan_id is None]  # a plan stands for its calls
    for root, view in zip(roots, at.status.read_listed_views(conn, roots), strict=True):
        if view.step_of and view.has_succeeded:  # its article stands for it
            continue
        at_ms = _listed_at_ms(root)
        if view.done and not query.covers(at_ms):
            continue
        if not (view.undoes and view.has_succeeded):
            jobs.append((root, _job(root, view, at_ms)))
        elif original := registry.find(conn, view.undoes):  # the change is listed as undone, however old it is
            jobs.append((original, _job(original, at.status.read_listed_view(conn, original), at_ms)))
    return jobs


def _listed_at_ms(root: Command) -> int:
    return root.created_at_ms if root.completed_at_ms is None else root.completed_at_ms


def _routine_job(root: Command) -> Job:
    return Job(
        section=Section.CHANGED,
        command_id=root.command_id,
        at_ms=_listed_at_ms(root),
        agent=root.principal,
        systems=(system_name(root.object_kind, root.site),),
        title=None,
        call_count=1,
        outcome=State.SUCCESS.value,
        ending=DONE,
    )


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
