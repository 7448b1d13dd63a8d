"""Turns the whole, masked result of a query into an export, whose numbers and dates a spreadsheet can use."""

import re
from datetime import date, datetime, time
from typing import Final

from adapters.database.reads.results import Result
from adapters.database.reads.whole_results import ValueKind
from remit import DecimalText, Export

_DATE: Final = r"\d{4}-\d\d-\d\d"
_TIME: Final = r"(?!24)\d\d:\d\d:\d\d(?:\.\d{1,6})?"
"""Python would read 24:00:00 as 00:00:00, and drop further digits."""
_TEMPORAL: Final = re.compile(rf"(?P<date>{_DATE})|(?P<time>{_TIME})|(?P<moment>{_DATE}[ T]{_TIME}(?:Z|[+-][\d:]+)?)")
_PARSERS: Final = {"date": date.fromisoformat, "time": time.fromisoformat, "moment": datetime.fromisoformat}
_BOOLEANS: Final = {"t": True, "f": False}


def as_export(result: Result) -> Export:
    """Return the export of what a reader has fetched for one."""
    kinds = result["kinds"]
    rows = (list(map(_typed, row, kinds)) for row in result["rows"])
    return Export(result["columns"], rows, note=result.get("note", ""))


def _typed(text: str | None, kind: ValueKind) -> object:
    """A value that does not fit its kind, such as a mask or `infinity`, stays text."""
    if text is None or kind is ValueKind.TEXT:
        return text
    if kind is ValueKind.NUMBER:
        return DecimalText(text)
    if kind is ValueKind.BOOLEAN:
        return _BOOLEANS.get(text, text)
    match = _TEMPORAL.fullmatch(text)
    if match is None:
        return text
    try:
        return _PARSERS[match.lastgroup or ""](text)
    except ValueError:
        return text
