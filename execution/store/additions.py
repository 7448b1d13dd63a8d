"""Former home of tables that were created on open. They are now part of `schema`; these names remain for callers."""

from __future__ import annotations

from typing import Final

from sqlalchemy import Connection

from execution.store.schema import ERASURES, HOST_MARKS, INTENT_FILES, METADATA, RATE_LIMITS, REFRESH_TOKENS, WORKERS

INDEXES: Final[dict[str, str]] = {}


def create_missing(conn: Connection) -> None:
    """Create those of the tables that the journal lacks."""
    METADATA.create_all(conn, [ERASURES, HOST_MARKS, INTENT_FILES, RATE_LIMITS, REFRESH_TOKENS, WORKERS])
