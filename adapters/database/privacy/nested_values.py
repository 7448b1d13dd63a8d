"""Finds the values that a database has encoded inside a text: binary data, and the elements of arrays and rows."""

import re
from collections.abc import Iterator
from itertools import accumulate
from typing import Final, NamedTuple

BINARY: Final = re.compile(r"(?:\\x|\b[xX]')((?:[0-9a-fA-F]{2}){6,}+[0-9a-fA-F]?)")
"""Fewer bytes cannot hold a secret with its name. A value that was cut can end with half a byte."""
_QUOTED: Final = r'"(?:[^"\\]++|\\.|"")*+"'
_ELEMENT: Final = re.compile(rf'{_QUOTED}|[^\s"\\,{{}}]++', re.S)
_FIELD: Final = re.compile(rf'{_QUOTED}|[^\s"\\,()]++', re.S)
_ARRAY: Final = re.compile(rf"(?:\[[\d:\[\]-]++=)?(\{{++(?:(?:{_ELEMENT.pattern})\}}*+(?:,\{{*+|(?<=\}})\Z))++)", re.S)
_ROW: Final = re.compile(rf"(\((?:(?:{_FIELD.pattern})?+(?:,|\)\Z))++)(?<=\))", re.S)
_CHARACTER: Final = re.compile(r'\\.|""|.', re.S)
_BEYOND_NUMBERS: Final = re.compile(r'[^\d a-f:.+,"(){}-]')
_STRING_TYPE: Final = re.compile(r"(\w+\.)?(text|citext|name|character( varying)?|bytea|jsonb?|xml)")


class Element(NamedTuple):
    """An element of an array or a field of a row, as PostgreSQL prints them.

    `offsets` has the position of each of its characters in the whole text, and then that of its end.
    """

    text: str
    offsets: list[int]
    is_quoted: bool


def has_elements(kind: str, type_name: str) -> bool:
    """Return whether a column's values are arrays or rows if they look so. A string can only resemble one."""
    return kind == "postgresql" and not _STRING_TYPE.fullmatch(type_name)


def has_nested_values(text: str) -> bool:
    """Return whether `binary_values` or `elements` yields anything."""
    return bool(BINARY.search(text)) or any(elements(text))


def binary_values(text: str) -> Iterator[tuple[tuple[int, int], str]]:
    """Yield the span of the digits of each binary value, and its bytes as text."""
    for found in BINARY.finditer(text):
        digits = found[1]
        yield found.span(1), bytes.fromhex(digits[: len(digits) // 2 * 2]).decode(errors="replace")


def elements(text: str) -> Iterator[Element]:
    """Yield nothing unless the whole text is an array or a row of more than numbers, times and UUIDs."""
    whole = _ARRAY.fullmatch(text) or _ROW.fullmatch(text)
    if whole is None or not _BEYOND_NUMBERS.search(text):
        return
    for found in (_ELEMENT if whole.re is _ARRAY else _FIELD).finditer(text, whole.start(1)):
        is_quoted = found[0].startswith('"')
        start = found.start() + is_quoted
        characters = _CHARACTER.findall(text, start, found.end() - is_quoted)
        offsets = list(accumulate(map(len, characters), initial=start))
        yield Element("".join(each[-1] for each in characters), offsets, is_quoted)
