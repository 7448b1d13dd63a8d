"""The sweep's query: the sagas that are due, with their lanes, a page at a time.

A page is one range of the index of due times, with a few index lookups for each of its rows. Its cost does not depend
on the commands that have ended, or on those that were due before its start.
"""

from collections.abc import Collection
from functools import lru_cache
from typing import Any, Final, NamedTuple

from sqlalchemy import ColumnElement, Connection, Select, and_, bindparam, case, func, literal_column, or_, select

from execution.core.lanes import Lane, WorkKind
from execution.core.states import TERMINAL, AttemptSettlement, CommandKind, State
from execution.store import schema
from execution.store.commands.registry import ROOTS, C, _balanced_or_expression
from execution.store.sql.statements import CompiledQuery

_STEP: Final = schema.COMMANDS.alias("step").c
_ATTEMPT: Final = schema.ATTEMPTS.c
_APPROVAL: Final = schema.APPROVALS.c
_ONE: Final[ColumnElement[int]] = literal_column("1")


class Position(NamedTuple):
    """A place in the order of due sagas. A page begins after it."""

    due_ms: int
    root_id: str = ""


START: Final = Position(-1)


class DueWork(NamedTuple):
    """A saga that is due."""

    root_id: str
    due_ms: int
    lane: Lane


def due_page(
    conn: Connection, after: Position, now_ms: int, limit: int, definitions: Collection[tuple[str, int]]
) -> list[DueWork]:
    """Return the due sagas of these definitions (type, version), most overdue first.

    The lanes are those of `lane_of`, except that a plan's call counts as a proposal until its preview. Only its
    parameters tell, which can be large. The plan wakes it, and the worker then corrects the lane.
    """
    if not definitions:
        return []
    values = (value for definition in sorted(definitions) for value in definition)
    rows = _page_query(len(definitions)).rows(conn, after.due_ms, now_ms, *after, *values, limit)
    return [
        DueWork(root_id, due_ms, Lane(tenant, agent, WorkKind(kind), system, site))
        for root_id, due_ms, tenant, agent, kind, system, site in rows
    ]


def _text(value: str) -> ColumnElement[str]:
    return literal_column(f"'{value}'")


def _first(query: Select[Any]) -> ColumnElement[Any]:
    """Without an offset, SQLAlchemy would add one as a parameter on SQLite."""
    return query.limit(_ONE).offset(literal_column("0")).scalar_subquery()


@lru_cache(maxsize=64)
def _page_query(definitions: int) -> CompiledQuery:
    names = [(f"type_{index}", f"version_{index}") for index in range(definitions)]
    known = [
        and_(C.command_type == bindparam(type_), C.definition_version == bindparam(version)) for type_, version in names
    ]
    is_settling = or_(
        C.ending.is_not(None),
        C.human_review_required,
        C.state.not_in([_text(State.QUEUED), _text(State.RUNNING)]),
    )
    page = (
        select(C.command_id, C.next_check_at_ms, C.tenant, C.principal, C.target_system, C.site)
        .add_columns(is_settling.label("is_settling"))
        .where(ROOTS, C.next_check_at_ms >= bindparam("from_"), C.next_check_at_ms <= bindparam("now_"))
        .where(or_(C.next_check_at_ms > bindparam("after_ms_"), C.command_id > bindparam("after_id_")))
        .where(_balanced_or_expression(known))
        .order_by(C.next_check_at_ms, C.command_id)
        .limit(bindparam("limit_"))
        .subquery("page")
        .c
    )
    # PostgreSQL may answer an EXISTS by hashing the whole table, which it never does for a subquery with a limit.
    # The empty suffix keeps both databases on the index of attempts by root.
    open_attempt = select(_ONE).where(
        _ATTEMPT.root_id == page.command_id, _ATTEMPT.settlement + _text("") == _text(AttemptSettlement.OPEN)
    )
    approval = select(_ONE).where(_APPROVAL.root_id == page.command_id)
    next_system = select(_STEP.target_system).where(
        _STEP.root_id == page.command_id,
        _STEP.parent_id.is_not(None),
        _STEP.kind != _text(CommandKind.GATE),
        _STEP.state.not_in([_text(state) for state in sorted(TERMINAL)]),
    )
    has_open_attempt = _first(open_attempt).is_not(None)
    has_approval = _first(approval).is_not(None)
    kind = case(
        (or_(page.is_settling, has_open_attempt), literal_column(str(WorkKind.RECOVERY.value))),
        (has_approval, literal_column(str(WorkKind.APPROVED.value))),
        else_=literal_column(str(WorkKind.PROPOSAL.value)),
    )
    system = func.coalesce(_first(next_system.order_by(_STEP.position)), page.target_system)
    found = select(page.command_id, page.next_check_at_ms, page.tenant, page.principal, kind, system, page.site)
    in_order = found.order_by(page.next_check_at_ms, page.command_id)
    definition_names = (name for pair in names for name in pair)
    return CompiledQuery(in_order, "from_", "now_", "after_ms_", "after_id_", *definition_names, "limit_")
