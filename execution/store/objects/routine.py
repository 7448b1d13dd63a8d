"""Finds the routine successes among many commands, so that a summary can count them without building their statuses.

This only recognizes that nothing has happened to a call besides its success. In any other case the status decides.
"""

from collections.abc import Collection, Sequence
from typing import Final

from sqlalchemy import Connection, exists, or_, select

from execution.core.calls.tools import TOOL_ERROR
from execution.core.command import Command
from execution.core.follow_up import frozen_step_names
from execution.core.root_kinds import Kind, Role
from execution.core.states import State
from execution.store import schema
from execution.store.commands.registry import ROOTS, C
from execution.store.objects.undone import undo_workflow
from execution.store.sql.rows import COMMAND

_ROW: Final = schema.COMMANDS.alias("own_row").c
_HAS_TROUBLE: Final = or_(
    exists().where(
        _ROW.root_id == C.command_id,
        or_(_ROW.state != State.SUCCESS.value, _ROW.error_code.is_not(None), _ROW.external_resource_id == TOOL_ERROR),
    ),
    exists().where(schema.REVIEWS.c.root_id == C.command_id),
)


def load_roots(conn: Connection, tenant: str, ids: Collection[str]) -> tuple[Sequence[Command], set[str]]:
    """Return these commands, oldest first, and the IDs of the routine successes among them."""
    wanted = select(schema.COMMANDS, _HAS_TROUBLE).where(C.command_id.in_(ids))
    roots = []
    by_undo = {}
    for row in conn.execute(wanted.order_by(C.created_at_ms, C.command_id)).all():
        root = COMMAND.load(row[:-1])
        roots.append(root)
        if not row[-1] and _is_completed_call(root):
            by_undo[undo_workflow(root)] = root.command_id
    undone = set(conn.scalars(select(C.workflow_id).where(ROOTS, C.tenant == tenant, C.workflow_id.in_(by_undo))))
    return roots, {command_id for workflow, command_id in by_undo.items() if workflow not in undone}


def _is_completed_call(root: Command) -> bool:
    is_single = root.saga_kind is Kind.CALL and root.role is Role.STANDALONE and not frozen_step_names(root)
    return is_single and root.ending == "completed" and not root.is_undo
