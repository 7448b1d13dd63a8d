"""Refuses a statement that the writer must not run, before any of it is evaluated."""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from functools import cached_property
from typing import ClassVar

from adapters.database.connection.rounds import ask_all, together
from adapters.database.parts import Part
from adapters.database.privacy.masks import refuse_pseudonyms
from adapters.database.rows.catalog import Column, Name, Table
from adapters.database.rows.refusals import why_unreadable
from adapters.database.rows.source import RowSource
from adapters.database.settings import Settings
from adapters.database.statement.administration import about_effects
from adapters.database.statement.clauses import Malformed, OnlyQuery, Statement
from adapters.database.statement.routine_code import references
from adapters.database.statement.text import Fragment
from remit import ErrorCode, Rejected


@dataclass(frozen=True)
class Screened:
    """A statement, its table, and every relation that one of its names may refer to.

    Attributes:
        is_checked: The database has also tested its expressions against the reader's grants.
    """

    statement: Statement
    table: Table
    mentioned: Mapping[Name, Table]
    is_checked: bool = False

    @cached_property
    def read_tables(self) -> Sequence[Table]:
        """The relations in which it searches. A column or an alias can have a relation's name too."""
        used = [(each.schema, each.name) for each in references(self.statement.text) if each.use == "select"]
        tables = [self.mentioned[name] for name in used if name in self.mentioned]
        own = [] if self.statement.action == "insert" else [self.table]
        return list(dict.fromkeys([*own, *tables]))


class StatementChecks(Part):
    """The steps of `screen` that differ between databases."""

    explain: ClassVar[str] = "EXPLAIN"
    reader_errors: ClassVar[tuple[str, ...]] = (ErrorCode.PERMISSION_DENIED,)
    """The codes that the reader gets for explaining a valid write."""
    checks_joined_columns: ClassVar[bool] = True
    """Whether the reader's rights are checked for the columns that a join compares by name."""

    def __init__(self, source: RowSource) -> None:
        self.source = source

    async def parse(self, sql: str) -> Statement:
        """Divide a statement into its clauses. Raises Rejected."""
        return await asyncio.to_thread(self.source.dialect.parse, sql)

    async def compile(self, sql: str) -> None:
        """Raises Rejected with the database's own message for bad SQL. It runs nothing."""
        try:
            await ask_all(self.source.session, [f"{self.explain} {sql}"], is_isolated=True)
        except Rejected as error:
            if error.code not in self.reader_errors:
                raise

    async def objection(self, function: str, *, only_selects_rows: bool) -> str:
        """Return why a write cannot call a function that the catalog calls unsafe. Empty if it can after all."""
        return "may write, or read more than a preview can"

    def may_use_unchecked(self, text: Fragment, hidden: Set[str]) -> bool:
        """Whether a statement may use these left-out columns in a way that the database does not check."""
        if self.checks_joined_columns:
            return False
        if "natural" in text.words:
            return bool(hidden)
        named = text.names | {token.text.lower() for token in text.tokens if token.kind == "string"}
        return "using" in text.words and bool(hidden & named)


async def screen(source: RowSource, sql: str, check: Callable[[Screened], Awaitable[None]] | None = None) -> Screened:
    """Parse and check a statement. Raises Rejected. `check` tests its expressions, without evaluating them."""
    checks = StatementChecks.of(source.dialect.kind)(source)
    try:
        statement = await checks.parse(sql)
    except Malformed:
        await checks.compile(sql)
        raise
    except OnlyQuery as error:
        if unsafe := await source.catalog.unsafe_functions(source.session, set(error.calls), set(), []):
            raise Rejected(error.code, f"SELECT is refused. {about_effects(min(unsafe))}") from None
        raise
    refuse_pseudonyms(source.session.settings, statement.sql)
    resolved = await source.catalog.resolve(source.session, statement.text.qualified_names())
    tables = await source.tables(resolved.values())
    mentioned = {given: tables[name] for given, name in resolved.items()}
    table = mentioned.get((statement.schema, statement.table))
    await require_safe_functions(source, statement, mentioned)
    if table is None:
        await checks.compile(statement.sql)
        raise Rejected(ErrorCode.INVALID_SQL, f"The table {statement.table} does not exist.")
    _require_writable(source.session.settings, statement, table)
    screened = Screened(statement, table, mentioned, is_checked=check is not None)

    async def require_readable() -> None:
        _require_no_way_around_grants(checks, screened)
        if check:
            await check(screened)

    await together(source.session, [checks.compile(statement.sql), require_readable()], is_isolated=True)
    return screened


