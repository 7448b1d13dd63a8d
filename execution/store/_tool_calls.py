"""Queries about one agent's earlier calls of a wrapped tool, which decide whether a rule may approve the next."""

from __future__ import annotations

from typing import Final

from sqlalchemy import Connection, exists, or_, select

from execution.core.command import Command
from execution.core.states import IN_DOUBT, ApprovalState, Settlement, State
from execution.store import schema
from execution.store.registry import ROOTS, UNFINISHED, C

_APPROVAL: Final = schema.APPROVALS.c
_ATTEMPT: Final = schema.ATTEMPTS.c
_STEP: Final = schema.COMMANDS.alias("step").c


def has_unknown_outcome(conn: Connection, root: Command, now_ms: int) -> bool:
    """Whether another call has an open attempt that is being resolved, or whose worker is gone."""
    unresolved = sorted({*IN_DOUBT, State.NEEDS_REVIEW, State.RETRY_PENDING})
    found = select(C.command_id).where(
        C.tenant == root.tenant,
        ROOTS,
        UNFINISHED,
        C.principal + "" == root.principal,  # the index of states finds far fewer rows than the agent's
        C.command_type == root.command_type,
        C.command_id != root.command_id,
        exists().where(_ATTEMPT.root_id == C.command_id, _ATTEMPT.settlement == Settlement.OPEN.value),
        or_(C.lease_until_ms < now_ms, exists().where(_STEP.root_id == C.command_id, _STEP.state.in_(unresolved))),
    )
    return conn.scalar(found.limit(1)) is not None


def was_last_rejected(conn: Connection, root: Command, *, rule_prefix: str, since_ms: int) -> bool:
    """Whether the last decision of a person about such a call was a rejection."""
    decisions = (
        select(_APPROVAL.state)
        .join_from(schema.COMMANDS, schema.APPROVALS)
        .where(
            C.tenant == root.tenant,
            ROOTS,
            C.principal == root.principal,
            C.created_at_ms >= since_ms,
            C.command_type == root.command_type,
            _APPROVAL.state.in_((ApprovalState.REJECTED, ApprovalState.APPROVED, ApprovalState.CONSUMED)),
            or_(_APPROVAL.state == ApprovalState.REJECTED, ~_APPROVAL.decided_by.startswith(rule_prefix)),
        )
    )
    return bool(conn.scalar(decisions.order_by(_APPROVAL.decided_at_ms.desc()).limit(1)) == ApprovalState.REJECTED)
