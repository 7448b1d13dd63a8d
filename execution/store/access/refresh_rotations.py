"""Remembers a connector's recent refreshes, so that any issuer can answer a repeated one."""

from dataclasses import asdict, dataclass

from sqlalchemy import Connection, delete, insert, select

from execution.store.schema import REFRESH_ROTATIONS, REFRESH_TOKENS


@dataclass(frozen=True, slots=True, kw_only=True)
class RefreshRotation:
    """One refresh. `body` is the new refresh token without its HMAC, and `uses_spent` the decision's usage then."""

    old_sha256: str
    new_sha256: str
    decision_id: str
    body: str
    uses_spent: int
    at_ms: int


def record(conn: Connection, rotation: RefreshRotation, *, keep_since_ms: int) -> None:
    """Store the rotation and delete those whose grace period has ended, except each connection's latest."""
    is_superseded = REFRESH_ROTATIONS.c.new_sha256.not_in(select(REFRESH_TOKENS.c.sha256))
    conn.execute(delete(REFRESH_ROTATIONS).where(REFRESH_ROTATIONS.c.at_ms < keep_since_ms, is_superseded))
    conn.execute(insert(REFRESH_ROTATIONS).values(asdict(rotation)))


def unused_successor(conn: Connection, decision_id: str, old_sha256: str) -> RefreshRotation | None:
    """Return the rotation that replaced the old token, if the token that it produced is still the current one."""
    latest = current_after(conn, decision_id, old_sha256, since_ms=0)
    return latest if latest is not None and latest.old_sha256 == old_sha256 else None


def current_after(conn: Connection, decision_id: str, old_sha256: str, *, since_ms: int) -> RefreshRotation | None:
    """If the old token was replaced after `since_ms`, return the rotation that produced the current token."""
    rotations = REFRESH_ROTATIONS.c
    recent = select(REFRESH_ROTATIONS).where(rotations.decision_id == decision_id, rotations.at_ms > since_ms)
    if conn.execute(recent.where(rotations.old_sha256 == old_sha256)).first() is None:
        return None
    current = select(REFRESH_TOKENS.c.sha256).where(REFRESH_TOKENS.c.decision_id == decision_id).scalar_subquery()
    row = conn.execute(recent.where(rotations.new_sha256 == current)).mappings().first()
    return None if row is None else RefreshRotation(**row)
