"""Lists the strings of a JSON text with the names that they belong to. The text may be cut off at its end."""

from __future__ import annotations

import json
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from execution.api._secrets.key_files import Span
from execution.api._secrets.names import KEYWORD

_START: Final = re.compile(r'\s*+[\[{"]')
_STRING: Final = re.compile(r'"((?:[^"\\\n]++|\\.)*)(?:"|\\?\Z)')
_BETWEEN: Final = re.compile(r"(?:[\s\[\]{},:]++|-?\d[\d.eE+-]*+|true|false|null|NaN|-?Infinity)*")
_ESCAPE: Final = re.compile(r"\\u[dD][89abAB]\w\w\\u[dD][c-fC-F]\w\w|\\u[0-9a-fA-F]{4}|\\.")
_NEXT_STRING: Final = re.compile(rf"({_BETWEEN.pattern}){_STRING.pattern}(?=(\s*+:)?)")
"""Its groups are the text before the string, the string, and the colon that follows a key."""
_SEVERAL_STRINGS: Final = re.compile(rf"(?:{_BETWEEN.pattern}{_STRING.pattern}){{1,64}}")
"""The bound limits the memory that one match needs."""
_FLAG: Final = re.compile(r"--?[\w.-]{1,80}")
_PAIR_START: Final = re.compile(r"(?:\[|\],)\s*+\[\s*+\Z")
_PAIR_END: Final = re.compile(r',\s*+"(?![A-Za-z_ ]*+")(?:[^"\\\n]|\\.)*"\s*+\]')
"""As in `[["password", "…"]]`. Rows of a table look the same, so plain words do not count as such a value."""
_INDENT_CHARS_MAX: Final = 128
_LABELS: Final = ("name", "key")


class JsonString(NamedTuple):
    """A value. `raw` is how it is written between its quotes, from the position `start`."""

    name: str
    raw: str
    start: int

    def decoded(self) -> str:
        return _ESCAPE.sub(_character, self.raw) if "\\" in self.raw else self.raw

    def in_document(self, spans: Iterable[Span]) -> Iterator[Span]:
        """Convert spans of the decoded string to spans of the JSON text."""
        positions, shifts = list[int](), [self.start]
        for escape in _ESCAPE.finditer(self.raw):
            positions.append(escape.start() + self.start - shifts[-1])
            shifts.append(shifts[-1] + len(escape[0]) - 1)
        for start, end in spans:
            yield start + shifts[bisect_left(positions, start)], end + shifts[bisect_left(positions, end)]


def json_strings(text: str, name: str) -> list[JsonString] | None:
    """Return the string values, or None if the text is not JSON. `name` applies until the first key."""
    if not _START.match(text) or not _has_only_json_tokens(text):
        return None
    strings: list[JsonString] = []
    key = name
    label = flag = ""
    position = 0
    while string := _NEXT_STRING.match(text, position):
        between, raw, colon = string.groups()
        if strings and not between.strip():
            return None
        position = string.end()
        if "}" in between:
            label = ""
        if colon:
            key = label if label and raw.lower() == "value" else raw
            flag = ""
            continue
        is_flag = "-" in raw and _FLAG.fullmatch(raw)
        strings.append(JsonString(key if is_flag else flag or key, raw, string.start(2)))
        may_start_pair = "[" in between and _PAIR_START.search(between[-_INDENT_CHARS_MAX:])
        starts_pair = may_start_pair and _PAIR_END.match(text, position)
        flag = raw if is_flag or (starts_pair and KEYWORD.search(raw.lower())) else ""
        if key.lower() in _LABELS:
            label = raw
    return strings


def _has_only_json_tokens(text: str) -> bool:
    """A quoted CSV file can look like JSON until its last line. This finds out without listing its strings."""
    position = 0
    while strings := _SEVERAL_STRINGS.match(text, position):
        position = strings.end()
    return bool(_BETWEEN.fullmatch(text, position))


def _character(escape: re.Match[str]) -> str:
    try:
        character: str = json.loads(f'"{escape[0]}"')
    except ValueError:
        return escape[0][-1]
    return character
