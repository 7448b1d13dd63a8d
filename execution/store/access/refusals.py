"""Records the gateway's refusals: caller, intent, target and code, but never content."""

from dataclasses import asdict, dataclass

from sqlalchemy import Connection, delete, func, insert, select

from execution.store import schema

FIELD_CHARS_MAX = 256
"""These fields come from a refused caller, so they are truncated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RefusedProposal:
    tenant: str
    who: str
    intent: str
    target: str
    code: str
    at_ms: int


def record(conn: Connection, refused: RefusedProposal) -> None:
    values = asdict(refused)
    cut = {name: value[:FIELD_CHARS_MAX] if isinstance(value, str) else value for name, value in values.items()}
    conn.execute(insert(schema.REFUSALS).values(cut))


def prune(conn: Connection, before_ms: int, limit: int) -> int:
    """Delete old refusals and return the count.

    The newest row is kept so that ids keep increasing, which metrics rely on.
    """
    t = schema.REFUSALS
    newest = select(func.max(t.c.refusal_id)).scalar_subquery()
    old = select(t.c.refusal_id).where(t.c.at_ms < before_ms, t.c.refusal_id < newest)
    old = old.order_by(t.c.at_ms).limit(limit)
    return conn.execute(delete(t).where(t.c.refusal_id.in_(old))).rowcount
