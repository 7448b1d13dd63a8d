"""Finds the commands of an agent that sent a write in a period."""

from collections.abc import Collection

from sqlalchemy import Connection, Select, and_, case, func, or_, select

from execution.core.plans.selection import SELECTION, Selection
from execution.core.principals import PERSON
from execution.core.root_kinds import GROUP
from execution.core.states import EffectClass
from execution.store import schema
from execution.store.commands.registry import ROOTS, UNFINISHED, C

_STEPS = schema.COMMANDS.alias("steps")
_ATTEMPTS = schema.ATTEMPTS.c
# The steps after an article's pivot can still be running when its next version is written.
_PIVOT_SENT_AT = func.max(case((_STEPS.c.effect_class == EffectClass.PIVOT.value, _ATTEMPTS.fenced_at_ms)))
_WRITTEN_AT = func.coalesce(_PIVOT_SENT_AT, func.max(_ATTEMPTS.fenced_at_ms))


def writes_in_period(conn: Connection, tenant: str, selection: Selection) -> dict[str, int]:
    """Return when each command wrote, newest first. Those that a person proposed in the agent's name are left out."""
    query = (
        _write_times()
        .where(C.tenant == tenant, C.principal == selection.agent, ~C.capability_id.startswith(PERSON))
        .where(C.created_at_ms < selection.until_ms, or_(UNFINISHED, C.completed_at_ms >= selection.since_ms))
        .having(_WRITTEN_AT.between(selection.since_ms, selection.until_ms - 1))
        .order_by(_WRITTEN_AT.desc(), C.command_id.desc())
    )
    return {row[0]: row[1] for row in conn.execute(query)}


def writes_on_systems(
    conn: Connection, tenant: str, systems: Collection[tuple[str, str]], since_ms: int, *, limit: int
) -> dict[str, int]:
    """Return when anyone's commands wrote to these kinds and places since then, oldest first and without undos."""
    query = (
        _write_times()
        .where(C.tenant == tenant, or_(*(and_(C.object_kind == kind, C.site == site) for kind, site in systems)))
        .where(or_(UNFINISHED, C.completed_at_ms >= since_ms), ~C.command_type.endswith(".UNDO"))
        .having(since_ms <= _WRITTEN_AT)
        .order_by(_WRITTEN_AT, C.command_id)
        .limit(limit)
    )
    return {row[0]: row[1] for row in conn.execute(query)}


def write_times(conn: Connection, command_ids: Collection[str]) -> dict[str, int]:
    """Return when each of these commands wrote, if it did."""
    return {row[0]: row[1] for row in conn.execute(_write_times().where(C.command_id.in_(command_ids)))}


def _write_times() -> Select[str, int]:
    attempts = schema.COMMANDS.join(schema.ATTEMPTS, _ATTEMPTS.root_id == C.command_id)
    with_steps = attempts.join(_STEPS, _STEPS.c.command_id == _ATTEMPTS.command_id)
    return select(C.command_id, _WRITTEN_AT).select_from(with_steps).where(ROOTS).group_by(C.command_id)


def unfinished_plans(conn: Connection, tenant: str, agent: str) -> list[str]:
    """Return the unfinished plans in the agent's name."""
    plans = select(C.command_id).where(ROOTS, UNFINISHED, C.tenant == tenant, C.command_type == GROUP)
    return list(conn.scalars(plans.where(C.principal == agent)))


def possible_work_undos(conn: Connection, tenant: str, agent: str) -> list[str]:
    """Return the plans that may be undos of the agent's work."""
    plans = select(C.command_id).where(ROOTS, C.tenant == tenant, C.command_type == GROUP, C.principal == agent)
    return list(conn.scalars(plans.where(C.params.contains(f'"{SELECTION}"'))))


def approval_ids(conn: Connection, command_ids: Collection[str]) -> list[str]:
    """Return the IDs of these commands' approvals."""
    approvals = schema.APPROVALS.c
    return list(conn.scalars(select(approvals.approval_id).where(approvals.root_id.in_(command_ids))))
