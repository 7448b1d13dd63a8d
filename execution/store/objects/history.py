"""Queries about the sagas of one business object whose cost does not grow with its revisions and repeats.

Conditions of partial indexes are written as constants, because a planner cannot match a parameter against them.
"""

from collections.abc import Iterator
from heapq import nlargest
from typing import Any, Final

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    Connection,
    FromClause,
    Select,
    bindparam,
    func,
    literal_column,
    or_,
    select,
    text,
    tuple_,
)

from execution.core.command import Command
from execution.core.states import TERMINAL, EffectClass, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.commands.registry import ROOTS, C
from execution.store.sql.rows import COMMAND
from execution.store.sql.statements import CompiledQuery, fetch_each

FAILURES_MAX: Final = 20
"""How many roots of each failed state are examined for a rejection or a kept draft."""
_NAMES: Final = ("tenant_", "workflow_")
_OF_OBJECT: Final = (C.tenant == bindparam("tenant_"), C.workflow_id == bindparam("workflow_"))
_ORDER: Final = (C.object_version, C.created_at_ms, C.command_id)
_NEWEST_FIRST: Final = tuple(column.desc() for column in _ORDER)
_UNFINISHED: Final = select(schema.COMMANDS).where(*_OF_OBJECT, text(schema._UNFINISHED_ROOT)).order_by(C.command_id)
"""The order is that of the right index. Before the table is first analyzed, PostgreSQL could choose another."""
_READ_UNFINISHED: Final = CompiledQuery(_UNFINISHED, *_NAMES)
_LOCK_UNFINISHED: Final = CompiledQuery(_UNFINISHED.with_for_update(key_share=True), *_NAMES)
_ANY_LANDED: Final = (
    select(schema.COMMANDS)
    .where(C.effect_class == text_constant(EffectClass.PIVOT), C.state == text_constant(State.SUCCESS))
    .order_by(*_NEWEST_FIRST)
    .limit(literal_column("1"))
)
_LANDED: Final = _ANY_LANDED.where(*_OF_OBJECT)
_NEWEST_LANDED: Final = CompiledQuery(_LANDED, *_NAMES)
_GIVEN: Final = schema.COMMANDS.alias("of_root").c
_NEWEST_LANDED_BY_ROOT: Final = CompiledQuery(
    _ANY_LANDED.where(
        C.tenant == select(_GIVEN.tenant).where(_GIVEN.command_id == bindparam("root_")).scalar_subquery(),
        C.workflow_id == select(_GIVEN.workflow_id).where(_GIVEN.command_id == bindparam("root_")).scalar_subquery(),
    ),
    "root_",
    "root_",
)
_BEFORE: Final = tuple(f"{column.name}_before" for column in _ORDER)
_LANDED_BEFORE: Final = CompiledQuery(
    _LANDED.where(
        tuple_(*_ORDER) < tuple_(*(bindparam(n, type_=c.type) for n, c in zip(_BEFORE, _ORDER, strict=True)))
    ),
    *_NAMES,
    *_BEFORE,
)
_HIGHEST: Final = CompiledQuery(
    select(C.object_version, C.created_at_ms)
    .where(*_OF_OBJECT, ROOTS)
    .order_by(*_NEWEST_FIRST)
    .limit(literal_column("1")),
    *_NAMES,
)
_LOWEST: Final = CompiledQuery(
    select(schema.COMMANDS).where(*_OF_OBJECT, ROOTS).order_by(*_ORDER).limit(literal_column("1")), *_NAMES
)
_NEWEST_ENDED: Final = {
    state: CompiledQuery(
        select(schema.COMMANDS)
        .where(*_OF_OBJECT, ROOTS, C.state == text_constant(state))
        .order_by(C.created_at_ms.desc(), C.object_version.desc(), C.command_id.desc())
        .limit(bindparam("limit_")),
        *_NAMES,
        "limit_",
    )
    for state in sorted(TERMINAL)
}
"""One query for each state. With a list of states, PostgreSQL reads all roots of the object."""
_LAST_SUCCESS: Final = CompiledQuery(
    select(func.max(C.created_at_ms)).where(*_OF_OBJECT, ROOTS, C.state == text_constant(State.SUCCESS)), *_NAMES
)


def _any_root(source: FromClause, root_id: ColumnElement[Any], *conditions: ColumnElement[bool]) -> ColumnElement[bool]:
    """Whether the root that a row of `source` names matches. Unlike a join, this always starts from `source`."""
    matching = select(func.count()).where(C.command_id == root_id, *conditions).correlate(source)
    return matching.scalar_subquery() > literal_column("0")


def _count_rows(rows: Select[Any]) -> ColumnElement[int]:
    return rows.with_only_columns(func.count(), maintain_column_froms=True).scalar_subquery()


