"""Lays out two versions of a JSON value, so that a line diff shows only what differs.

Each line of a text gets its own line, after its field's name. That prefix also keeps a text from imitating a field.
The members of a list have no commas, because removing the last one would otherwise change its neighbour.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import zip_longest
from typing import Any, Final

from execution.text.diffs.line_diff import LINE_CHARS_MAX, collapse_whitespace
from execution.text.encoded_text import from_base64, is_base64_text, is_json_text, is_labelled_base64

NO_VALUE: Final = object()
"""Stands for the version that does not have a field."""
_DEPTH_MAX: Final = 40
_LABEL_CHARS_MAX: Final = 80

MaskBoth = Callable[[str, str], tuple[str, str]]
_Sides = list[list[str]]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Place:
    """Where a value is written. `label` precedes it, and `end` follows it."""

    mask: MaskBoth
    depth: int = 0
    label: str = ""
    end: str = ""
    is_base64: bool = False

    @property
    def indent(self) -> str:
        return "  " * self.depth

    @property
    def start(self) -> str:
        return self.indent + self.label

    def inside(self) -> _Place:
        return _Place(mask=self.mask, depth=self.depth + 1)

    def marked(self, encoding: str) -> _Place:
        return replace(self, label=f"{self.label}({encoding}) ")


def lay_out_both(old: Any, new: Any, mask: MaskBoth) -> tuple[str, str]:
    """Return the texts to compare. The values are already masked, and `mask` is for what is decoded here."""
    old_lines, new_lines = _lines([old, new], _Place(mask=mask))
    return "\n".join(old_lines), "\n".join(new_lines)


def _lines(values: Sequence[Any], at: _Place) -> _Sides:
    kinds = {type(value) for value in values if value is not NO_VALUE}
    if len(kinds) > 1:
        return _separately(values, at)
    if kinds == {str}:
        return _string_lines(values, at)
    if kinds == {dict} and at.depth < _DEPTH_MAX:
        return _enclosed(values, _field_lines(values, at.inside()), at, "{}")
    if kinds == {list} and at.depth < _DEPTH_MAX:
        return _enclosed(values, _member_lines(values, at.inside()), at, "[]")
    return [_one_line(value, at) for value in values]


def _separately(values: Sequence[Any], at: _Place) -> _Sides:
    old, new = values
    return [_lines([old, NO_VALUE], at)[0], _lines([NO_VALUE, new], at)[1]]


def _one_line(value: Any, at: _Place) -> list[str]:
    return [] if value is NO_VALUE else [at.start + json.dumps(value, ensure_ascii=False) + at.end]


def _enclosed(values: Sequence[Any], contents: _Sides, at: _Place, brackets: str) -> _Sides:
    return [
        [at.start + brackets[0], *lines, at.indent + brackets[1] + at.end] if lines else _one_line(value, at)
        for value, lines in zip(values, contents, strict=True)
    ]


def _field_lines(values: Sequence[Any], at: _Place) -> _Sides:
    tables: list[dict[str, Any]] = [{} if value is NO_VALUE else value for value in values]
    both = tables[0] | tables[1]
    last = max((next(reversed(table)) for table in tables if table), default="")
    fields = {}
    for name in both:
        label = f"{json.dumps(name, ensure_ascii=False)}: "
        place = replace(at, label=label, end="" if name == last else ",", is_base64=is_labelled_base64(name, both))
        fields[name] = _lines([table.get(name, NO_VALUE) for table in tables], place)
    return [[line for name in table for line in fields[name][side]] for side, table in enumerate(tables)]


def _member_lines(values: Sequence[Any], at: _Place) -> _Sides:
    """Members can only be paired by position in lists of one length. Otherwise one that stays must look the same."""
    old: list[Any]
    new: list[Any]
    old, new = ([] if value is NO_VALUE else value for value in values)
    lay_out = _lines if len(old) == len(new) else _separately
    members = [lay_out(pair, at) for pair in zip_longest(old, new, fillvalue=NO_VALUE)]
    return [[line for member in members for line in member[side]] for side in (0, 1)]


def _string_lines(values: Sequence[Any], at: _Place) -> _Sides:
    strings = [value for value in values if value is not NO_VALUE]
    if len(at.label) > _LABEL_CHARS_MAX:  # it would be repeated on every line
        return [_one_line(value, at) for value in values]
    if is_base64_text(strings, is_labelled=at.is_base64):
        return [_text_lines(text, at.marked("base64")) for text in _decoded(values, at.mask)]
    if max(map(len, strings)) > LINE_CHARS_MAX and is_json_text(strings):
        return _lines([value if value is NO_VALUE else json.loads(value) for value in values], at.marked("JSON text"))
    if not at.depth:
        return [[] if value is NO_VALUE else [value] for value in values]
    lay_out = _text_lines if any("\n" in each for each in strings) else _one_line
    return [lay_out(value, at) for value in values]


def _decoded(values: Sequence[Any], mask: MaskBoth) -> list[Any]:
    old, new = ("" if value is NO_VALUE else from_base64(value) or "" for value in values)
    return [value if value is NO_VALUE else text for value, text in zip(values, mask(old, new), strict=True)]


def _text_lines(text: Any, at: _Place) -> list[str]:
    if text is NO_VALUE:
        return []
    lines = [f"{at.start}│ {line}" for line in collapse_whitespace(text).split("\n")]
    has_name = at.label.startswith('"')
    return lines if has_name else [f"{at.start}(text)", *lines]  # two texts in a list must not read as one
