"""Finds the approvals that count against an approval rule's budget.

The approval row is the reservation. Its ID starts with the rule's ID, which makes the primary key an index by rule.
Archiving keeps all the rows that are read here. Workers keep running totals of the same figures (`rule_totals`).

An approval counts from when it is given until one period after its command ends. Effects happen in between, so no
period contains more than one budget, however long a command was delayed.
"""

from typing import Final, NamedTuple

from sqlalchemy import (
    BigInteger,
    ColumnElement,
    Connection,
    and_,
    bindparam,
    case,
    exists,
    func,
    literal_column,
    or_,
    select,
)

from execution.core.states import TERMINAL, AttemptSettlement, CommandKind, CompensationState, State
from execution.store import schema
from execution.store.columns import text_constant
from execution.store.connection import Statement
from execution.store.sql.statements import CompiledQuery

_APPROVAL: Final = schema.APPROVALS.c
_ATTEMPT: Final = schema.ATTEMPTS.c
_ROOT: Final = schema.COMMANDS.c
_STEP: Final = schema.COMMANDS.alias("step").c


def _has_any_row(*conditions: ColumnElement[bool]) -> ColumnElement[bool]:
    """Unlike EXISTS, this keeps PostgreSQL from reading the whole table into a hash."""
    return select(func.count()).where(*conditions).scalar_subquery() > literal_column("0")


_SUCCEEDED: Final = _ROOT.state == text_constant(State.SUCCESS)
_UNSETTLED: Final = or_(
    _ROOT.state.not_in([text_constant(state) for state in sorted(TERMINAL)]),
    and_(
        ~_SUCCEEDED,
        _has_any_row(
            _ATTEMPT.root_id == _ROOT.command_id, _ATTEMPT.settlement == text_constant(AttemptSettlement.OPEN)
        ),
    ),
)
_EFFECT_REMAINS: Final = _has_any_row(
    _STEP.root_id == _ROOT.command_id,
    _STEP.kind == text_constant(CommandKind.STEP),
    _STEP.compensation_state != text_constant(CompensationState.DONE),
    or_(
        _STEP.receipt.is_not(None),
        _has_any_row(
            _ATTEMPT.command_id == _STEP.command_id, _ATTEMPT.settlement == text_constant(AttemptSettlement.LANDED)
        ),
    ),
)
_REVIEWED: Final = _has_any_row(schema.REVIEWS.c.root_id == _ROOT.command_id)
"""A ruling is not proof that nothing happened, so a reviewed command counts like a successful one."""
_UNSETTLED_MS: Final = 2**62
ENDED_MS: Final = case(
    (_UNSETTLED, literal_column(str(_UNSETTLED_MS))),
    (or_(_SUCCEEDED, _REVIEWED, _EFFECT_REMAINS), _ROOT.completed_at_ms),
)
"""A root's approval counts in every period that began before this time, and in none if it is NULL."""
_COUNTED: Final = (
    select(_APPROVAL.subject, _UNSETTLED)
    .join_from(schema.APPROVALS, schema.COMMANDS)
    .where(
        _APPROVAL.approval_id.between(bindparam("first"), bindparam("last")),
        bindparam("since", type_=BigInteger) < ENDED_MS,
    )
)
_META: Final = schema.STORE_META.c
_LIFETIME: Final = CompiledQuery(
    select(
        exists().where(schema.ACTS.c.subject == bindparam("rule_"), schema.ACTS.c.verb == bindparam("verb_")),
        select(_META.clock_high_ms).scalar_subquery(),
        select(_META.incarnated_at_ms).where(_META.incarnated_at_ms > _META.created_at_ms).scalar_subquery(),
    ),
    "rule_",
    "verb_",
)


class Reservation(NamedTuple):
    """An approval's subject. `unsettled`: its command is unfinished, or a write has an unknown outcome."""

    subject: str
    unsettled: bool


def reservation_id(rule_id: str, approval_id: str) -> str:
    """Return the ID under which an approval counts against the rule."""
    return f"apr_{rule_id.removeprefix('rul_')}_{approval_id.removeprefix('apr_')}"


def id_range(rule_id: str) -> tuple[str, str]:
    """Return the bounds of the IDs of the rule's approvals."""
    return reservation_id(rule_id, ""), reservation_id(rule_id, "zz")


def rule_id_of(approval_id: str) -> str | None:
    """Return the ID of the rule that an approval counts against, if any."""
    rule, separator, _ = approval_id.removeprefix("apr_").partition("_")
    return f"rul_{rule}" if separator else None


def rule_lifetime_query(conn: Connection, rule_id: str, revoking_verb: str) -> Statement:
    """Return the query that `rule_lifetime_facts` makes."""
    return _LIFETIME.bound(conn, rule_id, revoking_verb)


def rule_lifetime_facts(conn: Connection, rule_id: str, revoking_verb: str) -> tuple[bool, int, int]:
    """Return whether the rule was revoked, the clock's high-water mark, and when the last restore was detected."""
    revoked, high_ms, restored_ms = _LIFETIME.first(conn, rule_id, revoking_verb)
    return bool(revoked), high_ms or 0, restored_ms or 0


def reservations(conn: Connection, rule_id: str, since_ms: int) -> list[Reservation]:
    """Return the approvals that count in the period that began at `since_ms`."""
    first, last = id_range(rule_id)
    bounds = {"first": first, "last": last, "since": since_ms}
    return [Reservation(subject, bool(unsettled)) for subject, unsettled in conn.execute(_COUNTED, bounds)]
