"""A table that a connector's read exports as a CSV file."""

import csv
import io
import re
from collections import UserString
from collections.abc import Collection, Iterable, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, date, datetime, time
from itertools import batched
from numbers import Number
from typing import ClassVar, Final

from execution.core.calls.changes import DecimalText
from execution.core.exported_file import ExportedFile
from execution.intents.model import Rejected
from execution.intents.redaction import contains_secret, mask_secrets
from execution.text.spreadsheet import inert_text, is_rounded

_NUMBER: Final = re.compile(r"(?P<whole>-?(?:0|[1-9][0-9]*+))(?:\.[0-9]++)?(?:e[+-]?[0-9]{1,3})?", re.IGNORECASE)
_BATCH_ROWS: Final = 500
_IN_UTC: Final = 'Times with a zone were converted to UTC, and the names of their columns end in "(UTC)".'


@dataclass(frozen=True)
class Export:
    """What a `Read` returns to give its result to the agent's person as a CSV file. The agent gets the row count.

    Args:
        columns: The names in the first line.
        rows: Each has a value for every column. Numbers, `DecimalText`, booleans, dates and times stay usable in a
            spreadsheet. None becomes an empty cell, and any other value stays text. Remit iterates in a thread.
        note: What the agent and the person should know about the rows.

    Example::

        return remit.Export(["order", "total"], [[order.id, remit.DecimalText(order.total)] for order in orders])
    """

    ROWS_MAX: ClassVar[int] = 100_000
    BYTES_MAX: ClassVar[int] = 25 * 2**20

    columns: Sequence[str]
    rows: Iterable[Sequence[object]]
    _: KW_ONLY
    note: str = ""

    @classmethod
    def check_size(cls, rows: int, size: int) -> None:
        """Raise `Rejected` if a file of so many rows or bytes is too large. Call it to stop fetching early."""
        if rows > cls.ROWS_MAX or size > cls.BYTES_MAX:
            limit = f"{cls.ROWS_MAX:,} rows" if rows > cls.ROWS_MAX else f"{cls.BYTES_MAX // 2**20} MiB"
            problem = f"Nothing was exported, because the result has more than {limit}."
            raise Rejected("result_too_large", f"{problem} Export it in parts, such as one for each month.")


def as_file(export: Export, secrets: Collection[str]) -> ExportedFile:
    """Write the table without these secrets, in UTF-8 with the byte order mark that Excel needs. Raises Rejected."""
    parts = []
    in_utc: set[int] = set()
    count = 0
    size = 0
    for batch in batched(export.rows, _BATCH_ROWS, strict=False):
        for row in batch:
            in_utc.update(at for at, value in enumerate(row) if isinstance(value, datetime) and value.tzinfo)
        parts.append(_lines(batch, secrets))
        count += len(batch)
        size += len(parts[-1])
        Export.check_size(count, size)
    names = [f"{name} (UTC)" if at in in_utc else name for at, name in enumerate(export.columns)]
    content = b"".join(["".encode("utf-8-sig"), _lines([names], secrets), *parts])
    Export.check_size(count, len(content))
    note = f"{export.note} {_IN_UTC}".strip() if in_utc else export.note
    return ExportedFile(content=content, rows=count, note=mask_secrets(note, secrets))


def _lines(rows: Sequence[Sequence[object]], secrets: Collection[str]) -> bytes:
    if contains_secret(rows, secrets):
        rows = [[_without_secrets(value, secrets) for value in row] for row in rows]
    text = io.StringIO()
    writer = csv.writer(text, quoting=csv.QUOTE_STRINGS)
    for row in rows:
        cells = list(map(_cell, row))
        writer.writerow([""] if cells == [None] else cells)  # an empty line would be no row
    return text.getvalue().encode(errors="replace")


def _without_secrets(value: object, secrets: Collection[str]) -> object:
    return mask_secrets(str(value), secrets) if contains_secret(value, secrets) else value


def _cell(value: object) -> object:
    """Return a `str` for text, which is the only kind of value that gets quotes."""
    if type(value) is str:
        return inert_text(value)
    if isinstance(value, datetime) and value.tzinfo:  # spreadsheets know no offsets
        try:
            return value.astimezone(UTC).replace(tzinfo=None)
        except OverflowError:
            return inert_text(str(value))
    if value is None or isinstance(value, bool | date | time):
        return value
    text = str(value)
    number = _NUMBER.fullmatch(text) if isinstance(value, DecimalText | Number) else None
    if number and not is_rounded(number["whole"]):  # as text, a long fraction would be missing from a sum
        return UserString(text)
    return inert_text(text)
