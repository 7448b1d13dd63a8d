"""Fetches the whole result of a query for an export, which fails where an ordinary read would be cut."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing
from enum import Enum, auto
from itertools import batched
from operator import length_hint
from typing import Final

from adapters.database.connection.session import Row
from remit import Export, Rejected

ROW_CHARS_MAX: Final = 1_000_000
VALUES_MAX: Final = 2_000_000
"""Each value takes memory, however short it is."""
_PAGE_ROWS: Final = 250
_TOO_LARGE: Final = "result_too_large"


class ValueKind(Enum):
    """What the texts of a column stand for. With ANY, numbers are `DecimalText` and a text may be a date."""

    TEXT = auto()
    NUMBER = auto()
    BOOLEAN = auto()
    TEMPORAL = auto()
    ANY = auto()


async def whole_rows(source: AsyncGenerator[Row]) -> list[Row]:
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


async def pages_of(rows: Sequence[Row]) -> AsyncIterator[Sequence[Row]]:
    """Yield the rows a few at a time, and let the worker's other tasks run in between."""
    for page in batched(rows, _PAGE_ROWS, strict=False):
        yield page
        await asyncio.sleep(0)


def checked_length(row: Row) -> int:
    """Return the length of a row's texts and bytes. Raises Rejected if it is too long."""
    length = sum(map(length_hint, row))
    if length > ROW_CHARS_MAX:
        raise row_too_long()
    return length


def row_too_long() -> Rejected:
    """Return the refusal of a row that exceeds ROW_CHARS_MAX."""
    problem = f"Nothing was exported, because a row has more than {ROW_CHARS_MAX:,} characters."
    return Rejected(_TOO_LARGE, f"{problem} Leave out its longest column, or select a part of it with substr().")
