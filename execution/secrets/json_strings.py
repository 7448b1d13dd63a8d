"""Lists the strings of a JSON text with the names that they belong to. The text may be cut off at its end."""

import json
import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from execution.secrets.key_files import Span
from execution.secrets.names import SECRET_KEYWORD
from execution.secrets.nesting import OUTSIDE, Nesting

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
_BRACKET: Final = re.compile(r"[\[\]{}]")
_OPENING_MEMBER: Final = re.compile(r"""(["'])(?P<key>[\w.-]{1,200}+)\1\s{0,8}+:\s{0,128}+(?=[\[{])""")
_DOCUMENT_PART: Final = re.compile(
    r"""[\s,:]++|[\[\]{}]|-?\d[\d.eE+-]*+|[Tt]rue|[Ff]alse|null|None"""
    r"""|"(?:[^"\\\n]++|\\.)*(?:"|\\?\Z)|'(?:[^'\\\n]++|\\.)*(?:'|\\?\Z)"""
)
_PYTHON_CONSTANTS: Final = {"True": "true", "False": "false", "None": "null"}


class JsonString(NamedTuple):
    """A value. `raw` is how it is written between its quotes, from the position `start`."""

    name: str
    raw: str
    start: int
    nesting: Nesting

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


class _Position:
    """Follows the objects and lists that enclose the current value."""

    def __init__(self, nesting: Nesting) -> None:
        self.nesting = nesting
        self._enclosing: list[Nesting] = []

    def pass_brackets(self, between: str) -> None:
        for bracket in _BRACKET.findall(between):
            if bracket in "[{":
                self._enclosing.append(self.nesting)
                if bracket == "[":
                    self.nesting = self.nesting.item()
            elif self._enclosing:
                self.nesting = self._enclosing.pop()

    def pass_key(self, key: str, label: str) -> None:
        """`label` is the name that a pair such as `{"name": …, "value": …}` gives to its value."""
        outer = self._enclosing[-1] if self._enclosing else OUTSIDE
        self.nesting = outer.member(key)
        if label and not self.nesting.container:
            self.nesting = outer.member(label)


def json_strings(text: str, name: str, nesting: Nesting = OUTSIDE) -> list[JsonString] | None:
    """Return the string values, or None if the text is not JSON. `name` applies until the first key.

    `nesting` is the position of the text itself.
    """
    if not _START.match(text) or not _has_only_json_tokens(text):
        return None
    strings: list[JsonString] = []
    key = name
    label = flag = ""
    position = 0
    place = _Position(nesting)
    while string := _NEXT_STRING.match(text, position):
        between, raw, colon = string.groups()
        if strings and not between.strip():
            return None
        position = string.end()
        place.pass_brackets(between)
        if "}" in between:
            label = ""
        if colon:
            key = label if label and raw.lower() == "value" else raw
            place.pass_key(raw, label if key != raw else "")
            flag = ""
            continue
        is_flag = "-" in raw and _FLAG.fullmatch(raw)
        strings.append(JsonString(key if is_flag else flag or key, raw, string.start(2), place.nesting))
        may_start_pair = "[" in between and _PAIR_START.search(between[-_INDENT_CHARS_MAX:])
        starts_pair = may_start_pair and _PAIR_END.match(text, position)
        flag = raw if is_flag or (starts_pair and SECRET_KEYWORD.search(raw.lower())) else ""
        if key.lower() in _LABELS:
            label = raw
    return strings


def embedded_strings(text: str) -> Iterator[JsonString]:
    """Yield the strings of the objects and lists that are named like secrets, in a text that is not JSON as a whole.

    Such a text is a log line or a message that quotes JSON, or a dictionary as Python prints it.
    """
    position = 0
    while member := _OPENING_MEMBER.search(text, position):
        position = member.end()
        nesting = OUTSIDE.member(member["key"])
        if nesting.container:
            document = _document_at(text, position)
            for string in json_strings(document, "", nesting) or ():
                yield string._replace(start=position + string.start)
            position += len(document)


def _document_at(text: str, position: int) -> str:
    """Return the object or list that starts there, as JSON of the same length. It ends early at anything else."""
    parts = []
    depth = 0
    while found := _DOCUMENT_PART.match(text, position):
        part = _PYTHON_CONSTANTS.get(found[0], found[0])
        if part.startswith("'"):
            part = part.translate({ord("'"): '"', ord('"'): "'"})
        parts.append(part)
        position = found.end()
        depth += (part in ("[", "{")) - (part in ("]", "}"))
        if depth == 0:
            break
    return "".join(parts)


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
