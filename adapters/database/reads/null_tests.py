"""Lets a query ask whether a left-out column is NULL.

Only the writer can read such a column, so the query runs in a read-only transaction of the writer. Two checks come
first. The reader must be allowed the same query without those tests. And the query must be so plain that nothing in
it, such as a function, a view or a system table, can depend on who runs it.
"""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Final, NamedTuple

from adapters.database.connection.client import Database
from adapters.database.privacy.known_secrets import KnownSecrets
from adapters.database.privacy.secret_sources import finder_of
from adapters.database.reads.denials import can_test_for_null, selects_all_columns
from adapters.database.reads.reader import Reader
from adapters.database.reads.results import Result
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.refusals import is_unreadable
from adapters.database.rows.source import open_catalog
from adapters.database.settings import Settings
from adapters.database.statement.text import Fragment, tokenize
from remit import Rejected

_MENTIONS_TEST: Final = re.compile(r"\b(null|count)\b", re.I)
_AMBIGUOUS_SYNTAX: Final = re.compile(r"[\\$&#@]|--|/\*")
"""With escapes, comments and variables, the database might see names that Remit does not."""
_BEFORE_CONDITION: Final = frozenset(
    {"select", "distinct", "where", "and", "or", "not", "on", "having", "when", "then", "else", "(", ","}
    | {"order", "group", "partition", "by"}
)
_CALLS: Final = (
    _BEFORE_CONDITION
    | {"as", "from", "join", "in", "exists", "any", "all", "union", "except", "intersect", "over", "filter", "between"}
    | {"count", "sum", "min", "max", "avg", "bool_and", "bool_or", "round", "cast", "coalesce", "nullif", "if"}
    | {"lower", "upper", "length", "now", "date", "datetime", "date_trunc", "extract", "year", "month", "strftime"}
)
_ANY_CONDITION: Final = "((SELECT 1) = 1)"
"""A planner could drop the conditions beside a constant, together with their privilege checks."""


class _Test(NamedTuple):
    """`IS NULL`, `IS NOT NULL` or `count()` of a column. Parentheses keep an operator from getting the column."""

    place: Fragment
    column: str
    condition: str
    template: str = "{}"


async def read_with_null_tests(reader: Reader, sql: str, known: KnownSecrets) -> Result | None:
    """Run a query that uses left-out columns only in tests for NULL. Return None for any other query."""
    database = reader.database
    if not (database.settings.leave_out and _MENTIONS_TEST.search(sql)) or _AMBIGUOUS_SYNTAX.search(sql):
        return None
    try:
        text = tokenize(sql, database.settings.kind)
        tests = list(_tests(text))
        tables = await _plain_tables(database, text) if tests else []
        testable = _testable_columns(database.settings, tables)
        if not (tests := [test for test in tests if test.column in testable]):
            return None
        without_tests = text.substituting((test.place, test.template.format(_ANY_CONDITION)) for test in tests)
        if _may_use_hidden(tokenize(without_tests, text.kind), tables):
            return None
        async with database.reading() as session:
            if database.replica:  # the writer uses the primary, which may have newer secrets
                await finder_of(database).learn(session, sql, known)
            await reader.query(session, without_tests, reader.parse_explain(f"EXPLAIN {without_tests}"))
    except Rejected:
        return None
    checked = text.substituting((test.place, test.template.format(test.condition)) for test in tests)
    async with database.reading_hidden(database.settings.read_timeout_s) as session:
        return await reader.query(session, checked, None, is_masked=True)


def _tests(text: Fragment) -> Iterator[_Test]:
    for start in range(1, len(text)):
        if text.at(start - 1) not in _BEFORE_CONDITION or not text.tokens[start].is_name:
            continue
        end = start + 1
        while text.at(end) == "." and end + 1 < len(text) and text.tokens[end + 1].is_name:
            end += 2
        column = text.tokens[end - 1].text.lower()
        null = end + 1 + (text.at(end + 1) == "not")
        if text.at(end) == "is" and text.at(null) == "null":
            yield _Test(text[start : null + 1], column, f"({text[start : null + 1]})")
        elif (text.at(start - 2), text.at(start - 1), text.at(end)) == ("count", "(", ")"):
            yield _Test(text[start:end], column, f"({text[start:end]} IS NOT NULL)", "CASE WHEN {} THEN 1 END")


async def _plain_tables(database: Database, text: Fragment) -> list[Table]:
    """Return the query's tables, or none if its result may depend on the login."""
    if text.at(0) not in ("select", "with", "(") or not text.calls <= _CALLS:
        return []
    catalog = await open_catalog(database)
    async with database.reading() as session:
        resolved = await catalog.resolve(session, text.qualified_names())
        tables = {given: await catalog.table(session, name) for given, name in resolved.items()}
        if await catalog.unsafe_functions(session, text.calls, (), ()) or _may_call_field(text, tables):
            return []
    system_schemas = Dialect.of(text.kind).system_schemas
    for table in tables.values():
        is_ordinary = table.kind == "table" and table.schema not in system_schemas
        if not is_ordinary or table.is_filtered or is_unreadable(database.settings, table):
            return []
    return list(tables.values())


def _may_call_field(text: Fragment, tables: Mapping[Name, Table]) -> bool:
    """PostgreSQL can read `x.name` as the call `name(x)`."""
    columns = {column.lower() for table in tables.values() for column in table.columns}
    return any(
        name in text.calls or (name.lower() not in columns and (qualifier, name) not in tables)
        for qualifier, name in text.qualified_names()
        if qualifier
    )


def _testable_columns(settings: Settings, tables: Collection[Table]) -> set[str]:
    """A name counts only if it can be tested in each table that hides it."""
    hidden = [(table, column) for table in tables for column in table.hidden]
    closed = {column.lower() for table, column in hidden if not can_test_for_null(settings, table, column)}
    return {column.lower() for _, column in hidden} - closed


def _may_use_hidden(text: Fragment, tables: Collection[Table]) -> bool:
    hidden = {column.lower() for table in tables for column in table.hidden}
    return selects_all_columns(text) or not hidden.isdisjoint(name.lower() for name in text.names)
