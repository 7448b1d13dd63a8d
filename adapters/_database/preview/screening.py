"""Refuses a statement that the writer must not run, before any of it is evaluated."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from adapters._database.preview.application_functions import objection
from adapters._database.privacy.masks import refuse_pseudonyms
from adapters._database.rows.catalog import SYSTEM_SCHEMAS, Column, Name, Table
from adapters._database.rows.source import RowSource
from adapters._database.statement.clauses import Malformed, Statement, parse
from adapters._database.statement.routine_code import references
from adapters._database.statement.text import Fragment
from remit import Rejected


@dataclass(frozen=True)
class Screened:
    """A statement, its table, and every relation that one of its names may refer to."""

    statement: Statement
    table: Table
    mentioned: Mapping[Name, Table]

    @property
    def read_tables(self) -> list[Table]:
        """The relations in which it searches. A column or an alias can have a relation's name too."""
        used = [(each.schema, each.name) for each in references(self.statement.text) if each.use == "select"]
        tables = [self.mentioned[name] for name in used if name in self.mentioned]
        own = [] if self.statement.action == "insert" else [self.table]
        return list(dict.fromkeys([*own, *tables]))


async def screen(source: RowSource, sql: str) -> Screened:
    """Parse and check a statement. Raises Rejected."""
    try:
        statement = await asyncio.to_thread(parse, sql, is_sqlite=source.dialect.is_sqlite)
    except Malformed:
        await _compile(source, sql)
        raise
    refuse_pseudonyms(source.session.settings, statement.sql)
    resolved = await source.catalog.resolve(source.session, statement.text.qualified_names())
    mentioned = {given: await source.table(name) for given, name in resolved.items()}
    table = mentioned.get((statement.schema, statement.table))
    await _require_safe_functions(source, statement, mentioned)
    if table is not None:
        _require_writable(statement, table)
    await _compile(source, statement.sql)
    if table is None:
        raise Rejected("invalid_sql", f"The table {statement.table} does not exist.")
    screened = Screened(statement, table, mentioned)
    _require_no_way_around_grants(source, screened)
    return screened


def writable_column(source: RowSource, table: Table, name: str) -> Column:
    """Return the column that a statement assigns. Raises Rejected if there is none."""
    column = source.dialect.column(table, name)
    if column is None:
        raise Rejected("invalid_sql", f"The table {table.label} has no column {name}.")
    return column


def require_assignable(table: Table, column: Column, value: Fragment | None, *, is_update: bool) -> None:
    """Raises Rejected if a left-out column gets anything but a constant. None stands for a computed value."""
    if not column.is_hidden:
        return
    subject = f"The column {table.label}.{column.name} is left out"
    if value is None or not value.is_literal:
        raise Rejected("left_out", f"{subject}, so it can be set only to NULL or a constant.")
    linked = {*table.key, *(name for key in table.referenced_by for name in key.parent_columns)}
    if is_update and column.name in linked:
        raise Rejected("left_out", f"{subject} and identifies the row, so it cannot be changed.")


async def _compile(source: RowSource, sql: str) -> None:
    """Get the database's own message for bad SQL. It checks the reader's rights last, and runs nothing."""
    is_sqlite = source.dialect.is_sqlite
    if not is_sqlite:
        await source.session.run("SAVEPOINT remit_compile")
    try:
        await source.session.run(f"EXPLAIN {'QUERY PLAN ' if is_sqlite else ''}{sql}")
    except Rejected as error:
        if error.code != "permission_denied":
            raise
    if not is_sqlite:
        await source.session.run("ROLLBACK TO SAVEPOINT remit_compile")


def _require_writable(statement: Statement, table: Table) -> None:
    verb = statement.action.upper()
    if not table.visible:
        raise Rejected("left_out", f"The table {table.label} is left out.")
    if table.kind != "table":
        raise Rejected("unsupported_table", f"{table.label} is a {table.kind}. Remit writes only to ordinary tables.")
    if statement.action not in table.rights:
        raise Rejected("permission_denied", f"Remit's writer has no {verb} privilege on {table.label}.")
    if table.replaces_rows and statement.action != "delete":
        message = f"{table.label} has an ON CONFLICT REPLACE constraint, which deletes rows without showing them."
        raise Rejected("unsupported_table", message)
    for rule in table.triggers:
        if rule.is_instead and not rule.is_conditional and statement.action in rule.actions:
            message = f"The rule {rule.name} replaces every {verb} on {table.label}. Write the statement that it runs."
            raise Rejected("unsupported_table", message)


async def _require_safe_functions(source: RowSource, statement: Statement, mentioned: Mapping[Name, Table]) -> None:
    """PostgreSQL also reads `x.name` as the call `name(x)`."""
    columns = {name for table in mentioned.values() for name in table.columns}
    calls = statement.text.calls
    if statement.columns is not None and sum(token.text == statement.table for token in statement.text.tokens) == 1:
        calls -= {statement.table}
    fields = {
        (qualifier, name)
        for qualifier, name in statement.text.qualified_names()
        if qualifier and (name in calls or (name not in columns and (qualifier, name) not in mentioned))
    }
    views = [table for table in mentioned.values() if table.kind == "view"]
    elsewhere = Counter(token.text for token in statement.text.tokens)
    elsewhere.subtract(token.text for token in statement.where.tokens)
    for name in await source.catalog.unsafe_functions(source.session, calls, fields, views):
        only_selects_rows = not views and not elsewhere[name]
        if reason := await objection(source, name, only_selects_rows=only_selects_rows):
            raise Rejected(
                "unsafe_function",
                f"The function {name} {reason}, so a write cannot call it, also not through a view. "
                "Get its result with the query tool, and put that in the statement. "
                "If it changes rows, propose those changes as statements.",
            )


def _require_no_way_around_grants(source: RowSource, screened: Screened) -> None:
    """Refuse the uses of left-out data that running the statement's expressions as the reader would not show."""
    statement = screened.statement
    for table in screened.mentioned.values():
        if table.schema in SYSTEM_SCHEMAS:
            raise Rejected("unsupported_table", f"A write cannot use the system table {table.label}.")
        hidden = {source.dialect.name(name) for name in table.hidden}
        is_conflict_target = statement.conflict is not None and bool(hidden & statement.conflict.target.names)
        # SQLite does not ask its authorizer about the columns that a join compares by name.
        named = statement.text.names | {token.text.lower() for token in statement.text.tokens if token.kind == "string"}
        words = statement.text.words
        is_joined = bool(hidden) and ("natural" in words or ("using" in words and bool(hidden & named)))
        if is_conflict_target or (source.dialect.is_sqlite and is_joined):
            raise Rejected("left_out", f"The statement may use a column of {table.label} that is left out.")
