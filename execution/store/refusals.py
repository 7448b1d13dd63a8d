"""Records the gateway's refusals: caller, intent, target and code, but never content."""

from __future__ import annotations

from dataclasses import asdict, dataclass

from sqlalchemy import Connection, delete, func, insert, select

from execution.store import schema

FIELD_CHARS_MAX = 256
"""A refused caller writes these fields: they are cut."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Refused:
    """One refusal."""

    tenant: str
    who: str
    intent: str
    target: str
    code: str
    at_ms: int


def record(conn: Connection, refused: Refused) -> None:
    """Write it down."""
    values = asdict(refused)
    cut = {name: value[:FIELD_CHARS_MAX] if isinstance(value, str) else value for name, value in values.items()}
    conn.execute(insert(schema.REFUSALS).values(cut))


def recent(conn: Connection, *, tenant: str | None = None, limit: int = 50) -> tuple[Refused, ...]:
    """The newest refusals."""
    t = schema.REFUSALS.c
    wanted = select(t.tenant, t.who, t.intent, t.target, t.code, t.at_ms).order_by(t.refusal_id.desc()).limit(limit)
    if tenant is not None:
        wanted = wanted.where(t.tenant == tenant)
    return tuple(Refused(**row._mapping) for row in conn.execute(wanted))


def prune(conn: Connection, before_ms: int, limit: int) -> int:
    """Forget old ones; how many went. The newest stays, because the numbers of what comes follow it, and metrics count
    by them."""
    t = schema.REFUSALS
    newest = select(func.max(t.c.refusal_id)).scalar_subquery()
    old = select(t.c.refusal_id).where(t.c.at_ms < before_ms, t.c.refusal_id < newest)
    old = old.order_by(t.c.at_ms).limit(limit)
    return conn.execute(delete(t).where(t.c.refusal_id.in_(old))).rowcount
