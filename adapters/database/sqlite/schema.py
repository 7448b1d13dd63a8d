"""Describes tables for the schema tool."""

from contextlib import suppress
from typing import Any, Final

from adapters.database.connection.session import Session
from adapters.database.privacy.column_types import TableName
from adapters.database.reads.schema import Schema, with_masks
from adapters.database.sqlite.column_types import SQLITE_TABLES
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.statement.text import tokenize
from remit import Rejected

_DETAILS: Final = "SELECT type, name, sql FROM sqlite_master WHERE tbl_name = ?1 COLLATE NOCASE AND sql NOT NULL"


class SqliteSchema(Schema):
    """The tables that are not left out."""

    async def names(self, session: Session) -> dict[str, str]:
        """Return the names that agents use, by the key that the catalog uses."""
        rows = (await session.run(SQLITE_TABLES)).rows
        return {name: name for name, _ in rows if not session.settings.hides(SQLITE_SCHEMA, name)}

    async def closed_tables(self, session: Session) -> list[TableName]:
        """Return the tables and views that exist, but of which agents can read nothing."""
        rows = (await session.run(SQLITE_TABLES)).rows
        return [(SQLITE_SCHEMA, name) for name, _ in rows if session.settings.hides(SQLITE_SCHEMA, name)]

    async def details(self, session: Session, chosen: dict[str, str]) -> list[dict[str, Any]]:
        """SQLite keeps a table's keys and comments only in its CREATE statement."""
        tables = []
        for name in chosen:
            parts = (await session.run(_DETAILS, [name])).rows
            hidden = await _hidden_columns(session, name)
            table = {
                "name": name,
                "definition": next(str(sql) for kind, _, sql in parts if kind in ("table", "view")),
                "left_out": hidden,
                "unique_indexes": [str(sql) for _, _, sql in parts if str(sql).startswith("CREATE UNIQUE")],
                "indexes": [str(sql) for _, _, sql in parts if _is_usable_index(str(sql), hidden)],
                "triggers": [trigger for kind, trigger, _ in parts if kind == "trigger"],
            }
            tables.append(with_masks(session.settings, (SQLITE_SCHEMA, name), table))
        return tables


def _is_usable_index(sql: str, hidden: list[str]) -> bool:
    """Whether it creates an index that is not unique. The condition on a left-out column could quote its values."""
    if not sql.startswith("CREATE INDEX"):
        return False
    with suppress(Rejected):
        return {name.lower() for name in tokenize(sql, "sqlite").names}.isdisjoint(map(str.lower, hidden))
    return False


async def _hidden_columns(session: Session, table: str) -> list[str]:
    with suppress(Rejected):  # a broken view, or a virtual table whose module is missing
        rows = (await session.run("SELECT name FROM pragma_table_xinfo(?1)", [table])).rows
        return [column for (column,) in rows if session.settings.hides(SQLITE_SCHEMA, table, column)]
    return []
