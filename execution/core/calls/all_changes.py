"""Stores every change of a large call in the result of its check, so that it is signed and erased with the rest."""

import base64
import json
import sys
import zlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from decimal import Decimal
from typing import Any, Final

from execution.core.calls.changes import Change, ChangeAction, ChangeValue, DecimalText, is_decimal
from execution.core.calls.check_fields import PreviewData

PACKED_BYTES_MAX: Final = 1_000_000
_VALUE_CHARS_MAX: Final = (1_000, 100, 10)
"""If the list is too large, its values are cut at the first of these lengths that makes it fit."""
_CUT_MARK: Final = "…"


def pack(changes: Sequence[Change], mask: Callable[[str], str]) -> str:
    """Return the compressed list, or an empty string if it is too large. `mask` removes secrets from a text."""
    packed = _pack(changes, mask)
    if not packed and any(change.context for change in changes):
        changes = [replace(change, context={}) for change in changes]
        packed = _pack(changes, mask)
    if not packed and any(change.identifiers for change in changes):
        return _pack([replace(change, identifiers={}) for change in changes], mask)
    return packed


def _pack(changes: Sequence[Change], mask: Callable[[str], str]) -> str:
    whole_rows = [_row(change, str, sys.maxsize) for change in changes]
    whole = json.dumps(whole_rows, ensure_ascii=False)
    has_secrets = mask(whole) != whole
    if not has_secrets:  # masking each text by itself takes much longer
        mask = str
    longest = _longest_value(whole_rows)
    for chars_max in _VALUE_CHARS_MAX:
        if has_secrets or longest > chars_max:
            text = json.dumps([_row(change, mask, chars_max) for change in changes])
        elif whole.isascii() and "\x7f" not in whole:  # there is nothing more to escape
            text = whole
        else:
            text = json.dumps(whole_rows)
        packed = zlib.compress(text.encode())
        if len(packed) <= PACKED_BYTES_MAX:
            return base64.b64encode(packed).decode()
    return ""


def _longest_value(rows: Iterable[list[Any]]) -> int:
    sides = [side for row in rows for side in row[4:7]]
    fields = [value for side in sides if isinstance(side, dict) for value in side.values()]
    return max((len(value) for value in sides + fields if isinstance(value, str)), default=0)


def _row(change: Change, mask: Callable[[str], str], chars_max: int) -> list[Any]:
    before = _cut(change.before, mask, chars_max)
    after = _cut(change.after, mask, chars_max)
    row = [change.action, mask(change.kind), mask(change.name), mask(change.key), before, after]
    if change.context or change.identifiers:
        row.append(_cut(change.context, mask, chars_max))
    if change.identifiers:  # a part of one would find nothing
        row.append(_cut(change.identifiers, mask, sys.maxsize))
    return row


def _cut(value: ChangeValue, mask: Callable[[str], str], chars_max: int) -> Any:
    if isinstance(value, (dict, Mapping)):  # the first test is much faster
        return {mask(name): _cut_field(each, mask, chars_max) for name, each in value.items()}
    return _cut_field(value, mask, chars_max)


def _cut_field(value: object, mask: Callable[[str], str], chars_max: int) -> object:
    if value is None or isinstance(value, (int, float)):
        return value
    if isinstance(value, Decimal):
        return [format(value, "f")]  # only a number is stored as a list
    text = mask(value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, default=str))
    if is_decimal(value) and text == value:
        return [text]
    return text if len(text) <= chars_max else text[:chars_max] + _CUT_MARK


def unpack(results: Iterable[Mapping[str, Any]]) -> list[Change]:
    """Return the changes that the data of a call's checks holds. Empty if the page itself shows them all."""
    return [
        Change(
            action=ChangeAction(action),
            kind=kind,
            name=name,
            key=key,
            before=_side(before),
            after=_side(after),
            context=optional[0] if optional else {},
            identifiers=optional[1] if len(optional) > 1 else {},
        )
        for action, kind, name, key, before, after, *optional in _packed_rows(results)
    ]


def unpack_keys(results: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return only the keys of the changes that `unpack` returns, which is several times faster."""
    return {key for _action, _kind, _name, key, *_values in _packed_rows(results)}


def unpack_names(packed: str) -> list[tuple[str, str, str]]:
    """Return the action, the kind, and the key or else the name of each change in a result of `pack`."""
    return [(action, kind, key or name) for action, kind, name, key, *_values in _rows_of(packed)]


def _rows_of(packed: str) -> list[list[Any]]:
    rows: list[list[Any]] = json.loads(zlib.decompress(base64.b64decode(packed)))
    return rows


def _packed_rows(results: Iterable[Mapping[str, Any]]) -> list[list[Any]]:
    rows: list[list[Any]] = []
    for data in results:
        if packed := PreviewData.of(data).packed_changes:
            rows += _rows_of(packed)
    return rows


def _side(stored: Any) -> Any:
    if not isinstance(stored, dict):
        return stored
    return {name: DecimalText(value[0]) if isinstance(value, list) else value for name, value in stored.items()}


def count_cut_values(changes: Iterable[Change]) -> tuple[int, int]:
    """Return how many values of an unpacked list were cut, and how many characters each has kept."""
    sides = (side for change in changes for side in (change.before, change.after))
    values = (value for side in sides for value in (side.values() if isinstance(side, Mapping) else [side]))
    texts = [value for value in values if isinstance(value, str) and not isinstance(value, DecimalText)]
    kept = max(map(len, texts), default=0) - len(_CUT_MARK)  # only a cut value is longer than the limit
    if kept not in _VALUE_CHARS_MAX:
        return 0, 0
    return sum(text[kept:] == _CUT_MARK for text in texts), kept
