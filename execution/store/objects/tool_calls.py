"""Queries about one agent's earlier calls of a wrapped tool, which decide whether a rule may approve the next."""

import json
from typing import Final

from sqlalchemy import Connection, bindparam, exists, func, literal_column, or_, select, text

from execution.core.command import Command, parse_params
from execution.core.root_kinds import GROUP
from execution.core.states import IN_DOUBT, TERMINAL, ApprovalState, AttemptSettlement, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import ROOTS, C
from execution.store.sql.statements import CompiledQuery

_APPROVAL: Final = schema.APPROVALS.c
_ATTEMPT: Final = schema.ATTEMPTS.c
_STEP: Final = schema.COMMANDS.alias("step").c
_SUCH_CALLS: Final = select(func.count()).where(
    C.command_id == _APPROVAL.root_id,
    C.tenant == bindparam("tenant_"),
    C.principal == bindparam("principal_"),
    C.command_type == bindparam("type_"),
    C.created_at_ms >= bindparam("since_"),
)
_LAST_DECIDED: Final = CompiledQuery(
    select(_APPROVAL.decided_at_ms)
    .where(
        text("substr(decided_by, 1, 5) != 'rule:'"),  # the condition of the index, which leaves out rules' approvals
        _APPROVAL.state == bindparam("state_"),
        _APPROVAL.decided_at_ms >= bindparam("decided_"),
        _SUCH_CALLS.scalar_subquery() > literal_column("0"),
    )
    .order_by(_APPROVAL.decided_at_ms.desc())
    .limit(literal_column("1")),
    *("state_", "decided_", "tenant_", "principal_", "type_", "since_"),
)
_REJECTED_PLANS: Final = CompiledQuery(
    select(
        _APPROVAL.decided_at_ms,
        select(C.params).where(C.command_id == _APPROVAL.root_id).scalar_subquery(),
    ).where(
        text("substr(decided_by, 1, 5) != 'rule:'"),
        _APPROVAL.state == bindparam("state_"),
        _APPROVAL.decided_at_ms >= bindparam("decided_"),
        _SUCH_CALLS.scalar_subquery() > literal_column("0"),
    ),
    *("state_", "decided_", "tenant_", "principal_", "type_", "since_"),
)
_UNRESOLVED: Final = sorted({*IN_DOUBT, State.NEEDS_REVIEW, State.RETRY_PENDING})
_UNRESOLVED_CALL: Final = CompiledQuery(
    select(C.command_id)
    .where(
        C.tenant == bindparam("tenant_"),
        ROOTS,
        C.state.in_([text_constant(state) for state in State if state not in TERMINAL]),
        # The index of states finds far fewer rows than the agent's.
        C.principal + text_constant("") == bindparam("principal_"),
        C.command_type == bindparam("type_"),
        C.command_id != bindparam("own_"),
        exists().where(_ATTEMPT.root_id == C.command_id, _ATTEMPT.settlement == text_constant(AttemptSettlement.OPEN)),
        or_(
            C.lease_until_ms < bindparam("now_"),
            exists().where(_STEP.root_id == C.command_id, _STEP.state.in_(list(map(text_constant, _UNRESOLVED)))),
        ),
    )
    .limit(literal_column("1")),
    *("tenant_", "principal_", "type_", "own_", "now_"),
)


def has_unknown_outcome(conn: Connection, root: Command, now_ms: int) -> bool:
    """Whether another call has an open attempt that is being resolved, or whose worker is gone."""
    own = (root.tenant, root.principal, root.command_type, root.command_id)
    return _UNRESOLVED_CALL.first(conn, *own, now_ms) is not None


def was_last_rejected(conn: Connection, root: Command, *, since_ms: int) -> bool:
    """Whether the last decision of a person about such a call, made since that time, was a rejection."""
    calls = (root.tenant, root.principal, root.command_type, since_ms)
    rejected = _LAST_DECIDED.first(conn, ApprovalState.REJECTED.value, since_ms, *calls)
    given = (ApprovalState.CONSUMED, ApprovalState.APPROVED)
    return rejected is not None and not any(_LAST_DECIDED.first(conn, s.value, rejected[0] + 1, *calls) for s in given)


def recent_rejections(conn: Connection, *, since_ms: int) -> list[tuple[str, int]]:
    """Return the roots that a person has rejected since that time, each with the time of its rejection."""
    rejected = select(_APPROVAL.root_id, _APPROVAL.decided_at_ms).where(
        text("substr(decided_by, 1, 5) != 'rule:'"),
        _APPROVAL.state == ApprovalState.REJECTED.value,
        _APPROVAL.decided_at_ms >= since_ms,
    )
    return [(root_id, rejected_ms) for root_id, rejected_ms in conn.execute(rejected)]


def was_approved_after(conn: Connection, root: Command, command_type: str, after_ms: int) -> bool:
    """Whether a person has approved a call of that type by the same agent after that time."""
    calls = (root.tenant, root.principal, command_type, 0)
    given = (ApprovalState.CONSUMED, ApprovalState.APPROVED)
    return any(_LAST_DECIDED.first(conn, state.value, after_ms + 1, *calls) for state in given)


def was_in_rejected_plan(conn: Connection, root: Command, *, since_ms: int) -> bool:
    """Whether a person has rejected a plan of this agent with such a call, and approved no such call afterwards.

    With a business key, that is a call on the same object. Without one, it is any call of the tool.
    """
    plans = _REJECTED_PLANS.rows(conn, ApprovalState.REJECTED.value, since_ms, root.tenant, root.principal, GROUP, 0)
    any_object = parse_params(root.params)["plan"].get("by_arguments")
    rejections = [
        rejected_ms
        for rejected_ms, params in plans
        for call in json.loads(params)["plan"]["calls"]
        if call["definition"] == root.command_type and (any_object or call["object_id"] == root.object_id)
    ]
    if not rejections or not any_object:
        return bool(rejections)
    return not was_approved_after(conn, root, root.command_type, max(rejections))
