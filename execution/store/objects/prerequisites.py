"""Finds the earlier proposals that a file call or a plan depends on, and that have not succeeded."""

from typing import Final

from sqlalchemy import Connection, or_, select

from execution.core.calls.file_paths import depends_on
from execution.core.calls.objects import PATH_MARK, stored_paths
from execution.core.calls.order import proposal_order
from execution.core.calls.tools import has_tool_error
from execution.core.command import Command, SagaState
from execution.store import schema
from execution.store.commands import registry
from execution.store.commands.registry import ROOTS, C
from execution.store.commands.saved_values import EARLIER_MAX
from execution.store.objects.same_object import unfinished_roots
from execution.store.sql.rows import COMMAND

_FOUND_MAX: Final = 3


def unmet_prerequisites(conn: Connection, root: Command) -> list[SagaState]:
    """Return the newest of them, first. A proposal that had ended before the agent made this one does not count."""
    own_paths = stored_paths(root)
    if not own_paths:
        return []
    job = root if root.plan_id is None else registry.find(conn, root.plan_id) or root
    unmet = []
    for earlier in _open_when_proposed(conn, job):
        if not depends_on(own_paths, stored_paths(earlier)):
            continue
        saga = registry.load_saga(conn, earlier.command_id)
        if saga.root.ending != "completed" or has_tool_error(saga):
            unmet.append(saga)
        if len(unmet) == _FOUND_MAX:
            break
    return unmet


def _open_when_proposed(conn: Connection, job: Command) -> list[Command]:
    """Return the agent's earlier proposals with paths. Those that have not ended come first, and then the newest."""
    is_earlier = (C.principal == job.principal, C.created_at_ms <= job.created_at_ms)
    recent = select(C.command_id).where(ROOTS, C.tenant == job.tenant, *is_earlier)
    recent = recent.order_by(C.created_at_ms.desc()).limit(EARLIER_MAX)
    was_open = or_(C.completed_at_ms.is_(None), C.completed_at_ms > job.created_at_ms)
    queries = (
        select(schema.COMMANDS).where(C.command_id.in_(select(recent.subquery())), was_open),
        unfinished_roots(job.tenant).where(C.principal + "" == job.principal),
    )
    found = {}
    for query in queries:
        for other in map(COMMAND.load, conn.execute(query.where(C.params.contains(PATH_MARK)))):
            if not other.role.is_in_plan and proposal_order(other) < proposal_order(job):
                found[other.command_id] = other
    return sorted(found.values(), key=lambda other: (other.ending is None, proposal_order(other)), reverse=True)
