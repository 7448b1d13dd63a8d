"""Bounds the result of a read."""

import json
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from typing import Any, Final

from adapters.database.connection.session import Row, Rows
from adapters.database.settings import Settings

RESULT_BYTES_MAX: Final = 60_000
VALUE_CHARS_MAX: Final = 10_000
CUT: Final = "[cut]"
DATABASE_WARNED: Final = "The database warned: "
"""Begins a note that quotes the database, and must therefore be masked."""
Result = dict[str, Any]


async def bounded_result(source: AsyncGenerator[Row], settings: Settings) -> Result:
    """Return the first rows of a source that yields the column names and then the rows. Say if there are more."""
    async with aclosing(source) as rows:
        return await _first_rows(await anext(rows), rows, settings.read_rows_max)


async def listed_result(found: Rows, settings: Settings) -> Result:
    """Like `bounded_result`, for rows that have been fetched."""
    return await bounded_result(_rows_of(found), settings)


def with_notes(result: Result, notes: Sequence[str]) -> Result:
    """Put notes for the agent before those that the result has."""
    return result | {"note": " ".join([*notes, result.get("note", "")]).strip()} if notes else result


def binary_text(value: bytes, chars_max: int = VALUE_CHARS_MAX) -> str:
    """Return a binary value as a SQL literal, or enough of it to be cut."""
    return f"X'{value[:chars_max].hex().upper()}'"


async def _rows_of(found: Rows) -> AsyncGenerator[Row]:
    for row in (found.columns, *found.rows):
        yield row


async def _first_rows(columns: Row, rows: AsyncGenerator[Row], rows_max: int) -> dict[str, Any]:
    kept: list[list[str | None]] = []
    room = RESULT_BYTES_MAX - json_size(columns)
    notes = {}
    async for row in rows:
        values = _cut(row, VALUE_CHARS_MAX)
        if not kept and json_size(values) > room:
            values = _cut(row, max(1, room // (4 * len(row))))
        room -= json_size(values)
        if kept and (room < 0 or len(kept) == rows_max):
            notes["rows"] = (
                f"Only the first {len(kept)} rows are shown. Add a WHERE, an aggregate, or LIMIT and OFFSET."
            )
            break
        if values != list(row):
            notes["values"] = f"Values that end in {CUT} are incomplete. Read them in parts with substr()."
        kept.append(values)
    result = {"columns": list(columns), "rows": kept}
    return result | {"truncated": " ".join(notes.values())} if notes else result


def _cut(row: Sequence[str | None], chars_max: int) -> list[str | None]:
    return [value[:chars_max] + CUT if value and len(value) > chars_max else value for value in row]


def json_size(value: object) -> int:
    """Return the bytes that a value adds to a JSON list."""
    return len(json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode()) + 1
