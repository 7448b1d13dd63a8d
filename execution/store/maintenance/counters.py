"""Counts new events and unfinished commands for metrics, without scanning older history.

On PostgreSQL, an event that becomes visible out of order is not counted, so the figures are approximate.
"""

import json
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from sqlalchemy import Connection, String, bindparam, case, func, literal_column, select

from execution.core.events import FactType
from execution.core.outcomes import PENDING
from execution.core.states import IN_DOUBT, TERMINAL, State
from execution.core.transitions import Trigger
from execution.store import schema
from execution.store.maintenance.diagnostics import Backlog, backlog
from execution.store.sql.statements import CompiledQuery

EVENTS_MAX: Final = 5_000
"""The maximum number of events read per call."""
_FOUND_OUT: Final = frozenset({Trigger.FOUND_PRESENT, Trigger.FOUND_ABSENT, Trigger.REPEATABLE, Trigger.ABANDONED})
_OPEN: Final = [state.value for state in State if state not in TERMINAL]
_DECIDED: Final = frozenset({FactType.APPROVED, FactType.REJECTED})

E: Final = schema.EVENTS.c
R: Final = schema.REFUSALS.c
C: Final = schema.COMMANDS.c
_FOUND: Final = [literal_column(f"'{trigger.value}'", String) for trigger in (Trigger.ADOPTED, Trigger.FOUND_PRESENT)]
_BODY_IF_FOUND: Final = case((E.type.in_(_FOUND), E.body))
_NEW: Final = CompiledQuery(
    select(E.position, E.command_id, E.seq, E.type, E.at_ms, _BODY_IF_FOUND)
    .where(E.position > bindparam("after"))
    .order_by(E.position)
    .limit(EVENTS_MAX),
    "after",
)
_SINCE: Final = CompiledQuery(
    select(func.max(E.at_ms)).where(
        E.command_id == bindparam("command_id"), E.seq < bindparam("seq"), E.type == bindparam("type")
    ),
    "command_id",
    "seq",
    "type",
)
_REFUSED: Final = CompiledQuery(
    select(R.code, func.count(), func.max(R.refusal_id)).where(R.refusal_id > bindparam("after")).group_by(R.code),
    "after",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class CounterPosition:
    """A reader's position in the journal."""

    event: int
    refusal: int


@dataclass(frozen=True, slots=True, kw_only=True)
class EventCounts:
    """Event and refusal counts by type, and durations in seconds of finished reconciliations and approvals.

    `skipped` counts those of the events with which a step succeeded because it had nothing to write.
    """

    position: CounterPosition
    events: Mapping[str, int]
    refusals: Mapping[str, int]
    doubts_s: tuple[float, ...]
    approvals_s: tuple[float, ...]
    skipped: Mapping[str, int] = field(default_factory=dict)


def current_position(conn: Connection) -> CounterPosition:
    """Return the position of the journal's current end."""
    events = conn.execute(select(func.max(E.position))).scalar()
    refusals = conn.execute(select(func.max(R.refusal_id))).scalar()
    return CounterPosition(event=events or 0, refusal=refusals or 0)


def counts_since(conn: Connection, position: CounterPosition) -> EventCounts:
    """What was written after a position, and the position to go on from."""
    events, doubts, approvals, last = Counter[str](), list[float](), list[float](), position.event
    skipped = Counter[str]()
    for at, command_id, seq, kind, at_ms, body in _NEW.rows(conn, position.event):
        events[kind] += 1
        if body and json.loads(body).get("skipped"):
            skipped[kind] += 1
        last = at
        if kind in _FOUND_OUT:
            doubts += _duration_s(conn, command_id, seq, at_ms, Trigger.OUTCOME_LOST)
        elif kind in _DECIDED:
            approvals += _duration_s(conn, command_id, seq, at_ms, FactType.APPROVAL_REQUESTED)
    refused = _REFUSED.rows(conn, position.refusal)
    return EventCounts(
        position=CounterPosition(event=last, refusal=max((row[2] for row in refused), default=position.refusal)),
        events=events,
        refusals={code: count for code, count, _ in refused},
        doubts_s=tuple(doubts),
        approvals_s=tuple(approvals),
        skipped=skipped,
    )


def _duration_s(conn: Connection, command_id: str, seq: int, at_ms: int, began: Trigger | FactType) -> list[float]:
    row = _SINCE.first(conn, command_id, seq, began.value)
    return [] if row is None or row[0] is None else [max(0, at_ms - row[0]) / 1000]


@dataclass(frozen=True, slots=True, kw_only=True)
class UnfinishedStats:
    """Statistics of unfinished commands.

    Holds the oldest acceptance time per state (Unix ms) and the number of steps with unknown outcomes.
    """

    oldest_ms: Mapping[State, int]
    in_doubt: int


def unfinished_stats(conn: Connection, tenant: str) -> UnfinishedStats:
    """Summarize unfinished commands. The cost does not grow with finished ones."""
    open_roots = (
        (C.tenant == tenant) & C.parent_id.is_(None) & C.state.in_([s.value for s in State if s not in TERMINAL])
    )
    oldest = conn.execute(select(C.state, func.min(C.created_at_ms)).where(open_roots).group_by(C.state))
    steps = schema.COMMANDS.alias("steps")
    doubtful = (
        select(func.count())
        .select_from(schema.COMMANDS.join(steps, steps.c.root_id == C.command_id))
        .where(open_roots, steps.c.state.in_([state.value for state in IN_DOUBT]))
        .where(steps.c.error_code.is_distinct_from(PENDING))
    )
    return UnfinishedStats(
        oldest_ms={State(state): at for state, at in oldest},
        in_doubt=conn.execute(doubtful).scalar() or 0,
    )


def count_retrying(conn: Connection, tenant: str) -> int:
    """Count the unfinished commands with a step that is being retried. Their own state stays RUNNING meanwhile."""
    steps = schema.COMMANDS.alias("steps")
    # A step's `not_before_ms` is the start of its outage. It stays during each try, so the count does not flicker.
    in_outage = steps.c.parent_id.is_not(None) & steps.c.not_before_ms.is_not(None) & steps.c.state.in_(_OPEN)
    is_retrying = in_outage | (steps.c.state == State.RETRY_PENDING.value)
    waiting = select(func.count()).where(steps.c.root_id == C.command_id, is_retrying)
    unfinished = (C.tenant == tenant) & C.parent_id.is_(None) & C.state.in_(_OPEN)
    return conn.execute(select(func.count()).where(unfinished, waiting.scalar_subquery() > 0)).scalar_one()


@dataclass(frozen=True, slots=True, kw_only=True)
class StoreMetrics:
    """A snapshot of all store metrics."""

    happened: EventCounts
    stands: Backlog
    unfinished: UnfinishedStats


def read_metrics(conn: Connection, tenant: str, position: CounterPosition, overdue_before_ms: int) -> StoreMetrics:
    return StoreMetrics(
        happened=counts_since(conn, position),
        stands=backlog(conn, tenant, overdue_before_ms),
        unfinished=unfinished_stats(conn, tenant),
    )
