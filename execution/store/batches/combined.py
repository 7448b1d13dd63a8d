"""Turns many executions of one query into a single statement, whose rows say which execution they belong to."""

# ruff: noqa: S608 (only compiled statements are interpolated)

from collections.abc import Hashable, Iterator, Sequence
from functools import lru_cache
from typing import Any, Final

from sqlalchemy import Connection

from execution.store.batches.read_ahead import Results, distribute_rows, for_each_values_sql
from execution.store.connection import Statement
from execution.store.sql import bulk
from execution.store.sql.statements import fetch_each

_SQLITE_SIZES: Final = (4, 10, 20, 50, 100, 200, 500)
"""How many queries a statement has room for. Each size is parsed once, and SQLite allows no more than 500."""
_SQLITE_PARAMETERS_MAX: Final = 32_766
_CASTS: Final = ((str, ""), (bool, "::bool"), (int, "::int8"), (float, "::float8"))
"""How PostgreSQL reads a value from JSON. A bool is also an int, so it comes first."""


def fetch_combined(conn: Connection, queries: Sequence[Statement]) -> list[list[Any]]:
    """Return each query's rows, with one statement for each distinct SQL text. On PostgreSQL that is one round trip."""
    results: Results = {query: [] for query in queries}
    groups = list(_groups(conn, list(results)))
    combined = [_combine(conn, group) for group in groups]
    for group, rows in zip(groups, fetch_each(conn, combined), strict=True):
        distribute_rows(group, rows, results)
    return [results[query] for query in queries]


def _groups(conn: Connection, queries: Sequence[Statement]) -> Iterator[list[Statement]]:
    by_shape: dict[Hashable, list[Statement]] = {}
    is_sqlite = conn.dialect.name == "sqlite"
    for sql, values in queries:
        shape = sql if is_sqlite else (sql, *map(_kind_of, values))
        by_shape.setdefault(shape, []).append((sql, values))
    for group in by_shape.values():
        most = _sqlite_sizes(len(group[0][1]))[-1] if is_sqlite else len(group)
        for start in range(0, len(group), most):
            yield group[start : start + most]


def _kind_of(value: object) -> Hashable:
    """A value that JSON cannot carry is a kind of its own, so it is the same throughout its group."""
    cast = _cast_of(value)
    return (value,) if cast is None else cast


def _cast_of(value: object) -> str | None:
    return next((cast for type_, cast in _CASTS if isinstance(value, type_)), None)


def _combine(conn: Connection, group: Sequence[Statement]) -> Statement:
    if len(group) == 1:
        return group[0]
    if conn.dialect.name == "sqlite":
        return _as_union(group)
    return _as_lateral_join(group)


def _sqlite_sizes(parameters: int) -> list[int]:
    fitting = [size for size in _SQLITE_SIZES if size * (parameters + 1) <= _SQLITE_PARAMETERS_MAX]
    return fitting or [1]


def _as_union(group: Sequence[Statement]) -> Statement:
    """SQLite has no lateral join, so the query is repeated. A limit of 0 switches off the places that are not used."""
    sql, first_values = group[0]
    size = next(size for size in _sqlite_sizes(len(first_values)) if size >= len(group))
    parameters: list[Any] = []
    for _, values in group:
        parameters += (*values, -1)
    parameters += (*first_values, 0) * (size - len(group))
    return _union_sql(sql, size), tuple(parameters)


@lru_cache(maxsize=128)
def _union_sql(sql: str, size: int) -> str:
    """The LIMIT also keeps SQLite from dropping the query's ORDER BY.

    Recent versions of SQLite parse a statement again whenever a bare parameter of LIMIT is bound. A plus prevents that.
    """
    parts = (f"SELECT {number}, * FROM (SELECT * FROM ({sql}) LIMIT ?)" for number in range(1, size + 1))
    return " UNION ALL ".join(parts).replace("LIMIT ?", "LIMIT +?")


def _as_lateral_join(group: Sequence[Statement]) -> Statement:
    """A value that all the queries share stays a parameter, because the planner may need it to choose an index."""
    casts: list[str | None] = []
    shared = []
    varying = []
    for column in zip(*(values for _, values in group), strict=True):
        if len(set(column)) == 1:
            casts.append(None)
            shared.append(column[0])
        else:
            casts.append(_cast_of(column[0]))
            varying.append(column)
    rows = bulk.JsonRows(tuple(zip(*varying, strict=True)))
    return for_each_values_sql(group[0][0], tuple(casts)), (rows, *shared)
