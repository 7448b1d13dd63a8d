"""Stores each external report once, permanently. `execution.admin.inbox` evaluates the reports."""

from dataclasses import asdict, dataclass
from typing import Any

from sqlalchemy import Connection, Select, literal_column, select

from execution.store import schema
from execution.store.sql.statements import insert_new


@dataclass(frozen=True, slots=True, kw_only=True)
class InboundDelivery:
    """An inbound report. `digest` is the SHA-256 of its content; `outcome` is noted, contradicts or unmatched."""

    tenant: str
    source: str
    delivery_id: str
    digest: str
    says: str
    code: str
    system: str
    resource_id: str
    command_id: str | None
    root_id: str | None
    outcome: str
    review_id: str | None
    received_at_ms: int


def put(conn: Connection, delivery: InboundDelivery) -> bool:
    """Store the delivery. Return False if the source has already used its id."""
    return insert_new(conn, schema.INBOX, asdict(delivery))


def find(conn: Connection, source: str, delivery_id: str) -> InboundDelivery | None:
    """Look up a delivery by source and id."""
    t = schema.INBOX.c
    found = conn.execute(_select_deliveries().where(t.source == source, t.delivery_id == delivery_id)).one_or_none()
    return None if found is None else InboundDelivery(**found._mapping)


def recent(
    conn: Connection, tenant: str, *, outcome: str | None = None, limit: int = 50
) -> tuple[InboundDelivery, ...]:
    """Return the most recent deliveries."""
    t = schema.INBOX.c
    wanted = _select_deliveries().where(t.tenant == tenant).order_by(t.inbox_id.desc()).limit(limit)
    if outcome is not None:
        wanted = wanted.where(t.outcome == outcome)
    return tuple(InboundDelivery(**row._mapping) for row in conn.execute(wanted))


def command_of_message(conn: Connection, tenant: str, system: str, resource_id: str) -> str | None:
    """Return the id of the command that sent the message with this external id."""
    c = schema.COMMANDS.c
    mine = (c.tenant == tenant, c.target_system == system, c.external_resource_id == resource_id)
    wanted = select(c.command_id).where(*mine, c.effect_class == literal_column("'IRREVERSIBLE'"))
    return conn.execute(wanted.order_by(c.command_id).limit(1)).scalar_one_or_none()


def _select_deliveries() -> Select[Any]:
    return select(*[column for column in schema.INBOX.columns if column.name != "inbox_id"])
