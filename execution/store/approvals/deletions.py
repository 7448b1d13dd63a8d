"""Finds the deletions that one person or a rule has approved for an agent."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final

from sqlalchemy import Connection, select, tuple_

from execution.core.command import Approval, Command
from execution.core.events import canonical
from execution.core.states import ApprovalState
from execution.store import schema
from execution.store.commands.registry import ROOTS, C

DELETIONS_FIELD: Final = "deleted_rows_by_system"
"""In an approval's subject, what it deletes on systems with a limit. It has only counts, so it is never erased."""
_A: Final = schema.APPROVALS.c


def approved_by_one(conn: Connection, root: Command, since_ms: int, before: Approval | None) -> list[Mapping[str, int]]:
    """Return the deletions of the agent's other commands, approved since that time and before that approval."""
    query = (
        select(_A.subject, _A.decided_by)
        .join_from(schema.COMMANDS, schema.APPROVALS, _A.root_id == C.command_id)
        .where(C.tenant == root.tenant, C.principal == root.principal, ROOTS, C.command_id != root.command_id)
        .where(_A.state.in_((ApprovalState.APPROVED.value, ApprovalState.CONSUMED.value)), _A.decided_at_ms > since_ms)
        .where(_A.subject.contains(canonical(DELETIONS_FIELD), autoescape=True))
    )
    if before is not None:
        query = query.where(tuple_(_A.decided_at_ms, _A.approval_id) < (before.decided_at_ms, before.approval_id))
    rows = conn.execute(query)
    return [json.loads(subject).get(DELETIONS_FIELD, {}) for subject, names in rows if len((names or "").split()) < 2]
