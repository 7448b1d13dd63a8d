"""What a CSV file and a workbook have in common: numbered lines of cells."""

import json
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from adapters.database.rows.display import shortened
from remit import Rejected

_QUOTED_CHARS_MAX: Final = 40


class StoredValue(NamedTuple):
    """A workbook's cell that is not text. A number has a decimal point, and a time is in ISO 8601."""

    kind: Literal["number", "time", "boolean", "error", "formula"]
    text: str


Cell = str | StoredValue


class Line(NamedTuple):
    """A row, with the number that an editor or a spreadsheet shows for it."""

    number: int
    cells: Sequence[Cell]


def text_of(cell: Cell) -> str:
    """Return a cell's text without the spaces around it."""
    return cell.strip().rstrip("\0") if isinstance(cell, str) else cell.text


def quoted_cell(cell: Cell) -> str:
    """Return the start of a cell for a message."""
    return json.dumps(shortened(text_of(cell), _QUOTED_CHARS_MAX), ensure_ascii=False)


def option(name: str, value: object) -> str:
    """Return an option as an agent writes it."""
    return f'`"{name}": {json.dumps(value, ensure_ascii=False)}`'


def unreadable(message: str) -> Rejected:
    """Return the refusal of a file that its options do not fit."""
    return Rejected("file_unreadable", message)


def too_large(message: str) -> Rejected:
    """Return the refusal of a file that exceeds a limit."""
    return Rejected("file_too_large", message)
