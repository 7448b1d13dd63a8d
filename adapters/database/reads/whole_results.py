"""Fetches the whole result of a query for an export, which fails where an ordinary read would be cut."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from enum import Enum, auto
from typing import Final

from adapters.database.connection.session import Row
from remit import Export, Rejected

ROW_CHARS_MAX: Final = 1_000_000
VALUES_MAX: Final = 2_000_000
"""Each value takes memory, however short it is."""
_TOO_LARGE: Final = "result_too_large"


class ValueKind(Enum):
    """What the texts of a column stand for. With ANY, numbers are `DecimalText` and a text may be a date."""

    TEXT = auto()
    NUMBER = auto()
    BOOLEAN = auto()
    TEMPORAL = auto()
    ANY = auto()


async def whole_rows(source: AsyncGenerator[Row, None]) -> list[Row]:
    """Return all the rows. Raises Rejected at the first one that is beyond a limit."""
    rows: list[Row] = []
    size = 0
    async with aclosing(source):
        async for row in source:
            rows.append(row)
            size += checked_length(row)
            Export.check_size(len(rows), size)
            if len(rows) * len(row) > VALUES_MAX:
                problem = f"Nothing was exported, because the result has more than {VALUES_MAX:,} values."
                raise Rejected(_TOO_LARGE, f"{problem} Select fewer columns, or export it in parts.")
    return rows


def checked_length(row: Sequence[str | None]) -> int:
    """Return the characters of a row. Raises Rejected if it has too many."""
    length = sum(map(len, filter(None, row)))
    if length > ROW_CHARS_MAX:
        raise row_too_long()
    return length


def row_too_long() -> Rejected:
    """Return the refusal of a row that exceeds ROW_CHARS_MAX."""
    problem = f"Nothing was exported, because a row has more than {ROW_CHARS_MAX:,} characters."
    return Rejected(_TOO_LARGE, f"{problem} Leave out its longest column, or select a part of it with substr().")
