"""Reads a few other rows of a table, with which a changed row is compared. No query reads a large table to its end."""

# ruff: noqa: S608 (names are quoted, and values are escaped as literals)

from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from adapters.database.connection.rounds import ask
from adapters.database.review.labels import name_columns
from adapters.database.review.telling_columns import readable_columns
from adapters.database.rows.catalog import Name, Table
from adapters.database.rows.changes import Row, RowChange, known, pick
from adapters.database.rows.dialect import column_list
from adapters.database.rows.source import RowSource
from adapters.database.settings import quoted
from remit import Rejected

_SEARCHED_ROWS_MAX: Final = 10_000
_NAMESAKES_MAX: Final = 5
_SAMPLE_ROWS_MAX: Final = 100
_VALUE_CHARS_MAX: Final = 300
_USUAL_SHARE: Final = 0.9
_USUAL_ROWS_MIN: Final = 5


async def read_namesakes(source: RowSource, change: RowChange) -> list[Row]:
    """Return some other rows with this row's name. For a new row without a name, return rows with its values."""
    return await _read_alike(source, change.table, change.before or change.row, _compared_columns(change))


async def read_parent_namesakes(source: RowSource, table: Table, row: Row) -> list[Row]:
    """Like `read_namesakes` for a row to which a change refers."""
    names = name_columns(table, row)
    return await _read_alike(source, table, row, names) if set(names) <= set(readable_columns(table)) else []


async def _read_alike(source: RowSource, table: Table, row: Row, names: list[str]) -> list[Row]:
    key = table.visible_key
    values = known(map(row.get, names))
    if not (key and names and values) or max(map(len, values)) > _VALUE_CHARS_MAX:
        return []
    searched = f"SELECT {column_list(list(dict.fromkeys((*key, *names))))} FROM {table.sql} LIMIT {_SEARCHED_ROWS_MAX}"
    is_alike = source.dialect.among([table.columns[name] for name in names], [values])
    keys = f"SELECT {column_list(key)} FROM ({searched}) AS s WHERE {is_alike} LIMIT {_NAMESAKES_MAX + 1}"
    same_key = " AND ".join(f"t.{quoted(name)} = v.{quoted(name)}" for name in key)
    columns = ", ".join(source.select_list(table, table.visible, "t"))
    query = f"SELECT {columns} FROM ({keys}) AS v {source.dialect.lookup_join} {table.sql} AS t ON {same_key}"
    with suppress(Rejected):  # some types have no equality
        found = [source.decode(table.visible, each) for each in (await ask(source.session, query)).rows]
        return [each for each in found if pick(each, key) != tuple(map(row.get, key))]
    return []


def _compared_columns(change: RowChange) -> list[str]:
    table = change.table
    row = change.before or change.row
    readable = [name for name in readable_columns(table) if isinstance(row.get(name), str)]
    names = name_columns(table, row)
    if names or change.action != "insert":
        return names if set(names) <= set(readable) else []
    given = [name for name in change.written if name not in table.key and row.get(name) is not None]
    return given if len(given) > 1 and set(given) <= set(readable) else []


async def has_one_row(source: RowSource, name: Name) -> bool:
    """Whether a table has a single row, so that a reference to it tells no rows apart."""
    with suppress(Rejected):
        table = await source.table(name)
        return len((await ask(source.session, f"SELECT 1 FROM {table.sql} LIMIT 2")).rows) == 1
    return False


async def read_sample(source: RowSource, table: Table, columns: list[str]) -> list[Row]:
    """Return these columns of some rows."""
    query = f"SELECT {', '.join(source.select_list(table, columns))} FROM {table.sql} LIMIT {_SAMPLE_ROWS_MAX}"
    with suppress(Rejected):
        return [source.decode(columns, each) for each in (await ask(source.session, query)).rows]
    return []


async def read_unusual_nulls(source: RowSource, changes: Sequence[RowChange]) -> list[str]:
    """Return the columns that all of these new rows leave null, and that nearly all rows of a sample fill."""
    table = changes[0].table
    names = [name for name in readable_columns(table) if all(each.row.get(name, "") is None for each in changes)]
    if not names:
        return []
    counts = ", ".join(f"count({quoted(name)})" for name in names)
    query = (
        f"SELECT count(*), {counts} FROM (SELECT {column_list(names)} FROM {table.sql} LIMIT {_SAMPLE_ROWS_MAX}) AS s"
    )
    with suppress(Rejected):
        total, *filled = map(int, (await ask(source.session, query)).rows[0])
        needed = max(total * _USUAL_SHARE, _USUAL_ROWS_MIN)
        return [name for name, count in zip(names, filled, strict=True) if count >= needed]
    return []