# The concatenation keeps the planner on the primary key.
_IS_OF_OBJECT: Final = (C.tenant + text_constant("") == bindparam("tenant_"), C.workflow_id == bindparam("workflow_"))
_REVIEW: Final = schema.REVIEWS.c
_IN_REVIEW: Final = CompiledQuery(
    select(_REVIEW.root_id).where(
        _REVIEW.closed_at_ms.is_(None),
        _any_root(
            schema.REVIEWS, _REVIEW.root_id, *_IS_OF_OBJECT, C.state.in_(list(map(text_constant, sorted(TERMINAL))))
        ),
    ),
    *_NAMES,
)
_OTHERS: Final = (C.created_at_ms >= bindparam("since_", type_=BigInteger), C.command_id != bindparam("but_"))
_APPROVAL: Final = schema.APPROVALS.c
_SCOPE: Final = schema.RESTRICTIONS.c.scope
_HOLD: Final = "freeze:command:"
_HELD_ID: Final = func.substr(_SCOPE, literal_column(str(len(_HOLD) + 1)))
_ENDED_BY_OPERATOR: Final = select(C.command_id).where(
    *_OF_OBJECT, *_OTHERS, ROOTS, or_(C.ending == text_constant("rejected"), C.ending == text_constant("cancelled"))
)
_WITHDRAWN: Final = select(_APPROVAL.root_id).where(
    _APPROVAL.reason == text_constant("withdrawn"),
    _any_root(schema.APPROVALS, _APPROVAL.root_id, *_IS_OF_OBJECT, *_OTHERS),
)
_HELD: Final = select(_SCOPE).where(
    text_constant(_HOLD) < _SCOPE,
    text_constant(f"{_HOLD}~") > _SCOPE,
    _any_root(schema.RESTRICTIONS, _HELD_ID, *_IS_OF_OBJECT, *_OTHERS),
)
_WAS_STOPPED: Final = CompiledQuery(
    select(_count_rows(_ENDED_BY_OPERATOR) + _count_rows(_WITHDRAWN) + _count_rows(_HELD)).where(
        select(C.command_id).where(*_OF_OBJECT, ROOTS, C.command_id != bindparam("but_")).exists()
    ),
    *(*_NAMES, "since_", "but_") * 3,
    *_NAMES,
    "but_",
)


def unfinished_roots(conn: Connection, tenant: str, workflow: str, *, lock: bool = False) -> list[Command]:
    """Return the unfinished roots, in no order. With `lock`, no other process can change them in this transaction."""
    return [COMMAND.load(row) for row in (_LOCK_UNFINISHED if lock else _READ_UNFINISHED).rows(conn, tenant, workflow)]


def newest_landed_pivot(conn: Connection, root_id: str) -> Command | None:
    """Return the first of `landed_pivots` for this command's object. The command need not have been read yet."""
    row = _NEWEST_LANDED_BY_ROOT.first(conn, root_id, root_id)
    return None if row is None else COMMAND.load(row)


def landed_pivots(conn: Connection, tenant: str, workflow: str) -> Iterator[Command]:
    """Yield the pivots that succeeded, by version and then by age, newest first. Each one costs a query."""
    row = _NEWEST_LANDED.first(conn, tenant, workflow)
    while row is not None:
        yield (pivot := COMMAND.load(row))
        row = _LANDED_BEFORE.first(conn, tenant, workflow, pivot.object_version, pivot.created_at_ms, pivot.command_id)


def newest_root(conn: Connection, tenant: str, workflow: str) -> Command | None:
    """Return the root that was proposed last, which need not have the highest version."""
    return next(iter(newest_roots(conn, tenant, workflow, 1)), None)


def newest_roots(conn: Connection, tenant: str, workflow: str, limit: int) -> list[Command]:
    """Return the roots that were proposed last, newest first."""
    roots = _unfinished_and_newest_ended(conn, tenant, workflow, dict.fromkeys(_NEWEST_ENDED, limit))
    return nlargest(limit, roots, key=lambda root: (root.created_at_ms, root.object_version, root.command_id))


def _unfinished_and_newest_ended(
    conn: Connection, tenant: str, workflow: str, limits: dict[State, int]
) -> list[Command]:
    """Return the unfinished roots, and that many of each final state, in one round trip."""
    ended = (_NEWEST_ENDED[state].bound(conn, tenant, workflow, limit) for state, limit in limits.items())
    found = fetch_each(conn, [_READ_UNFINISHED.bound(conn, tenant, workflow), *ended])
    return [COMMAND.load(row) for rows in found for row in rows]


def first_root(conn: Connection, tenant: str, workflow: str) -> Command | None:
    """Return the first proposal of the lowest version."""
    row = _LOWEST.first(conn, tenant, workflow)
    return None if row is None else COMMAND.load(row)


def highest_version(conn: Connection, tenant: str, workflow: str) -> tuple[int, int] | None:
    """Return the highest version that was proposed and when it was last proposed, or None for an unknown object."""
    row = _HIGHEST.first(conn, tenant, workflow)
    return None if row is None else (row[0], row[1])


def last_success_ms(conn: Connection, tenant: str, workflow: str) -> int:
    """Return when the newest successful saga was created, or 0."""
    return _LAST_SUCCESS.first(conn, tenant, workflow)[0] or 0


def roots_since_success(conn: Connection, tenant: str, workflow: str) -> list[Command]:
    """Return the newest successful root and those that are at least as new, in no order, with a limit on failures."""
    limits = dict.fromkeys(_NEWEST_ENDED, FAILURES_MAX) | {State.SUCCESS: 1}
    roots = _unfinished_and_newest_ended(conn, tenant, workflow, limits)
    since_ms = max((root.created_at_ms for root in roots if root.state is State.SUCCESS), default=0)
    return [root for root in roots if root.created_at_ms >= since_ms]


def newest_successes(conn: Connection, tenant: str, workflow: str, limit: int) -> list[Command]:
    """Return the successful roots that were proposed last, newest first."""
    return [COMMAND.load(row) for row in _NEWEST_ENDED[State.SUCCESS].rows(conn, tenant, workflow, limit)]


def ended_in_review(conn: Connection, tenant: str, workflow: str) -> list[str]:
    """Return the IDs of the roots that have ended and have an open review."""
    return sorted({root_id for (root_id,) in _IN_REVIEW.rows(conn, tenant, workflow)})


def was_another_stopped(conn: Connection, root: Command, since_ms: int) -> bool:
    """Whether an operator rejected, cancelled, unapproved or holds another saga of the object, created since then."""
    of_object = (root.tenant, root.workflow_id)
    row = _WAS_STOPPED.first(conn, *(*of_object, since_ms, root.command_id) * 3, *of_object, root.command_id)
    return row is not None and row[0] > 0
