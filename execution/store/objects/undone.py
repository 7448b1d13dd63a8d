"""Finds the undo of a command, and the later commands that stand in its way."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from sqlalchemy import Connection, Select, bindparam, select

from execution.core.calls.batches import has_stopped_early, runs_in_batches
from execution.core.calls.losses import LOST, is_lost
from execution.core.calls.undo import NOTHING_REMAINS, part_size, undo_object_id, undoes
from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.core.states import State
from execution.store import schema
from execution.store.commands.registry import ROOTS, C, load_saga
from execution.store.objects.targets import has_target
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery

_FIRST_PAGE: Final = 4
_UNDOS: Final = CompiledQuery(
    select(schema.COMMANDS)
    .where(ROOTS, C.tenant == bindparam("tenant_"), C.workflow_id == bindparam("workflow_"))
    .where(C.object_version > bindparam("version_"), C.params.like(bindparam("pattern_")))
    .order_by(C.object_version, C.created_at_ms),
    *("tenant_", "workflow_", "version_", "pattern_"),
)
_LOST_STEPS: Final = CompiledQuery(
    select(C.command_id).where(C.root_id == bindparam("root_"), C.error_code == bindparam("code_")), "root_", "code_"
)


def undos_of(conn: Connection, root: Command) -> list[Command]:
    """Return the commands that were proposed to undo this one, oldest first. An article's are its later versions."""
    is_article = root.saga_kind.writes_article
    workflow = root.workflow_id if is_article else undo_workflow(root)
    version = root.object_version if is_article else 0
    found = map(COMMAND.load, _UNDOS.rows(conn, root.tenant, workflow, version, f"%{root.command_id}%"))
    return [each for each in found if undoes(each) == root.command_id]


def undo_workflow(root: Command) -> str:
    """Return the workflow that all undos of a call share."""
    return workflow_id(root.tenant, root.object_kind, root.site, undo_object_id(root.command_id))


def undone_by(conn: Connection, root: Command) -> str | None:
    """Return the ID of the command that has undone this one."""
    if root.state is not State.SUCCESS:
        return None
    return next((each.command_id for each in undos_of(conn, root) if is_standing_undo(conn, each)), None)


def undos_in_effect(conn: Connection, root: Command) -> list[str]:
    """Return the IDs of the commands that have undone this one, or some of its rows."""
    undos = undos_of(conn, root)
    parts = standing_parts(conn, undos)
    return [each.command_id for each in undos if each in parts or is_standing_undo(conn, each)]


def is_standing_undo(conn: Connection, undo: Command) -> bool:
    """Whether an undo has reversed its command, and no audit has found that its system has lost it since."""
    return (is_whole_undo(undo) or is_last_part(conn, undo)) and not is_lost_undo(conn, undo)


def is_last_part(conn: Connection, undo: Command) -> bool:
    """Whether an undo of some rows has succeeded, and has left none of the command's rows."""
    if undo.state is not State.SUCCESS or not part_size(undo):
        return False
    return any(row.external_version == NOTHING_REMAINS for row in load_saga(conn, undo.command_id).members)


def standing_parts(conn: Connection, undos: Iterable[Command]) -> list[Command]:
    """Return those of a command's undos that have put back the rows that they name."""
    return [each for each in undos if each.state is State.SUCCESS and part_size(each) and not is_lost_undo(conn, each)]


def is_lost_undo(conn: Connection, undo: Command) -> bool:
    """Whether the system has no record of the undo any more. Of one in batches, the earlier ones may have survived."""
    if not _LOST_STEPS.rows(conn, undo.command_id, LOST):
        return False
    saga = load_saga(conn, undo.command_id)
    return is_lost(saga) and not runs_in_batches(saga)


def is_whole_undo(undo: Command) -> bool:
    """Whether an undo has succeeded. One that names rows or stopped between batches leaves the rest to another."""
    return undo.state is State.SUCCESS and not has_stopped_early(undo) and not part_size(undo)


def later_successes(conn: Connection, root: Command) -> Iterator[Command]:
    """Yield the commands that succeeded after this one, on its target or as later versions. Rows are read as needed."""
    own_ms = root.completed_at_ms or 0
    roots = select(schema.COMMANDS).where(ROOTS, C.tenant == root.tenant)
    versions = roots.where(C.workflow_id == root.workflow_id, C.object_version > root.object_version)
    queries = [versions.order_by(C.object_version.desc(), C.created_at_ms.desc(), C.command_id.desc())]
    if root.external_resource_id is not None:
        same_target = roots.where(has_target(root.external_resource_id), C.completed_at_ms > own_ms)
        queries.append(same_target.order_by(C.completed_at_ms.desc(), C.command_id.desc()))
    for query in queries:
        for each in _in_growing_pages(conn, query):
            if each.state is State.SUCCESS and (each.completed_at_ms or 0) > own_ms:
                yield each


def _in_growing_pages(conn: Connection, query: Select[Any]) -> Iterator[Command]:
    read, size = 0, _FIRST_PAGE
    while True:
        rows = conn.execute(query.offset(read).limit(size)).all()
        yield from map(COMMAND.load, rows)
        if len(rows) < size:
            return
        read, size = read + size, size * 4
