"""Tables and indexes that extend the journal without changing its schema version.

A release that does not know them ignores them, so they need no migration and releases can run side by side. Missing
ones are created when the journal is opened. A change to an existing table needs a migration instead.
"""

from __future__ import annotations

from typing import Final

from sqlalchemy import Connection, MetaData, text

from execution.store import schema

METADATA: Final = MetaData(naming_convention=schema.METADATA.naming_convention)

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
