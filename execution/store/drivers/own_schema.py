"""Keeps a PostgreSQL journal apart from the other schemas of a shared database.

The journal is in the first existing schema of the search path. Later ones may hold tables with the same names.
"""

from sqlalchemy import Connection, text

from execution.store.drivers.engine import ANOTHER
from execution.store.errors import StoreUnusable


def hide_other_schemas(conn: Connection) -> None:
    """Hide the other schemas until the transaction ends. Raises StoreUnusable if the search path has no schema."""
    if conn.dialect.name != "postgresql":
        return
    if conn.scalar(text("SELECT current_schema()")) is None:
        raise StoreUnusable(
            f"no schema in the search_path ({conn.scalar(text('SHOW search_path'))}) exists and is usable by this role",
            "create one with `CREATE SCHEMA name AUTHORIZATION role`, or correct the search_path",
        )
    conn.execute(text("SELECT set_config('search_path', quote_ident(current_schema()), true)"))


def describe_location(conn: Connection, database: str) -> str:
    """Name the place of the journal's tables for a message."""
    if conn.dialect.name != "postgresql":
        return database
    return f'the schema "{conn.scalar(text("SELECT current_schema()"))}" of {database}'


def occupied_error(conn: Connection) -> StoreUnusable:
    """Build the error for a place that holds tables but no journal."""
    fix = ANOTHER
    if conn.dialect.name == "postgresql":
        fix = "create an empty schema for Remit and put it first in the role's search_path, or " + fix
    return StoreUnusable(f"{describe_location(conn, 'the database')} contains another application's tables", fix)
