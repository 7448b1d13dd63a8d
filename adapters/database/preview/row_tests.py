"""Has the database evaluate a stored expression, such as a constraint or a policy, for rows that are not written."""

# ruff: noqa: S608 (names are quoted, values are escaped as literals, and the expressions come from the catalog)

from collections.abc import Collection, Sequence
from typing import Any

from adapters.database.rows.catalog import Table
from adapters.database.rows.changes import Row, Unknown
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from adapters.database.statement.routine_code import tokens_of
from remit import Rejected


class UntestableRows(Exception):
    """An expression cannot be evaluated for some rows before they are written."""


async def attempt(source: RowSource, query: str) -> list[Any] | Rejected:
    """Run a query that can write nothing, and return its rows or its error. The transaction goes on after either."""
    try:
        return (await source.dialect.run_read_only(source.session, query)).rows
    except Rejected as error:
        return error


def columns_in(source: RowSource, table: Table, expression: str) -> list[str]:
    """Return the columns that an expression may use. A mention of the whole row uses all of them."""
    text = tokens_of(expression, source.dialect.kind)
    if (table.name, "*") in {(text.tokens[index].text, text.at(index + 2)) for index in range(len(text))}:
        return list(table.columns)
    return [name for name in table.columns if source.dialect.name(name) in text.names]


def with_values(rows: Collection[Row], columns: Sequence[str]) -> list[Row]:
    """Return the rows in which all of these columns are known."""
    return [row for row in rows if all(name in row and not isinstance(row[name], Unknown) for name in columns)]


def as_table(source: RowSource, table: Table, rows: Collection[Row], columns: Sequence[str]) -> str:
    """Return a FROM item of these rows that has the table's name."""
    listed = source.listed(table, rows, names=columns or table.visible[:1])
    return f"({listed}) AS {quoted(table.name)}"


async def failing_row(
    source: RowSource, table: Table, rows: Sequence[Row], failure: str, ctes: Sequence[str] = ()
) -> Row | None:
    """Return a row for which the condition `failure` holds. Raises UntestableRows if it cannot rule one out."""
    columns = columns_in(source, table, failure)
    tested = with_values(rows, columns)
    if tested:
        query = f"SELECT remit_row FROM {as_table(source, table, tested, columns)} WHERE {failure} LIMIT 1"
        result = await attempt(source, f"WITH {', '.join(ctes)} {query}" if ctes else query)
        if isinstance(result, Rejected):
            raise UntestableRows
        if result:
            return tested[int(result[0][0])]
    if len(tested) < len(rows):
        raise UntestableRows
    return None
