"""Describes what an assignment changes inside a value with several parts, such as a JSON document or a list.

`jsonb_set(meta, '{points}', '17')` is computed from its column, and yet replaces whatever `points` holds. Its edit is
"add 7" while that is 10, and "add 2" once another command has made it 15. An increment makes the same edit both times.
So an assignment keeps what others have written if its edits are the same in both previews.
"""

import json
import re
from collections.abc import Iterator
from decimal import Context, Decimal
from typing import Any, Final

_ABSENT: Final = ("absent",)
_NUMBER: Final = re.compile(r"-?\d{1,40}(\.\d{1,40})?")
_SINGLE_VALUE: Final = re.compile(r"[A-Za-z]+|-?\$[\d,.]+|-?\d[-+\d:.TZ ]*|([-+]?\d+ (year|mon|day)s? ?)+[-+\d:.]*")
"""A word, an amount, a time or an interval."""
_DIGITS: Final = re.compile(r"\d+")
_ITEM: Final = re.compile(r"""[^\s,;&|{}()<>="']+""")
_DOUBLE_DIGITS: Final = 15
_EXACT: Final = Context(prec=100)
_ROUNDED: Final = Context(prec=9)
"""MySQL and SQLite add JSON numbers as doubles, so the last digits of a long fraction are rounding errors."""

_Path = tuple[str | int, ...]
Edit = tuple[_Path, str, Any]


def inner_edits(before: str | None, after: str | None, *, may_start_empty: bool) -> list[Edit]:
    """Return the edits between two values of a column. A value without parts has none.

    may_start_empty: the assignment may read a missing member as zero or as empty, as `coalesce` does.
    """
    try:
        old = _parse_document(before)
        new = _parse_document(after)
        if isinstance(old, dict | list) or isinstance(new, dict | list):
            return list(_edits((), old, new, may_start_empty=may_start_empty))
    except ValueError, ArithmeticError, RecursionError:
        return _text_edits(before or "", after or "")
    return []


def _parse_document(text: str | None) -> Any:
    if text is None:
        return None
    return json.loads(text, parse_float=Decimal, parse_int=Decimal)


def _text_edits(before: str, after: str) -> list[Edit]:
    """Compare any other value as a list of words. That covers arrays, records and `key=value` texts."""
    changed_numbers, _ = _differing_items(_DIGITS.findall(before), _DIGITS.findall(after))
    is_extended = before in after and not changed_numbers
    if is_extended or _SINGLE_VALUE.fullmatch(before):
        return []
    old = _ITEM.findall(before)
    new = _ITEM.findall(after)
    removed, _ = _differing_items(old, new)
    if not removed:
        return []
    return list(_edits((), old, new, may_start_empty=False))


def _edits(path: _Path, old: Any, new: Any, *, may_start_empty: bool) -> Iterator[Edit]:
    if old in (None, _ABSENT) and new and new is not _ABSENT:
        old = _starting_value(old, new, is_empty=may_start_empty or not path)

    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            members = (old.get(name, _ABSENT), new.get(name, _ABSENT))
            yield from _edits((*path, name), *members, may_start_empty=may_start_empty)
    elif isinstance(old, list) and isinstance(new, list):
        if len(old) != len(new):
            yield path, "splice", _differing_items(old, new)
            return
        for index, old_item in enumerate(old):
            yield from _edits((*path, index), old_item, new[index], may_start_empty=may_start_empty)
    elif old != new or type(old) is not type(new):  # Python takes True for 1
        yield _single_edit(path, old, new)


def _starting_value(missing: Any, new: Any, *, is_empty: bool) -> Any:
    """A constant must not count as added to zero, or it would later replace a zero that another command has set."""
    if isinstance(new, dict):
        return {}
    if is_empty and isinstance(new, Decimal | str | list):
        return type(new)()
    return missing


def _single_edit(path: _Path, old: Any, new: Any) -> Edit:
    if _NUMBER.fullmatch(str(old)) and _NUMBER.fullmatch(str(new)):
        return path, "add", _difference(Decimal(old), Decimal(new))
    if isinstance(old, str) and isinstance(new, str) and new.startswith(old):
        return path, "append", new.removeprefix(old)
    return path, "replace", (old, new)


def _difference(old: Decimal, new: Decimal) -> Decimal:
    difference = _EXACT.subtract(new, old)
    fractions = (each for each in (old, new) if each != each.to_integral_value())
    is_inexact = any(len(each.as_tuple().digits) >= _DOUBLE_DIGITS for each in fractions)
    return difference.normalize(_ROUNDED if is_inexact else _EXACT)


def _differing_items(old: list[Any], new: list[Any]) -> tuple[list[Any], list[Any]]:
    """Return the removed and the added items, which lie between the lists' common start and their common end."""
    shorter = min(len(old), len(new))
    start = 0
    while start < shorter and old[start] == new[start]:
        start += 1
    end = 0
    while start + end < shorter and old[-1 - end] == new[-1 - end]:
        end += 1
    return old[start : len(old) - end], new[start : len(new) - end]
