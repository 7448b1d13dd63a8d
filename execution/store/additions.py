"""Tables and indexes that extend the journal without changing its schema version.

A release that does not know them ignores them, so they need no migration and releases can run side by side. Missing
ones are created when the journal is opened. A change to an existing table needs a migration instead.
"""

from __future__ import annotations

from typing import Final

from sqlalchemy import Boolean, Column, Connection, Double, MetaData, PrimaryKeyConstraint, Table, Text, text

from execution.store import schema
from execution.store.columns import number, required

METADATA: Final = MetaData(naming_convention=schema.METADATA.naming_convention)

WORKERS: Final = Table(
    "workers",
    METADATA,
    Column("id", Text, primary_key=True),
    *map(required, ("host", "version", "configuration")),
    *map(number, ("pid", "running", "slots", "started_at_ms", "seen_at_ms")),
    Column("draining", Boolean, nullable=False),
)

RATE_LIMITS: Final = Table(
    "rate_limits",
    METADATA,
    Column("name", Text, primary_key=True),
    Column("tokens", Double, nullable=False),
    *map(number, ("at_ms", "full_at_ms")),
)

INTENT_FILES: Final = Table(
    "intent_files",
    METADATA,
    Column("signature", Text, primary_key=True),
    *map(required, ("path", "content")),
)

HOST_MARKS: Final = Table(
    "host_marks", METADATA, Column("host", Text, primary_key=True), number("serial"), number("worked_ms")
)
"""A counter for each home, which the home also keeps on its own disk (`execution.store.high_water`)."""

ERASURES: Final = Table(
    "erasures",
    METADATA,
    *map(required, ("sha256", "by", "reason")),
    number("at_ms"),
    PrimaryKeyConstraint("sha256", "at_ms"),
)
"""Carries the erasure list from one host to the others (`execution.store.erased`)."""

REFRESH_TOKENS: Final = Table(
    "refresh_tokens", METADATA, Column("decision_id", Text, primary_key=True), required("sha256")
)

INDEXES: Final[dict[str, str]] = {}
"""Additional indexes on the tables of `schema`: the name, and the SQL that follows `ON`."""

_EXISTING: Final = {
    "sqlite": text("SELECT name FROM sqlite_master"),
    "postgresql": text("SELECT relname FROM pg_class WHERE pg_table_is_visible(oid)"),
}


def create_missing(conn: Connection) -> None:
    """Create the additions that the journal lacks. If none is missing, no table is locked."""
    existing = set(conn.execute(_EXISTING[conn.dialect.name]).scalars())
    for table in METADATA.sorted_tables:
        if table.name not in existing:
            table.create(conn)
    for name, definition in INDEXES.items():
        if name not in existing:
            conn.execute(text(f"CREATE INDEX {name} ON {definition}"))
