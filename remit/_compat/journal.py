"""Queries and writes of the journal, and the tables of the former `execution.store.additions`."""

from __future__ import annotations

import json
from typing import Final

from sqlalchemy import and_, bindparam, insert, select, text, update

from execution.core.command import Attempt, Command, SagaState
from execution.core.events import JournalEvent
from execution.core.states import TERMINAL, AttemptSettlement
from execution.store import schema
from execution.store._access.authority import FROZEN_ALL, Grant
from execution.store._access.refusals import RefusedProposal
from execution.store._commands.journal import E, _select_events, last_position
from execution.store._commands.registry import PAGE_MAX, ROOTS, C, ResourceLock, _select_locks, _select_rows
from execution.store._sql.rows import ATTEMPT, COMMAND, load_event
from execution.store._sql.statements import CompiledQuery
from execution.store.connection import Connection
from execution.store.schema import ERASURES, HOST_MARKS, INTENT_FILES, METADATA, RATE_LIMITS, REFRESH_TOKENS, WORKERS

INDEXES: Final[dict[str, str]] = {}
_LOCKED_ROOTS: Final = CompiledQuery(
    select(schema.COMMANDS)
    .where(C.tenant == bindparam("tenant_"), C.workflow_id == bindparam("workflow_"), ROOTS)
    .with_for_update(key_share=True),
    "tenant_",
    "workflow_",
)


def create_missing(conn: Connection) -> None:
    """Create those of the tables that the journal lacks."""
    METADATA.create_all(conn, [ERASURES, HOST_MARKS, INTENT_FILES, RATE_LIMITS, REFRESH_TOKENS, WORKERS])


def chain_of(conn: Connection, command_id: str) -> tuple[JournalEvent, ...]:
    """A command's events in order."""
    return tuple(
        load_event(row) for row in conn.execute(_select_events().where(E.command_id == command_id).order_by(E.seq))
    )


def settled_position(conn: Connection) -> int:
    """Return the position up to which no more events can appear.

    PostgreSQL assigns positions before commit, so this waits for active writers. SQLite has only one writer at a
    time.
    """
    if conn.dialect.name == "postgresql":
        conn.execute(text("LOCK TABLE events IN SHARE MODE"))
    return last_position(conn)


def add_message(conn: Connection, topic: str, root_id: str) -> None:
    """Insert an outbox row outside a unit of work."""
    conn.execute(insert(schema.OUTBOX).values(topic=topic, root_id=root_id))


def recent_refusals(conn: Connection, *, tenant: str | None = None, limit: int = 50) -> tuple[RefusedProposal, ...]:
    """The newest refusals."""
    t = schema.REFUSALS.c
    wanted = select(t.tenant, t.who, t.intent, t.target, t.code, t.at_ms).order_by(t.refusal_id.desc()).limit(limit)
    if tenant is not None:
        wanted = wanted.where(t.tenant == tenant)
    return tuple(RefusedProposal(**row._mapping) for row in conn.execute(wanted))


def children_of(conn: Connection, command_id: str) -> tuple[Command, ...]:
    """The rows whose parent is that command."""
    return _select_rows(conn, COMMAND, C.parent_id == command_id, C.position)


def open_attempts_on(conn: Connection, resource: str) -> tuple[Attempt, ...]:
    """Every attempt on a resource, of whatever saga, that is not individually proven unsent, refused or landed."""
    a = schema.ATTEMPTS.c
    return _select_rows(
        conn, ATTEMPT, and_(a.resource == resource, a.settlement == AttemptSettlement.OPEN.value), a.fenced_at_ms
    )


def locks_of_finished(conn: Connection, limit: int = PAGE_MAX) -> tuple[ResourceLock, ...]:
    """Locks whose root has ended: the sweep frees them when their resources are quiescent."""
    ended = select(C.command_id).where(C.state.in_(sorted(TERMINAL)))
    return _select_locks(conn, schema.LOCKS.c.owner.in_(ended))[:limit]


def plan_of(saga: SagaState) -> dict[str, object]:
    """The frozen parameters, for operators' tools."""
    params: dict[str, object] = json.loads(saga.root.params)
    return params


ADMISSION_BATCH_S: Final = 0.2
ADMISSIONS_MIN: Final = 2


def lock_workflow_roots(conn: Connection, tenant: str, workflow_id: str) -> tuple[Command, ...]:
    """Like `workflow_roots`, and no other process can change these sagas until the transaction ends."""
    return tuple(COMMAND.load(row) for row in _LOCKED_ROOTS.rows(conn, tenant, workflow_id))


def lock_rule(conn: Connection, rule_id: str) -> None:
    """Lock the rule's row until this transaction ends."""
    conn.execute(update(schema.ACTS).where(schema.ACTS.c.act_id == rule_id).values(at_ms=schema.ACTS.c.at_ms))


def revocable_by(self: Grant) -> tuple[str, ...]:
    """The scopes whose restriction revokes this grant for every step."""
    return (
        FROZEN_ALL,
        f"freeze:tenant:{self.tenant}",
        f"revoked:token:{self.iss} {self.jti}",
        f"revoked:decision:{self.decision_id}",
        f"revoked:agent:{self.sub}",
        f"revoked:client:{self.client_id}",
        f"revoked:key:{self.kid}",
        f"revoked:tenant:{self.tenant}",
    )
