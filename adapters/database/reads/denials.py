"""Finds the tables and columns for which the database denied a read. Its own message often names no column."""

import re
from collections.abc import Sequence
from typing import Final

from adapters.database.connection.client import Database
from adapters.database.rows.catalog import Table
from adapters.database.rows.dialect import Dialect
from adapters.database.rows.refusals import is_unreadable, why_not_included, why_unreadable
from adapters.database.rows.source import open_catalog
from adapters.database.settings import Settings
from adapters.database.statement.administration import about_effects
from adapters.database.statement.text import Fragment, fold, tokenize
from remit import Rejected, Unavailable

_EXPLAINED_MAX: Final = 3
_PROHIBITED: Final = re.compile(r"access to (?:main\.)?(.+)\.(.+) is prohibited")
"""It names the column behind a view."""
_BEFORE_ALL_COLUMNS: Final = ("select", "distinct", "all", ",", ".")
_NAME_THE_COLUMNS: Final = "Name the columns that you need instead of * or a whole row; the schema tool lists them."
_TEST_FOR_NULL: Final = (
    "A plain SELECT on tables, without views, comments or uncommon functions, can test it with IS NULL or IS NOT NULL."
)


async def explain_denial(database: Database, sql: str, message: str, *, is_certain: bool) -> str:
    """Return sentences about what the statement may not read. They are empty if the catalog does not tell.

    Unless it is certain that the statement was denied, only the columns that it names are explained.
    """
    try:
        text = tokenize(sql, database.settings.kind)
        names = text.qualified_names()
        if prohibited := _PROHIBITED.search(message):
            names |= {("", fold(name)) for name in prohibited.groups()}
        catalog = await open_catalog(database)
        async with database.reading() as session:
            found = await catalog.resolve(session, names)
            own = {name for name in found.values() if name[0] not in Dialect.of(text.kind).system_schemas}
            tables = [await catalog.table(session, name) for name in sorted(own)]
    except Rejected, Unavailable:
        return ""
    return _explanation(database.settings, tables, {name.lower() for _, name in names}, text, is_certain=is_certain)


async def explain_effects(database: Database, sql: str) -> str:
    """Return advice if the query calls a function that may have effects, or else an empty string."""
    try:
        calls = tokenize(sql, database.settings.kind).calls
        catalog = await open_catalog(database)
        async with database.reading() as session:
            unsafe = await catalog.unsafe_functions(session, calls, set(), [])
    except Rejected, Unavailable:
        return ""
    return about_effects(min(unsafe)) if unsafe else ""


def _explanation(
    settings: Settings, tables: Sequence[Table], names: set[str], text: Fragment, *, is_certain: bool
) -> str:
    """Blame what the statement names. Without that, it reaches the columns through `*` or a whole row."""
    closed = [table for table in tables if is_unreadable(settings, table)]
    hidden = [(table, column) for table in tables if table not in closed for column in table.hidden]
    hidden = [(table, column) for table, column in hidden if is_certain or not table.columns[column].is_masked]
    named = [(table, "") for table in closed] + [each for each in hidden if each[1].lower() in names]
    if not (named or is_certain):
        return ""
    blamed = named or hidden
    written = {"", *(name.lower() for _, name in text.qualified_names())}
    sentences = []
    for table, column in blamed[:_EXPLAINED_MAX]:
        explain = why_unreadable if column.lower() in written else why_not_included
        sentences.append(explain(settings, table, column))
    if len(blamed) > _EXPLAINED_MAX:
        sentences.append(f"{len(blamed) - _EXPLAINED_MAX} more cannot be read.")
    has_left_out = any(settings.hides(table.schema, table.name, column) for table, column in hidden)
    if has_left_out and not closed and (not named or selects_all_columns(text)):
        sentences.insert(0, _NAME_THE_COLUMNS)
    if any(column and can_test_for_null(settings, table, column) for table, column in named):
        sentences.append(_TEST_FOR_NULL)
    return " ".join(sentences)


def can_test_for_null(settings: Settings, table: Table, column: str) -> bool:
    """Return False if setup has not seen the hidden column, the allow list lacks it, or row security applies."""
    if settings.read_only and not settings.path:  # on a server, only a writer could read the column
        return False
    name = (table.schema, table.name, column)
    return settings.leaves_out(*name) and settings.allows(*name) and not table.is_filtered


def selects_all_columns(text: Fragment) -> bool:
    """Return whether a select list has `*`."""
    return any(text.at(index) == "*" and text.at(index - 1) in _BEFORE_ALL_COLUMNS for index in range(len(text)))
