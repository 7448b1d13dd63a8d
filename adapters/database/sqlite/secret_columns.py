"""Finds the secrets that a statement uses by compiling it, so `*` and views count too."""

import re
import sqlite3
from contextlib import suppress

from adapters.database.connection.session import Session
from adapters.database.privacy.column_types import Types, types_by_table
from adapters.database.privacy.screening import Drift, SecretColumns, unreviewed_secrets
from adapters.database.settings import Settings
from adapters.database.sqlite.column_types import SQLITE_TYPES
from adapters.database.sqlite.location import SQLITE_SCHEMA
from adapters.database.sqlite.session import SqliteSession
from adapters.database.statement.text import tokenize
from remit import ErrorCode, Rejected


class SqliteSecretColumns(SecretColumns):
    """Asks the authorizer."""

    async def used_by(self, session: Session, sql: str) -> list[str]:
        """Return the unreviewed secrets that the statement uses. Raises Rejected if it may use a renamed one."""
        assert isinstance(session, SqliteSession)
        return await _used_secrets(session, sql)

    async def drift(self, session: Session) -> Drift:
        """Compare the schema with the settings."""
        settings = session.settings
        types = types_by_table((await session.run(SQLITE_TYPES)).rows)
        relations = {name.lower() for (name,) in (await session.run("SELECT name FROM sqlite_master")).rows}
        return Drift(types, unreviewed_secrets(session, types), missing_names(settings, types, relations))


async def _used_secrets(session: SqliteSession, sql: str) -> list[str]:
    relations = (await session.run("SELECT name FROM sqlite_master")).rows
    types = types_by_table((await session.run(SQLITE_TYPES)).rows)
    used = await _used_columns(session, sql, types)
    for entry in missing_names(session.settings, types, {name.lower() for (name,) in relations}):
        _, table, *column = entry.lower().split(".", 2)
        if any(not column or table == name.lower() or column == [each.lower()] for name, each in used):
            raise Rejected(
                ErrorCode.LEFT_OUT,
                f"{entry.partition('.')[2]} is left out but no longer exists, so it may have another name now. "
                "An operator must run `remit wrap` again, with --leave-out or --mask for the new name.",
            )
    touched = {(SQLITE_SCHEMA, table): types[SQLITE_SCHEMA, table] for table, _ in used}
    return [".".join(name[1:]) for name in unreviewed_secrets(session, touched) if name[1:] in used]


def missing_names(settings: Settings, types: Types, relations: set[str]) -> list[str]:
    """Return the left-out names that SQLite no longer has. It has no grants that would follow a new name."""
    columns = {f"{table}.{column}".lower() for (_, table), each in types.items() for column in each}
    views = relations - {table.lower() for _, table in types}
    missing = []
    for entry in settings.leave_out:
        schema, _, name = entry.lower().partition(".")
        if schema == SQLITE_SCHEMA and name not in columns and name not in relations:
            missing += [] if name.rpartition(".")[0] in views else [entry]
    return missing


async def _used_columns(session: SqliteSession, sql: str, types: Types) -> set[tuple[str, str]]:
    """Compile the statement, and return the tables' columns that it reads."""
    used = set()

    def record(action: int, first: str | None, second: str | None, *_: str | None) -> int:
        if action != sqlite3.SQLITE_READ:
            return session.authorize_reader(action, first, second)
        if (SQLITE_SCHEMA, first) in types and second:
            used.add((str(first), second))
        return sqlite3.SQLITE_OK

    await session.driver.set_authorizer(record)
    with suppress(Rejected):  # the statement itself will get the same error
        await session.run(f"EXPLAIN QUERY PLAN {sql}")
    await session.driver.set_authorizer(session.authorize_reader)
    # SQLite does not report the columns that USING and NATURAL compare.
    if re.search(r"(?i)\b(using|natural)\b", sql):
        text = tokenize(sql, "sqlite")
        named = {token.text.lower() for token in text.tokens}
        for (_, table), columns in types.items():
            if table.lower() in named:
                used |= {(table, each) for each in columns if "natural" in text.words or each.lower() in named}
    return used
