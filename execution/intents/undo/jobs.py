"""Lists an agent's work in a period as jobs: a command by itself, or all calls of a signed plan."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from execution.core.command import Command, SagaState
from execution.core.follow_up import step_link_of
from execution.core.person import requester_of
from execution.core.plans.groups import Outcome, link_of, outcome_of, progress_of, signed_steps
from execution.core.plans.selection import AgentWrite, Selection
from execution.core.plans.undo_order import undo_order
from execution.policy.people import system_of
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.agent_writes import write_times, writes_in_period
from execution.store.objects.undone import undone_by


@dataclass(frozen=True, slots=True)
class Job:
    """`calls` may still have an effect, and are in the order of their undos. `newest_ms` is within the period."""

    root: Command
    calls: dict[AgentWrite, SagaState]
    newest_ms: int

    @property
    def oldest_ms(self) -> int:
        return min((write.written_at_ms for write in self.calls), default=self.newest_ms)

    @property
    def systems(self) -> set[str]:
        return {system_of(call.root.command_type, call.root.site) for call in self.calls.values()}


def jobs_in(conn: Connection, tenant: str, selection: Selection) -> Iterator[Job]:
    """Yield the jobs, newest first, and load each only then. A plan that wrote partly in the period comes whole."""
    seen_plans: set[str] = set()
    for command_id, written_at_ms in writes_in_period(conn, tenant, selection).items():
        saga = registry.load_saga(conn, command_id)
        link = link_of(saga.root)
        if (link and link.group_id in seen_plans) or not _stands(conn, saga):
            continue
        if link is None or link.is_under_rules:
            write = AgentWrite(command_id=command_id, job_id=command_id, written_at_ms=written_at_ms)
            job = Job(saga.root, {write: saga}, written_at_ms)
        else:
            seen_plans.add(link.group_id)
            plan = registry.load_saga(conn, link.group_id)
            job = Job(plan.root, _calls_of_plan(conn, plan), written_at_ms)
        if not selection.systems or job.systems.intersection(selection.systems):
            yield job


def overlapping(jobs: Iterable[Job]) -> Iterator[list[Job]]:
    """Group the jobs whose writes alternate. Such a group can only be undone together."""
    group: list[Job] = []
    oldest_ms = 0
    for job in jobs:
        if group and job.newest_ms < oldest_ms:
            yield group
            group = []
        oldest_ms = min(oldest_ms, job.oldest_ms) if group else job.oldest_ms
        group.append(job)
    if group:
        yield group


def _stands(conn: Connection, saga: SagaState) -> bool:
    """Whether the command is a change of the agent's own that may still have an effect."""
    link = step_link_of(saga.root)
    cause = (link and registry.find(conn, link.command_id)) or saga.root
    if cause.is_undo or requester_of(cause):
        return False
    return outcome_of(saga) is not Outcome.FAILED and undone_by(conn, saga.root) is None


def _calls_of_plan(conn: Connection, plan: SagaState) -> dict[AgentWrite, SagaState]:
    admitted = progress_of(plan).calls
    times = write_times(conn, admitted)
    ordered = [admitted[position - 1] for position in undo_order(signed_steps(plan)) if position <= len(admitted)]
    sent = [registry.load_saga(conn, each) for each in ordered if each in times]
    calls = {}
    for call in sent:
        command_id = call.root.command_id
        if _stands(conn, call):
            write = AgentWrite(command_id=command_id, job_id=plan.root.command_id, written_at_ms=times[command_id])
            calls[write] = call
    return calls