def writable_column(source: RowSource, table: Table, name: str) -> Column:
    """Return the column that a statement assigns. Raises Rejected if there is none."""
    column = source.dialect.column(table, name)
    if column is None:
        raise Rejected(ErrorCode.INVALID_SQL, f"The table {table.label} has no column {name}.")
    return column


def require_assignable(table: Table, column: Column, value: Fragment | None, *, is_update: bool) -> None:
    """Raises Rejected if a left-out column gets anything but a constant. None stands for a computed value."""
    if not column.is_hidden:
        return
    subject = f"The column {table.label}.{column.name} is left out"
    if value is None or not value.is_literal:
        raise Rejected(ErrorCode.LEFT_OUT, f"{subject}, so it can be set only to NULL or a constant.")
    linked = {*table.key, *(name for key in table.referenced_by for name in key.parent_columns)}
    if is_update and column.name in linked:
        raise Rejected(ErrorCode.LEFT_OUT, f"{subject} and identifies the row, so it cannot be changed.")


def _require_writable(settings: Settings, statement: Statement, table: Table) -> None:
    verb = statement.action.upper()
    if not table.visible:
        raise Rejected(ErrorCode.LEFT_OUT, why_unreadable(settings, table))
    if table.kind != "table":
        raise Rejected("unsupported_table", f"{table.label} is a {table.kind}. Remit writes only to ordinary tables.")
    if statement.action not in table.rights:
        raise Rejected(ErrorCode.PERMISSION_DENIED, f"Remit's writer has no {verb} privilege on {table.label}.")
    if table.replaces_rows and statement.action != "delete":
        message = f"{table.label} has an ON CONFLICT REPLACE constraint, which deletes rows without showing them."
        raise Rejected("unsupported_table", message)
    for rule in table.triggers:
        if rule.is_instead and not rule.is_conditional and statement.action in rule.actions:
            message = f"The rule {rule.name} replaces every {verb} on {table.label}. Write the statement that it runs."
            raise Rejected("unsupported_table", message)


async def require_safe_functions(source: RowSource, statement: Statement, mentioned: Mapping[Name, Table]) -> None:
    """Refuse the functions that may write. A database may also read `x.name` as the call `name(x)`."""
    checks = StatementChecks.of(source.dialect.kind)(source)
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
        if reason := await checks.objection(name, only_selects_rows=only_selects_rows):
            raise Rejected(
                "unsafe_function",
                f"The function {name} {reason}, so a write cannot call it, also not through a view. "
                "Get its result with the query tool, and put that in the statement. "
                "If it changes rows, propose those changes as statements. For other effects, give the SQL to a person.",
            )


def _require_no_way_around_grants(checks: StatementChecks, screened: Screened) -> None:
    """Refuse the uses of left-out data that running the statement's expressions as the reader would not show."""
    statement = screened.statement
    for table in screened.mentioned.values():
        if table.schema in checks.source.dialect.system_schemas:
            raise Rejected("unsupported_table", f"A write cannot use the system table {table.label}.")
        hidden = {checks.source.dialect.name(name) for name in table.hidden}
        is_conflict_target = statement.conflict is not None and bool(hidden & statement.conflict.target.names)
        if is_conflict_target or checks.may_use_unchecked(statement.text, hidden):
            raise Rejected(ErrorCode.LEFT_OUT, f"The statement may use a column of {table.label} that is left out.")
