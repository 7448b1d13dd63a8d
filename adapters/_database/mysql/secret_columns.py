"""Finds the secrets that a statement may use from the names in it.

MySQL has no whole-row values and no dynamic SQL in functions, and a view keeps the columns that it was created with. So
a statement can only reach a new column by naming its table.
"""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from adapters._database.connection.session import Session
from adapters._database.mysql.inventory import describe
from adapters._database.mysql.names import database_name, literal, masked_tables
from adapters._database.privacy.column_types import Types, types_by_table
from adapters._database.privacy.screening import Drift, SecretColumns, unreviewed_secrets
from adapters._database.settings import Settings
from adapters._database.statement.text import Fragment, tokenize

_BEFORE_ALL_COLUMNS: Final = re.compile(r"[,.]|select|all|distinct(row)?|high_priority|straight_join|sql_\w+")
# The limit overrides the one that a read sets for its session.
_READABLE: Final = f"""
SELECT table_schema, table_name, column_name, data_type FROM information_schema.columns
WHERE table_schema = $1 AND privileges LIKE '%select%' AND {{}} ORDER BY ordinal_position LIMIT {2**32}
"""


class MysqlSecretColumns(SecretColumns):
    """Compares a statement's names with the columns that the reader can read."""

    async def used_by(self, session: Session, sql: str) -> list[str]:
        """Return the unreviewed secrets that the statement names, or may get through `*` or a natural join."""
        text = tokenize(sql, "mysql")
        names = {name.lower() for name in text.names}
        secrets = _secrets(session.settings, await readable_types(session, names))
        return [f"{table}.{column}" for _, table, column in secrets if column.lower() in names or _uses_all(text)]

    async def drift(self, session: Session) -> Drift:
        """Compare the schema with the settings. A renamed column has no grant, but its mask fails."""
        settings = session.settings
        types = await readable_types(session)
        secrets = _secrets(settings, types)
        database = database_name(settings)
        for table in masked_tables(settings):
            columns, *_ = await describe(session, database, table)
            types[database, table] = {name: type_name for name, type_name, *_ in columns}
        existing = {".".join((*table, column)) for table in types for column in types[table]}
        return Drift(types, secrets, [entry for entry in settings.mask if entry not in existing])


async def readable_types(session: Session, tables: Collection[str] | None = None) -> Types:
    """Return the columns that the login can read, of all tables or of those with these lower-case names."""
    condition = "TRUE"
    if tables is not None:
        condition = f"CAST(LOWER(table_name) AS BINARY) IN ({', '.join(map(literal, tables)) or 'NULL'})"
    return types_by_table((await session.run(_READABLE.format(condition), [database_name(session.settings)])).rows)


def _secrets(settings: Settings, readable: Types) -> list[tuple[str, str, str]]:
    """A column is judged together with the others of its table, of which the catalog hides the left-out ones."""
    types = {}
    for table, columns in readable.items():
        prefix = ".".join((*table, ""))
        hidden = {entry.removeprefix(prefix): "" for entry in settings.leave_out if entry.startswith(prefix)}
        types[table] = hidden | columns
    return unreviewed_secrets(settings, types)


def _uses_all(text: Fragment) -> bool:
    before_stars = (text.at(index - 1) for index in range(len(text)) if text.at(index) == "*")
    return bool(text.words & {"natural", "table"}) or any(map(_BEFORE_ALL_COLUMNS.fullmatch, before_stars))
