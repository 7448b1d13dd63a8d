"""Sends a column's values as one array, which PostgreSQL parses much faster than a list of rows."""

from collections.abc import Sequence
from typing import Any, Final

from adapters.database.rows.catalog import Column
from adapters.database.settings import literal

_INTEGER_TYPES: Final = ("smallint", "integer", "bigint")


def unnested(column: Column, values: Sequence[Any]) -> str:
    """Return a select item that makes a row of each value."""
    return f"CAST(unnest({array_of(column, values)}) AS {column.base})"


def array_of(column: Column, values: Sequence[Any]) -> str:
    """Return an array whose elements can be cast to the column's type. Integers are parsed without a detour."""
    element = column.base if column.base in _INTEGER_TYPES else "text"
    return f"CAST({literal(_as_array(values))} AS {element}[])"


def _as_array(values: Sequence[Any]) -> str:
    """Return the text of an array. PostgreSQL's text cannot hold NUL, so that can stand between the values."""
    joined = "" if None in values else "\0".join(values)
    if joined and joined.count("\0") == len(values) - 1:
        elements = _as_element(joined).replace("\0", '","')
    else:
        elements = ",".join(["NULL" if value is None else _as_element(value) for value in values])
    return f"{{{elements}}}"


def _as_element(value: str) -> str:
    return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
