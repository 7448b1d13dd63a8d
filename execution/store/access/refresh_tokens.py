"""Stores the hash of each connector's current refresh token, which makes codes and refresh tokens single-use."""

from typing import Final

from sqlalchemy import Connection, bindparam, select, update

from execution.store.schema import REFRESH_TOKENS
from execution.store.sql.statements import CompiledQuery, insert_new

CLIENT_PREFIX: Final = "connector:"
_DISCONNECTED: Final = "disconnected"
_CURRENT: Final = CompiledQuery(
    select(REFRESH_TOKENS.c.sha256).where(REFRESH_TOKENS.c.decision_id == bindparam("decision_")), "decision_"
)


def rotate(conn: Connection, decision_id: str, *, old_sha256: str | None, new_sha256: str) -> bool:
    """Replace the hash if it is still `old_sha256`, which is None for the first token. Return whether it was."""
    if old_sha256 is None:
        return insert_new(conn, REFRESH_TOKENS, {"decision_id": decision_id, "sha256": new_sha256})
    current = (REFRESH_TOKENS.c.decision_id == decision_id, REFRESH_TOKENS.c.sha256 == old_sha256)
    return conn.execute(update(REFRESH_TOKENS).where(*current).values(sha256=new_sha256)).rowcount == 1


def disconnect(conn: Connection, decision_id: str) -> None:
    """Invalidate the connector's tokens. Unlike a revocation, this does not affect its accepted commands."""
    conn.execute(update(REFRESH_TOKENS).where(REFRESH_TOKENS.c.decision_id == decision_id).values(sha256=_DISCONNECTED))


def is_disconnected(conn: Connection, decision_id: str) -> bool:
    return (_DISCONNECTED,) in _CURRENT.rows(conn, decision_id)


def all_disconnected(conn: Connection) -> frozenset[str]:
    """Return the IDs of the decisions whose connectors were disconnected."""
    return frozenset(conn.scalars(select(REFRESH_TOKENS.c.decision_id).where(REFRESH_TOKENS.c.sha256 == _DISCONNECTED)))
