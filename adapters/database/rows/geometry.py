"""Turns PostGIS values, which PostgreSQL sends as hexadecimal extended WKB, into coordinates."""

import struct
from typing import Any, Final

_NAMES: Final = ("", "POINT", "LINESTRING", "POLYGON", "MULTIPOINT", "MULTILINESTRING", "MULTIPOLYGON")
_HAS_Z: Final = 0x80000000
_HAS_M: Final = 0x40000000
_HAS_SRID: Final = 0x20000000
_KIND: Final = 0x0FFFFFFF
_SIMPLE_KINDS: Final = 3


def as_coordinates(hexadecimal: str) -> str:
    """Return text such as `SRID=4326;POINT(13.41 52.52)`. A value of another shape is returned as it is."""
    try:
        reader = _Reader(bytes.fromhex(hexadecimal))
        name, coordinates = reader.geometry()
    except ValueError, IndexError, struct.error:
        return hexadecimal
    return f"SRID={reader.srid};{name}{coordinates}" if reader.srid else name + coordinates


class _Reader:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._position = 0
        self._order = "<"
        self.srid = 0

    def geometry(self) -> tuple[str, str]:
        """Read one geometry, and return its name and its coordinates in brackets."""
        self._order = "<" if self._take("B")[0] else ">"
        (flags,) = self._take("I")
        if flags & _HAS_SRID:
            (self.srid,) = self._take("I")
        kind = flags & _KIND
        if not kind:
            raise ValueError
        name = _NAMES[kind] + ("M" if flags & _HAS_M and not flags & _HAS_Z else "")
        if kind > _SIMPLE_KINDS:
            return name, f"({','.join(self.geometry()[1] for _ in range(self._take('I')[0]))})"
        text = self._points(kind - 1, 2 + bool(flags & _HAS_Z) + bool(flags & _HAS_M))
        return name, f"({text})" if kind == 1 else text

    def _points(self, depth: int, dimensions: int) -> str:
        if not depth:
            return " ".join(repr(number).removesuffix(".0") for number in self._take("d" * dimensions))
        return f"({','.join(self._points(depth - 1, dimensions) for _ in range(self._take('I')[0]))})"

    def _take(self, layout: str) -> tuple[Any, ...]:
        values = struct.unpack_from(self._order + layout, self._data, self._position)
        self._position += struct.calcsize(self._order + layout)
        return values
