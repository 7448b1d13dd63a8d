"""Finds the deletions that one person or a rule has approved for an agent."""

import json
from collections.abc import Mapping
from typing import Final

from sqlalchemy import Connection, select

from execution.core.command import Approval, Command
from execution.core.decisions.stale_approvals import is_untouched
from execution.core.events import canonical
from execution.core.states import ApprovalState
from execution.store import schema
from execution.store.commands.registry import ROOTS, C, load_saga

DELETIONS_FIELD: Final = "deleted_rows_by_system"
"""In an approval's subject, what it deletes on systems with a limit. It has only counts, so it is never erased."""
_A: Final = schema.APPROVALS.c


def approved_by_one(
    conn: Connection, root: Command, since_ms: int, before: Approval | None, overtaking_ms: int = 0
) -> list[Mapping[str, int]]:
    """Return the deletions of the agent's other commands, approved since that time and before that approval.

    One that was approved up to `overtaking_ms` after it counts too, if it has begun to write.
    """
    query = (
        select(_A.subject, _A.decided_by, _A.root_id, _A.decided_at_ms, _A.approval_id)
        .join_from(schema.COMMANDS, schema.APPROVALS, _A.root_id == C.command_id)
        .where(C.tenant == root.tenant, C.principal == root.principal, ROOTS, C.command_id != root.command_id)
        .where(_A.state.in_((ApprovalState.APPROVED.value, ApprovalState.CONSUMED.value)), _A.decided_at_ms > since_ms)
        .where(_A.subject.contains(canonical(DELETIONS_FIELD), autoescape=True))
    )
    deletions = []
    for subject, names, root_id, at_ms, approval_id in conn.execute(query).all():
        if len((names or "").split()) >= 2:
            continue
        if before is not None and (at_ms, approval_id) > (before.decided_at_ms, before.approval_id):
            is_close = at_ms < (before.decided_at_ms or 0) + overtaking_ms
            if not is_close or is_untouched(load_saga(conn, root_id)):
                continue
        deletions.append(json.loads(subject).get(DELETIONS_FIELD, {}))
    return deletions
