"""The outbox: messages that the relay has yet to publish on the bus.

Unsent rows are selected by `sent_at_ms IS NULL`. A cursor on the ID would skip rows, because transactions can commit
out of order.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from sqlalchemy import Connection, bindparam, delete, select, update

from execution.core.command import DueSaga
from execution.store import schema
from execution.store.sql.statements import CompiledQuery

_T: Final = schema.OUTBOX.c
_C: Final = schema.COMMANDS.c
_UNSENT: Final = CompiledQuery(
    select(_T.outbox_id, _T.topic, _T.root_id, _C.tenant, _C.next_check_at_ms)
    .join_from(schema.OUTBOX, schema.COMMANDS, _C.command_id == _T.root_id, isouter=True)
    .where(_T.sent_at_ms.is_(None))
    .order_by(_T.outbox_id)
    .limit(bindparam("limit_")),
    "limit_",
)
_SAID: Final = CompiledQuery(
    update(schema.OUTBOX)
    .where(_T.outbox_id == bindparam("outbox_id_"), _T.sent_at_ms.is_(None))
    .values(sent_at_ms=bindparam("now_")),
    "now_",
    "outbox_id_",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class OutboxMessage:
    """An outbox row: a notification that a saga needs work. `due_at_ms` is the saga's current due time."""

    outbox_id: int
    topic: str
    due: DueSaga
    due_at_ms: int | None = None


def unsent_messages(conn: Connection, limit: int) -> tuple[OutboxMessage, ...]:
    """Return unsent messages, oldest first."""
    found = _UNSENT.rows(conn, limit)
    return tuple(
        OutboxMessage(outbox_id=number, topic=topic, due=DueSaga(root_id, tenant or ""), due_at_ms=due_at_ms)
        for number, topic, root_id, tenant, due_at_ms in found
    )


def mark_sent(conn: Connection, outbox_ids: Collection[int], now_ms: int) -> int:
    """Mark messages as sent, and return how many changed.

    Another relay may have sent them too; the bus allows duplicates.
    """
    if conn.dialect.name == "postgresql":  # one round trip
        unsent_rows = update(schema.OUTBOX).where(_T.outbox_id.in_(outbox_ids), _T.sent_at_ms.is_(None))
        return conn.execute(unsent_rows.values(sent_at_ms=now_ms)).rowcount
    return _SAID.write(conn, *((now_ms, outbox_id) for outbox_id in sorted(outbox_ids)))


def prune(conn: Connection, before_ms: int, limit: int) -> int:
    """Delete messages sent before the cutoff, and return the count."""
    table = schema.OUTBOX
    old = select(table.c.outbox_id).where(table.c.sent_at_ms < before_ms).order_by(table.c.outbox_id).limit(limit)
    return conn.execute(delete(table).where(table.c.outbox_id.in_(old))).rowcount
