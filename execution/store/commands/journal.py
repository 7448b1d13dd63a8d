"""Reads the journal, and verifies its hash chains and that the registry matches it.

Each command has a chain, which reveals edits, gaps and reordering. The registry's `chain_seq` and `chain_head` reveal
truncation. Only an exported checkpoint reveals that both were rewritten; `leaf_hashes` returns its leaves. A partly
archived chain continues from the hash of its last archived event.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from hashlib import sha256
from itertools import groupby
from typing import Any, Final

from sqlalchemy import Connection, LargeBinary, Row, bindparam, case, cast, false, func, or_, select, text

from execution.core.events import GENESIS, EventType, FactType, JournalEvent, chain_hash
from execution.core.states import State
from execution.core.transitions import IllegalTransition, Trigger, replay_transitions
from execution.store import schema
from execution.store.commands import leaves
from execution.store.commands.leaves import MerkleLeaf
from execution.store.connection import Statement
from execution.store.errors import CommandNotFound
from execution.store.sql.driver_errors import corruption_error
from execution.store.sql.rows import EVENT_COLUMNS, load_event
from execution.store.sql.statements import CompiledQuery

E: Final = schema.EVENTS.c
C: Final = schema.COMMANDS.c
_LAST: Final = CompiledQuery(select(func.max(E.position)))
_OF_TYPE_COUNT: Final = func.count(case((E.type == bindparam("type_"), E.position)))
_ACTIVITY: Final = CompiledQuery(
    select(func.count(), _OF_TYPE_COUNT).where(E.position > bindparam("after_")), "type_", "after_"
)
_HASHES: Final = CompiledQuery(
    select(E.position, E.hash)
    .where(E.position > bindparam("after_"), E.position <= bindparam("until_"))
    .order_by(E.position)
    .limit(bindparam("limit_")),
    "after_",
    "until_",
    "limit_",
)
_STORED: Final = tuple(schema.EVENTS.c[name] for name in EVENT_COLUMNS)
_OF_COMMAND: Final = CompiledQuery(
    select(*_STORED).where(E.command_id == bindparam("id_")).order_by(E.seq, E.position), "id_"
)
_A: Final = schema.ARCHIVED.c
_ARCHIVED: Final = CompiledQuery(
    select(_A.command_id, _A.seq, _A.position, _A.state).where(
        _A.command_id.between(bindparam("first_"), bindparam("last_"))
    ),
    "first_",
    "last_",
)
_TRIGGERS: Final = {trigger.value: trigger for trigger in Trigger}
BATCH_COMMANDS_MAX: Final = 200


class ChainFaultKind(StrEnum):
    """What is wrong with a chain."""

    HASH_DIFFERS = "HASH_DIFFERS"
    SEQUENCE_BROKEN = "SEQUENCE_BROKEN"
    LINK_BROKEN = "LINK_BROKEN"
    END_DIFFERS = "END_DIFFERS"
    STATE_DIFFERS = "STATE_DIFFERS"
    PLAN_DIFFERS = "PLAN_DIFFERS"
    MOVE_ILLEGAL = "MOVE_ILLEGAL"
    COMMAND_MISSING = "COMMAND_MISSING"


@dataclass(frozen=True, slots=True, kw_only=True)
class ChainFault:
    """One contradiction. `seq` is the event's, None when it concerns the registry's row."""

    command_id: str
    kind: ChainFaultKind
    seq: int | None
    detail: str


@dataclass(frozen=True, slots=True, kw_only=True)
class _RegistryRow:
    """A command's registry row. `accepted` holds the fields that its first event also records."""

    command_id: str
    is_root: bool
    state: str
    chain_seq: int
    chain_head: str
    accepted: Mapping[str, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class _ArchivedPrefix:
    """The sequence number, hash and state at the end of a chain's archived prefix."""

    seq: int = 0
    head: str = GENESIS
    state: State


def events_of_types(conn: Connection, command_id: str, types: Sequence[EventType]) -> tuple[JournalEvent, ...]:
    """A command's events of these types, in order."""
    return tuple(
        map(load_event, _events_of_types_query(len(types)).rows(conn, command_id, *(each.value for each in types)))
    )


@lru_cache(maxsize=16)
def _events_of_types_query(count: int) -> CompiledQuery:
    names = [f"type_{number}" for number in range(count)]
    of_a_type = or_(false(), *(E.type == bindparam(name) for name in names))
    return CompiledQuery(
        _select_events().where(E.command_id == bindparam("command_"), of_a_type).order_by(E.seq), "command_", *names
    )


def saga_chain(conn: Connection, root_id: str) -> tuple[JournalEvent, ...]:
    """The events of a root and all its members, in the order in which they were written."""
    of_saga = select(C.command_id).where(C.root_id == root_id)
    return tuple(
        load_event(row) for row in conn.execute(_select_events().where(E.command_id.in_(of_saga)).order_by(E.position))
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalEntry:
    """An event with its journal position. `step` is its command's type."""

    position: int
    root_id: str
    step: str
    event: JournalEvent


def entries(
    conn: Connection, after: int, limit: int, *, root_id: str | None = None, also: Sequence[int] = ()
) -> tuple[JournalEntry, ...]:
    """Events after a position (of one saga, if named) and those at `also`, in order."""
    wanted = select(E.position, C.root_id, C.command_type, *_STORED).join(schema.COMMANDS, C.command_id == E.command_id)
    wanted = wanted.where(or_(E.position > after, E.position.in_(also)) if also else E.position > after)
    if root_id is not None:
        wanted = wanted.where(C.root_id == root_id)
    return tuple(
        JournalEntry(position=row[0], root_id=row[1], step=row[2], event=load_event(tuple(row)[3:]))
        for row in conn.execute(wanted.order_by(E.position).limit(limit))
    )


def recent_acceptances(conn: Connection, limit: int) -> tuple[JournalEvent, ...]:
    """Return the most recent acceptance events, in chronological order."""
    newest = _select_events().where(E.type == FactType.COMMAND_RECEIVED.value).order_by(E.position.desc()).limit(limit)
    return tuple(load_event(row) for row in reversed(conn.execute(newest).all()))


def leaf_hashes(conn: Connection, after: int, limit: int, until: int) -> tuple[MerkleLeaf, ...]:
    """Return the checkpoint leaves after one position and up to another, in order, including archived ones."""
    found = [MerkleLeaf(position=position, hash=digest) for position, digest in _HASHES.rows(conn, after, until, limit)]
    found += leaves.leaves_between(conn, after, until, limit)
    return tuple(sorted(found, key=_leaf_position)[:limit])


def last_position(conn: Connection) -> int:
    """The position of the newest event, 0 when there is none."""
    return _LAST.first(conn)[0] or 0


def count_events(conn: Connection) -> int:
    """How many events there are, archived ones too."""
    return (conn.execute(select(func.count(E.position))).scalar() or 0) + leaves.count_leaves(conn)


def activity_since(conn: Connection, after: int) -> tuple[int, bool]:
    """How many events came after a position, and whether a saga reached its pivot or its end in them."""
    events, found = _ACTIVITY.one(conn, FactType.PHASE_CHANGED.value, after)
    return events, bool(found)


def active_writers(conn: Connection) -> frozenset[str]:
    """Return the open PostgreSQL transactions that have written events.

    Once those seen after reading a position have ended, no event can appear before it.
    Waiting for them blocks nobody.
    """
    if conn.dialect.name != "postgresql":
        return frozenset()
    holders = text(
        "SELECT virtualtransaction FROM pg_locks WHERE relation = 'events'::regclass AND mode = 'RowExclusiveLock'"
        " AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
    )
    return frozenset(conn.execute(holders).scalars())


def last_event_ms(conn: Connection, command_ids: Sequence[str], types: Sequence[EventType] = ()) -> int | None:
    """When something was last written about these commands (Unix ms); of these types alone, if named."""
    wanted = select(func.max(E.at_ms)).where(E.command_id.in_(command_ids))
    return conn.execute(wanted.where(E.type.in_([t.value for t in types])) if types else wanted).scalar()


def chain_queries(conn: Connection, command_id: str, types: Sequence[EventType]) -> list[Statement]:
    """Return the queries that `events_of_types` and `verify_chain` make for a command that is not archived."""
    return [
        _events_of_types_query(len(types)).bound(conn, command_id, *(each.value for each in types)),
        _registry_row_by_id(conn.dialect.name).bound(conn, command_id),
        _OF_COMMAND.bound(conn, command_id),
        _ARCHIVED.bound(conn, command_id, command_id),
    ]


def verify_chain(conn: Connection, command_id: str) -> tuple[ChainFault, ...]:
    """Check one command. Raises CommandNotFound."""
    row = _registry_row_by_id(conn.dialect.name).first(conn, command_id)
    if row is None:
        raise CommandNotFound(command_id)
    stored = _OF_COMMAND.rows(conn, command_id)
    return tuple(
        _check_command(
            _parse_registry_row(row), stored, _archived_prefixes(conn, command_id, command_id).get(command_id)
        )
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class VerifiedBatch:
    """The findings of one batch and the cursor for the next (None when finished).

    `archived` counts archived events, for which only the end of the chain could be checked.
    """

    findings: tuple[ChainFault, ...]
    commands: int
    events: int
    archived: int
    next_after: str | None


def verify_batch(conn: Connection, after: str = "", limit: int = BATCH_COMMANDS_MAX) -> VerifiedBatch:
    """Check the commands whose ids follow `after`, and every event between them that belongs to no command."""
    standings = [
        _parse_registry_row(row)
        for row in conn.execute(
            _registry_rows(conn.dialect.name).where(C.command_id > after).order_by(C.command_id).limit(limit)
        )
    ]
    more = len(standings) == limit
    wanted = _select_events().where(E.command_id > after).order_by(E.command_id, E.seq, E.position)
    if more:
        wanted = wanted.where(E.command_id <= standings[-1].command_id)
    chains = {cid: list(rows) for cid, rows in groupby(conn.execute(wanted), key=_command_id)}
    events = sum(len(chain) for chain in chains.values())
    begun = _archived_prefixes(conn, standings[0].command_id, standings[-1].command_id) if standings else {}
    findings: list[ChainFault] = []
    for standing in standings:
        findings += _check_command(standing, chains.pop(standing.command_id, []), begun.get(standing.command_id))
    for command_id, chain in chains.items():
        findings.append(
            _chain_fault(command_id, ChainFaultKind.COMMAND_MISSING, None, f"{len(chain)} events belong to no command")
        )
    return VerifiedBatch(
        findings=tuple(findings),
        commands=len(standings),
        events=events,
        archived=sum(beginning.seq for beginning in begun.values()),
        next_after=standings[-1].command_id if more else None,
    )


def verify_all(conn: Connection, batch: int = BATCH_COMMANDS_MAX) -> Iterator[VerifiedBatch]:
    """Check everything, batch by batch."""
    after: str | None = ""
    while after is not None:
        verified = verify_batch(conn, after, batch)
        yield verified
        after = verified.next_after


def _select_events() -> Any:
    return select(*_STORED)


@lru_cache
def _registry_row_by_id(dialect: str) -> CompiledQuery:
    """Every fence of an approved write verifies a chain, so its queries are compiled once."""
    return CompiledQuery(_registry_rows(dialect).where(C.command_id == bindparam("id_")), "id_")


def _registry_rows(dialect: str) -> Any:
    """Read the registry rows to verify. SQLite can return corrupt text only as bytes."""
    plan = cast(C.params, LargeBinary) if dialect == "sqlite" else C.params
    accepted = (C.idempotency_key, C.request_fingerprint, plan)
    return select(C.command_id, C.parent_id, C.state, C.chain_seq, C.chain_head, *accepted)


def _parse_registry_row(row: Row[Any]) -> _RegistryRow:
    command_id, parent_id, state, chain_seq, chain_head, key, fingerprint, plan = tuple(row)
    digest = sha256(plan if isinstance(plan, bytes) else plan.encode()).hexdigest()
    return _RegistryRow(
        command_id=command_id,
        is_root=parent_id is None,
        state=state,
        chain_seq=chain_seq,
        chain_head=chain_head,
        accepted={"key": key, "fingerprint": fingerprint, "params_sha256": digest},
    )


def _archived_prefixes(conn: Connection, first: str, last: str) -> dict[str, _ArchivedPrefix]:
    """Return the archived prefixes of the commands in this id range."""
    rows = _ARCHIVED.rows(conn, first, last)
    ends = leaves.leaves_at(conn, [position for _, _, position, _ in rows])
    return {
        command_id: _ArchivedPrefix(
            seq=seq, head=ends[position].hash if position in ends else "", state=_parse_state(state)
        )
        for command_id, seq, position, state in rows
    }


def _parse_state(stored: str) -> State:
    try:
        return State(stored)
    except ValueError:
        raise corruption_error("a row of the table `archived`", "its state is invalid") from None


def _leaf_position(leaf: MerkleLeaf) -> int:
    return leaf.position


def _command_id(row: Row[Any]) -> str:
    return str(row[0])


def _chain_fault(command_id: str, kind: ChainFaultKind, seq: int | None, detail: str) -> ChainFault:
    return ChainFault(command_id=command_id, kind=kind, seq=seq, detail=detail)


def _check_command(
    standing: _RegistryRow, stored: Sequence[Sequence[Any]], begun: _ArchivedPrefix | None
) -> Iterator[ChainFault]:
    """Verify the hash chain, then compare its head and replayed state with the registry."""
    cid = standing.command_id
    begun = begun or _ArchivedPrefix(state=State.RECEIVED if standing.is_root else State.AUTHORIZED)
    expected_prev = begun.head
    for place, row in enumerate(stored, start=begun.seq + 1):
        _, seq, type_, actor, at_ms, body, prev_hash, digest = tuple(row)
        if seq != place:
            yield _chain_fault(cid, ChainFaultKind.SEQUENCE_BROKEN, seq, f"is out of order, at position {place}")
        if prev_hash != expected_prev:
            yield _chain_fault(cid, ChainFaultKind.LINK_BROKEN, seq, "does not link to the previous event")
        if chain_hash(prev_hash, cid, seq, type_, actor, at_ms, body) != digest:
            yield _chain_fault(cid, ChainFaultKind.HASH_DIFFERS, seq, "its stored fields were changed")
        expected_prev = digest
    yield from _check_chain_head(standing, stored, begun)
    yield from _check_state(standing, stored, begun.state)
    yield from _check_plan(standing, stored)


def _check_chain_head(
    standing: _RegistryRow, stored: Sequence[Sequence[Any]], begun: _ArchivedPrefix
) -> Iterator[ChainFault]:
    end = (stored[-1][1], stored[-1][-1]) if stored else (begun.seq, begun.head if begun.seq else "")
    if end != (standing.chain_seq, standing.chain_head):
        detail = f"the journal ends at {end[0]}, the registry at {standing.chain_seq}"
        yield _chain_fault(standing.command_id, ChainFaultKind.END_DIFFERS, None, detail)


def _check_state(standing: _RegistryRow, stored: Sequence[Sequence[Any]], began: State) -> Iterator[ChainFault]:
    moves = [_TRIGGERS[row[2]] for row in stored if row[2] in _TRIGGERS]
    try:
        state = replay_transitions(moves, began)
    except IllegalTransition as error:
        yield _chain_fault(standing.command_id, ChainFaultKind.MOVE_ILLEGAL, None, str(error))
        return
    if state.value != standing.state:
        detail = f"the journal says {state.value}, the registry {standing.state}"
        yield _chain_fault(standing.command_id, ChainFaultKind.STATE_DIFFERS, None, detail)


def _check_plan(standing: _RegistryRow, stored: Sequence[Sequence[Any]]) -> Iterator[ChainFault]:
    """Check that the frozen plan is the one that was accepted. Older journals record fewer of its fields."""
    if not stored or stored[0][2] != FactType.COMMAND_RECEIVED.value:
        return
    said = json.loads(stored[0][5])
    for name, value in standing.accepted.items():
        if said.get(name, value) != value:
            detail = f"{name}: the registry differs from the accepted proposal"
            yield _chain_fault(standing.command_id, ChainFaultKind.PLAN_DIFFERS, None, detail)
