"""Reports the undo of an agent's work, which is one plan over many requests.

That plan belongs to no request, so it has no events. Its calls have them instead: one for each command or plan of the
agent's that was undone, from the last call that undid a part of it.
"""

from enum import Enum, auto

from execution.core.calls.undo import undoes
from execution.core.command import Command
from execution.core.plans.selection import Selected, is_work_undo, selection_digest
from execution.core.states import State
from execution.store.commands import registry
from execution.store.commands.groups import load_document
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by


class Undone(Enum):
    """How much of a command or plan of the agent's was undone."""

    WHOLE = auto()
    PART = auto()


def work_undo_of(conn: Connection, call: Command) -> Command | None:
    """Return the undo of an agent's work of which the command is a call."""
    plan = registry.find_plan(conn, call) if call.is_undo else None
    return plan if plan and is_work_undo(plan) else None


def undone_with(conn: Connection, call_id: str) -> Undone | None:
    """Return what the call has to report, or None if it undid nothing or a later call reports for it."""
    call = registry.find(conn, call_id)
    if call is None or call.state is not State.SUCCESS:
        return None
    plan = work_undo_of(conn, call)
    if plan is None:
        return None
    following = _next_write_of_job(conn, plan, call)
    if following is None:
        return Undone.WHOLE
    if plan.is_terminal and undone_by(conn, following) is None:
        return Undone.PART
    return None


def _next_write_of_job(conn: Connection, plan: Command, call: Command) -> Command | None:
    """If the call undid one call of an agent's plan, return the one that is to be undone after that."""
    stored = load_document(conn, selection_digest(plan))
    if stored is None:  # it was erased, and too many events are better than none
        return None
    job_id = None
    for write in Selected.of(stored).candidates:
        if write.job_id == job_id:
            return registry.find(conn, write.command_id)
        if write.command_id == undoes(call):
            job_id = write.job_id
    return None
