"""Stores the hash of each connector's current refresh token, which makes codes and refresh tokens single-use."""

from __future__ import annotations

from sqlalchemy import Connection, update

from execution.store.additions import REFRESH_TOKENS
from execution.store.statements import insert_new


def rotate(conn: Connection, decision_id: str, *, old_sha256: str | None, new_sha256: str) -> bool:
    """Replace the hash if it is still `old_sha256`, which is None for the first token. Return whether it was."""
    if old_sha256 is None:
        return insert_new(conn, REFRESH_TOKENS, {"decision_id": decision_id, "sha256": new_sha256})
    current = (REFRESH_TOKENS.c.decision_id == decision_id, REFRESH_TOKENS.c.sha256 == old_sha256)
    return conn.execute(update(REFRESH_TOKENS).where(*current).values(sha256=new_sha256)).rowcount == 1
