"""Writes all rows of a wave to PostgreSQL in one statement.

Each table's rows travel as one JSON array, so the statement's text does not depend on how many there are.
"""

# ruff: noqa: S608 (only names from the schema are interpolated)

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from typing import Final

from sqlalchemy import Table

_VALUE_SQL: Final = {str: "r->>{}", int: "(r->>{})::int8", float: "(r->>{})::float8", bool: "(r->>{})::bool"}


@dataclass(frozen=True, slots=True)
class WriteShape:
    """The shape of a write: an INSERT has only `columns`, a DELETE only `keys`, and an UPDATE both, in that order."""

    table: Table
    columns: tuple[str, ...] = ()
    keys: tuple[str, ...] = ()

    @property
    def is_update(self) -> bool:
        return bool(self.columns and self.keys)


@dataclass(frozen=True, slots=True)
class JsonRows:
    """A parameter that the driver sends as a JSON array of arrays."""

    values: Sequence[tuple[object, ...]]


@cache
def bulk_statement(writes: tuple[WriteShape, ...], result: str = "SELECT {}") -> str:
    """Return SQL that takes one JSON array of rows per write, and selects whether every update matched all its rows.

    A write runs only after the updates before it have matched, so a lost race is not reported as a duplicate row.
    `result` is the final query, with a place for that condition.
    """
    parts, matched = [], "true"
    for number, write in enumerate(writes):
        rows = f"(SELECT data FROM rows{number})"
        parts += [
            f"rows{number} AS (SELECT %s::jsonb AS data)",
            f"write{number} AS ({_write_sql(write, rows, matched)})",
        ]
        if write.is_update:
            matched = f"(SELECT count(*) FROM write{number}) = jsonb_array_length({rows})"
    return f"WITH {', '.join(parts)} {result.format(matched)}"


def _write_sql(write: WriteShape, rows: str, condition: str) -> str:
    table, count = write.table, len(write.columns)
    values = [
        (f'"{name}"', _VALUE_SQL[table.c[name].type.python_type].format(place))
        for place, name in enumerate((*write.columns, *write.keys))
    ]
    source = f"jsonb_array_elements({rows}) r WHERE {condition}"
    if not write.keys:
        names, selected = map(", ".join, zip(*values, strict=True))
        return f"INSERT INTO {table.name} ({names}) SELECT {selected} FROM {source}"
    pairs = [f"{name} = {value}" for name, value in values]
    source = " AND ".join((source, *pairs[count:]))
    if not write.columns:
        return f"DELETE FROM {table.name} USING {source}"
    return f"UPDATE {table.name} SET {', '.join(pairs[:count])} FROM {source} RETURNING 1"
