"""Has MySQL itself find where a query reads a TEXT or BLOB column as a number.

It warns of that for the result of CONCAT, but not for such a column, or for any text that COALESCE and the like return.
So a preview runs its query once more, with CONCAT around those calls, and with WITH queries in place of the tables, in
which CONCAT returns those columns. Only the warnings of that run are used.
"""

# ruff: noqa: S608 (names are quoted)

from collections.abc import Collection, Mapping
from typing import Final

from adapters.database.mysql.names import quoted
from adapters.database.mysql.session import MysqlSession
from adapters.database.rows.catalog import Table
from adapters.database.rows.source import RowSource
from adapters.database.statement.text import Fragment, fold, tokenize
from remit import ErrorCode, Rejected

_TRUNCATED_VALUE: Final = 1292
_SILENT_FUNCTIONS: Final = ("coalesce", "ifnull", "greatest", "least", "min", "max")
_BEFORE_CONDITION: Final = ("where", "on", "and", "or", "(", ",")
_AFTER_CONDITION: Final = ("", "and", "or", ")", ",", ";", "where", "order", "limit")


async def conversion_warnings(
    source: RowSource, query: str, statement: Fragment, tables: Collection[Table]
) -> list[str]:
    """Return the warnings of text that is not a number. `query` evaluates the statement's expressions."""
    session = source.session
    assert isinstance(session, MysqlSession)
    watched = {table: names for table in tables if (names := _watched_columns(statement, table))}
    texts = {fold(column.name) for table in tables for column in table.columns.values() if column.is_text}
    if session.is_mariadb or not (watched or _silent_calls(statement, texts)):
        return []
    text = tokenize(_shadowed(source, query, watched) if watched else query, "mysql")
    query = text.substituting((call, f" CONCAT({call})") for call in _silent_calls(text, texts))
    try:
        async with session.stream(query) as rows:
            async for _ in rows:
                pass
    except Rejected as error:
        if error.code == ErrorCode.TIMEOUT:
            raise
        return []  # the query has run on the tables, so it needs something that only they have, such as an index
    return [message for number, message in await session.warnings() if number == _TRUNCATED_VALUE]


def _silent_calls(text: Fragment, columns: Collection[str]) -> list[Fragment]:
    """Return the outermost calls of the silent functions that have one of these columns as an argument."""
    calls = []
    end = 0
    for index in range(len(text)):
        if index < end or text.at(index) not in _SILENT_FUNCTIONS or text.at(index + 1) != "(":
            continue
        call = text[index : index + text[index:].find(")") + 1]
        has_column = any(not argument[-1:].names.isdisjoint(columns) for argument in call[2:-1].split())
        if has_column and text.at(index + len(call)) != "over":
            calls.append(call)
            end = index + len(call)
    return calls


def _shadowed(source: RowSource, query: str, watched: Mapping[Table, Collection[str]]) -> str:
    """Return the query with CONCAT around the watched columns, also in the rows of earlier statements."""
    items = {table: _select_list(table, names) for table, names in watched.items()}
    for table in filter(source.overlay.covers, watched):
        for number in ("", ", remit_row"):
            rows = source.overlaid(table, is_numbered=bool(number))
            query = query.replace(f"({rows})", f"(SELECT {items[table]}{number} FROM ({rows}) AS o)")
    shadows = ", ".join(f"{quoted(table.name)} AS (SELECT {items[table]} FROM {table.sql})" for table in watched)
    unqualified = {(fold(table.schema), fold(table.name)): quoted(table.name) for table in watched}
    return f"WITH {shadows} SELECT * FROM ({tokenize(query, 'mysql').replacing(unqualified)}) AS remit_watched"


def _select_list(table: Table, watched: Collection[str]) -> str:
    items = (f"CONCAT({quoted(name)}) AS {quoted(name)}" if name in watched else quoted(name) for name in table.visible)
    return ", ".join(items)


def _watched_columns(statement: Fragment, table: Table) -> set[str]:
    """Return the columns that the statement may read as numbers. The others keep the use of their indexes."""
    names = {fold(name): name for name in table.visible if table.columns[name].base.endswith(("text", "blob"))}
    if "natural" in statement.words:
        return set(names.values())
    return {
        names[token.text]
        for index, token in enumerate(statement.tokens)
        if token.is_name and token.text in names and not _is_used_as_text(statement, index)
    }


def _is_used_as_text(text: Fragment, index: int) -> bool:
    """Return whether the column at this position is only assigned, searched, or compared with written strings."""
    before = index - 1
    while text.at(before) == ".":
        before -= 2
    operator = text.at(index + 1)
    if text.at(before) == "set" or _word_after_list(text, index) in ("against", "values"):
        return True
    if text.at(before) not in _BEFORE_CONDITION:
        return False
    if operator == "in":
        listed = text[index + 2 :]
        return _has_only_strings(listed[1 : listed.find(")")])
    if operator == "=":
        return _has_only_strings(text[index + 2 : index + 3]) and text.at(index + 3) in _AFTER_CONDITION
    return operator == "like"


def _word_after_list(text: Fragment, index: int) -> str:
    while text.at(index + 1) in (",", "."):
        index += 2
    return text.at(index + 2) if text.at(index + 1) == ")" else ""


def _has_only_strings(text: Fragment) -> bool:
    return all(token.kind == "string" or text.at(index) == "," for index, token in enumerate(text.tokens))
