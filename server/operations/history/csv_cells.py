"""Writes CSV in which a spreadsheet evaluates nothing, and NULL and numbers differ from text."""

import csv
import io
import json
import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from execution.core.calls.changes import Change, DecimalText
from execution.text.invisible_chars import escape_invisible
from execution.text.spreadsheet import inert_text, is_rounded

_NULL: Final = "NULL"


def as_spreadsheet(rows: Iterable[Iterable[object]]) -> bytes:
    """Return finished cells as UTF-8 with a byte order mark, which Excel needs to detect the encoding."""
    text = io.StringIO()
    csv.writer(text, quoting=csv.QUOTE_ALL).writerows(rows)
    return text.getvalue().encode("utf-8-sig")


def text_cell(value: str) -> str:
    """Return text that a spreadsheet shows as it is, with its invisible characters spelled out."""
    return inert_text(escape_invisible(value, keep="\n"))


def value_cell(value: object) -> str:
    """Return a null, a number or a truth value as it is. Text that looks like one gets an apostrophe."""
    if value is None:
        return _NULL
    text = value if isinstance(value, str) else json.dumps(value)
    if isinstance(value, int | DecimalText):
        return f"'{text}" if is_rounded(text) else text
    if isinstance(value, float) and math.isfinite(value):
        return text
    escaped = text_cell(text)
    return f"'{escaped}" if escaped.strip().upper() == _NULL else escaped


def csv_fields(change: Change) -> Iterator[tuple[str, str, str]]:
    """Yield each field's name and the cells of its values. An empty cell means that the field is not on that side."""
    before, after = as_fields(change.before), as_fields(change.after)
    for name in {**before, **after}:
        old, new = (value_cell(side[name]) if name in side else "" for side in (before, after))
        yield name, old, new


def as_fields(value: str | Mapping[str, Any] | None) -> Mapping[str, Any]:
    """Return one side of a change by field. A text is the single field `text`."""
    return {"text": value} if isinstance(value, str) else value or {}
