"""Parses the format of PHP's `serialize`, in which a string starts with its length in bytes."""

import re
from dataclasses import dataclass, field
from typing import Final

SERIALIZED_ADVICE: Final = (
    "In PHP-serialized data, replace a whole string together with its length in bytes, as in "
    """replace(column, 's:3:"old"', 's:5:"newer"')."""
)
_SCALAR: Final = re.compile(
    rb"N;|b:[01];|i:[-+]?\d+;|[rR]:\d+;|d:(?:NAN|-?INF|[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?);"
)
_SIZED: Final = re.compile(rb'([sEOC]):(\d{1,18}):"')
"""Starts a string, the case of an enumeration, an object, or an object with a format of its own."""
_ARRAY: Final = re.compile(rb"a:(\d{1,18}):\{")
_BODY: Final = re.compile(rb'":\+?(\d{1,18}):\{')
_CLASS_NAME: Final = re.compile(rb"[\w\\\x80-\xff]+")


@dataclass
class Serialized:
    """A valid value.

    Attributes:
        strings: Its strings, without the keys.
        rest: What follows it. PHP ignores that, but WordPress then takes the whole for plain text.
    """

    strings: list[bytes] = field(default_factory=list)
    rest: bytes = b""


class _Invalid(Exception):
    """The data is not in the format."""


def parse_serialized(data: bytes) -> Serialized | None:
    """Return None unless the data starts with a whole value. The targets of references are not checked."""
    try:
        return _Parser(data).parse()
    except _Invalid:
        return None


class _Parser:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0
        self._strings: list[bytes] = []

    def parse(self) -> Serialized:
        # For each open array or object, the number of keys and values that are still to come.
        remaining = [1]
        while remaining:
            if remaining[-1] == 0:
                remaining.pop()
                self._expect(b"}" if remaining else b"")
                continue
            is_key = remaining[-1] % 2 == 0
            remaining[-1] -= 1
            members = self._item(is_key=is_key)
            if members is not None:
                remaining.append(2 * members)
        return Serialized(self._strings, self._data[self._position :])

    def _item(self, *, is_key: bool) -> int | None:
        """Read a simple value, or the start of an array or object. For those, return the number of members."""
        if is_key and not self._data.startswith((b"i", b"s"), self._position):
            raise _Invalid
        if self._data.startswith(b"a", self._position):
            return int(self._match(_ARRAY)[1])
        if not self._data.startswith((b"s", b"E", b"O", b"C"), self._position):
            self._match(_SCALAR)
            return None

        kind, size = self._match(_SIZED).groups()
        text = self._take(int(size))
        if kind in (b"O", b"C"):
            return self._object(text, has_own_format=kind == b"C")
        self._expect(b'";')
        if not is_key:
            self._strings.append(text)
        return None

    def _object(self, name: bytes, *, has_own_format: bool) -> int | None:
        if not _CLASS_NAME.fullmatch(name):
            raise _Invalid
        size = int(self._match(_BODY)[1])
        if not has_own_format:
            return size
        self._take(size)
        self._expect(b"}")
        return None

    def _match(self, pattern: re.Pattern[bytes]) -> re.Match[bytes]:
        found = pattern.match(self._data, self._position)
        if found is None:
            raise _Invalid
        self._position = found.end()
        return found

    def _take(self, size: int) -> bytes:
        taken = self._data[self._position : self._position + size]
        if len(taken) < size:
            raise _Invalid
        self._position += size
        return taken

    def _expect(self, text: bytes) -> None:
        if self._take(len(text)) != text:
            raise _Invalid
