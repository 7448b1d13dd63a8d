"""Turns a cell of a query's result, or a condition that its row meets, into what it says of a stored value.

Each function returns the values that the column or member may have had, or nothing if the read does not tell.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any, Final

from adapters.database.reads.results import CUT
from adapters.database.rows.catalog import Column
from adapters.database.stale_reads import spelling
from adapters.database.stale_reads.documents import (
    NOT_JSON,
    Path,
    form_of,
    is_container,
    is_within,
    member_at,
    parse_document,
)
from adapters.database.stale_reads.syntax import Constant
from adapters.database.stale_reads.views import View
from remit import CREDENTIAL_MASK

_TRUTHS: Final = {"1": "true", "0": "false", "t": "true", "f": "false"}
_AS_NUMBERS: Final = {"true": "1", "false": "0"}
_WHOLE_NUMBER: Final = re.compile(r"-?\d{1,6}|true|false")
"""What every numeric type keeps."""
_INTEGER: Final = re.compile(r"-?\d+")
_WORD: Final = re.compile(r"[A-Za-z][\w -]*", re.ASCII)
_ALTERED_BY_CONVERSION: Final = re.compile(r"blob|binary|^bit|^float|geo|point|line|polygon|xml|year|money", re.I)
_SCALAR_CHARS_MAX: Final = 500


def may_be_fallback(cell: str, view: View) -> bool:
    """Whether the cell may be what `coalesce` shows for NULL. The database may complete a date or a number."""
    fallback = view.fallback.text if view.fallback else None
    if fallback is None:
        return False
    if cell == fallback[: view.length] or not set(_member_forms(cell)).isdisjoint(_member_forms(fallback)):
        return True
    return "-" in fallback[1:] and cell.startswith(fallback)


def column_values(column: Column, view: View, cell: str | None, present: Any) -> list[Any]:
    """Return the values of a column that give this cell."""
    if _may_be_shortened(cell, view) or view.path:
        return []
    if view.path is not None:  # the layout is lost, so the document's members tell a difference
        is_same = isinstance(present, str) and parse_document(present) == parse_document(cell) is not NOT_JSON
        return [present] if is_same else []
    if view.is_converted and not _survives_conversion(column, view, present):
        return []
    values = [spelling.of_read(column, cell)]
    if cell is None or not view.is_converted:
        return values
    if spelling.is_number(column) and isinstance(present, str) and parse_document(present) == parse_document(cell):
        values.append(present)  # a cast may print fewer digits
    is_spelled_alike = spelling.is_plain(column) or spelling.is_number(column) or column.base == "boolean"
    if view.fallback and (may_be_fallback(cell, view) or (present is None and not is_spelled_alike)):
        values.append(None)
    return values


def member_values(path: Path, view: View, cell: str | None, present: Any) -> list[Any]:
    """Return the forms of the member at `path` that give this cell."""
    shown = view.path or ()
    if _may_be_shortened(cell, view) or not is_within(path, shown):
        return []
    rest = path[len(shown) :]
    is_long = isinstance(present, str) and len(present) > _SCALAR_CHARS_MAX
    if view.is_scalar and (rest or is_container(present) or is_long):
        return []
    if view.is_rounded and (rest or not _is_whole(present)):
        return []
    if cell is None:
        return [None]
    values = _member_forms(cell) if shown and not rest else _forms_in_document(cell, rest)
    return [*values, None] if values and may_be_fallback(cell, view) else values


def stated_values(column: Column, view: View, constants: Sequence[Constant], present: Any) -> list[Any]:
    """Return the values that meet a condition. A list of them can show a change, but never the present value."""
    if view != View(path=view.path) or view.path == ():
        return []
    values: list[Any] = []
    for constant in constants:
        if not _is_comparable(column, view, constant, present):
            return []
        if constant.text is None:
            values.append(None)
        elif view.path:
            values += _member_forms(constant.text)
        else:
            text = _AS_NUMBERS.get(constant.text, constant.text) if spelling.is_number(column) else constant.text
            values.append(spelling.of_read(column, text))
    if _collated(present) not in map(_collated, values):
        return values
    return [present] if len(constants) == 1 else []


def _is_comparable(column: Column, view: View, constant: Constant, present: Any) -> bool:
    """Databases compare by type and collation, so only cases in which they all agree with a plain comparison count."""
    text = constant.text
    if text is None:
        return column.base.lower() not in ("date", "datetime") or not str(present).startswith("0000")
    if not (text.isascii() and str(present).isascii()):
        return False
    if view.path:
        return constant.is_string
    if column.base == "boolean":
        return text in _AS_NUMBERS
    if spelling.is_number(column):
        return bool(_INTEGER.fullmatch(text)) or (text in _AS_NUMBERS and not constant.is_string)
    is_word = _WORD.fullmatch(text) and (present is None or _WORD.fullmatch(str(present)))  # as in an enum
    return constant.is_string and column.base != "uuid" and bool(spelling.is_plain(column) or is_word)


def _collated(value: Any) -> Any:
    return value.lower().rstrip(" ") if isinstance(value, str) else value


def _may_be_shortened(cell: str | None, view: View) -> bool:
    if cell is None or view.length is None:
        return False
    return len(cell) >= view.length or CREDENTIAL_MASK in cell


def _survives_conversion(column: Column, view: View, present: Any) -> bool:
    if _ALTERED_BY_CONVERSION.search(column.base) or str(present).startswith("x'"):
        return False
    return not view.is_rounded or (spelling.is_number(column) and _is_whole(present) and column.base != "boolean")


def _is_whole(present: Any) -> bool:
    return not isinstance(present, str) or _WHOLE_NUMBER.fullmatch(present) is not None


def _member_forms(cell: str) -> list[str | None]:
    """A member comes as JSON or as plain text, and some databases print a truth value as a digit or a letter."""
    document = parse_document(cell)
    forms: list[str | None] = [cell] if document is NOT_JSON else [form_of(document), cell]
    return [*forms, _TRUTHS[cell]] if cell in _TRUTHS else forms


def _forms_in_document(cell: str, path: Path) -> list[str | None]:
    document = NOT_JSON if cell.endswith(CUT) else parse_document(cell)
    if document is NOT_JSON:
        return []
    member = member_at(document, path)
    # A mask may stand for an object around the member.
    return [] if member is None and CREDENTIAL_MASK in cell else [form_of(member)]
