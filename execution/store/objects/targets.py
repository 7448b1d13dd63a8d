"""Relates commands with different keys that change the same external object.

A root's `external_resource_id` holds the hash of the target that its intent names.
"""

from typing import Final

from sqlalchemy import ColumnElement, Connection, ScalarSelect, Text, and_, bindparam, func, literal_column, or_, select

from execution.core.command import SagaState
from execution.core.states import TERMINAL, EffectClass, Phase, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import ROOTS, C
from execution.store.sql.statements import CompiledQuery

_PIVOT: Final = schema.COMMANDS.alias("pivots").c
_SUCCEEDED: Final = _PIVOT.state == text_constant(State.SUCCESS)
_LANDED_LATER: Final = and_(_SUCCEEDED, _PIVOT.completed_at_ms > bindparam("since_"))
_UNDER_WAY: Final = and_(
    C.state.not_in([text_constant(state) for state in sorted(TERMINAL)]),
    C.phase == text_constant(Phase.POST_PIVOT),
    ~_SUCCEEDED,
)


def has_target(target: ColumnElement[str] | str) -> ColumnElement[bool]:
    """Select the roots with this target by their index, which holds more characters than a target's hash has."""
    return and_(ROOTS, C.external_resource_id.is_not(None), literal_column(schema._EXTERNAL_ID, Text) == target)


def _last_root(ended: ColumnElement[bool], pivot: ColumnElement[bool]) -> ScalarSelect[str]:
    own_pivot = (_PIVOT.root_id == C.command_id, _PIVOT.effect_class == text_constant(EffectClass.PIVOT))
    pivots = select(func.count()).where(*own_pivot, pivot).correlate(schema.COMMANDS).scalar_subquery()
    return (
        select(C.command_id)
        .where(C.tenant == bindparam("tenant_"), has_target(bindparam("target_")), ended)
        .where(pivots > literal_column("0"))
        .order_by(C.completed_at_ms.desc(), C.command_id.desc())
        .limit(literal_column("1"))
        .offset(literal_column("0"))  # otherwise a parameter on SQLite
        .scalar_subquery()
    )


def _successor_query(pivot: ColumnElement[bool]) -> CompiledQuery:
    """A root ends after its pivot, so the roots that ended before that time are not read."""
    unfinished, ended = C.completed_at_ms.is_(None), C.completed_at_ms > bindparam("since_")
    found = select(func.coalesce(_last_root(unfinished, pivot), _last_root(ended, _LANDED_LATER)))
    return CompiledQuery(found, *("tenant_", "target_", "since_") * 2, "since_")


_SUCCESSOR: Final = {False: _successor_query(_LANDED_LATER), True: _successor_query(or_(_LANDED_LATER, _UNDER_WAY))}


def replaced_by(conn: Connection, saga: SagaState, *, or_under_way: bool = False) -> str | None:
    """Return a command whose pivot changed the saga's target later or, with `or_under_way`, may be changing it now."""
    root = saga.root
    if root.external_resource_id is None:
        return None
    own = next(row for row in saga.members if row.effect_class is EffectClass.PIVOT)
    if own.completed_at_ms is None:
        return None
    values = (root.tenant, root.external_resource_id, own.completed_at_ms)
    found: str | None = _SUCCESSOR[or_under_way].first(conn, *values * 2, own.completed_at_ms)[0]
    return found
