"""Finds out whether a picture's metadata says where it was taken. The pixels are not decoded."""

import re
import struct
from contextlib import suppress
from itertools import islice
from typing import Final

_EXIF: Final = re.compile(rb"(?:Exif\0\0|eXIf|EXIF.{4})(?=II\*\0|MM\0\*)", re.DOTALL)
"""How JPEG, PNG and WebP files introduce Exif data, which has the layout of a TIFF file."""
_XMP_POSITION: Final = re.compile(rb"""exif:GPSLatitude(?:=["']|>)-?[0.,]*+[1-9]""")
_SEGMENTS_MAX: Final = 8
_GPS_DIRECTORY: Final = 0x8825
_LATITUDE: Final = 2
_LONGITUDE: Final = 4


def has_position(content: bytes) -> bool:
    """Whether the file has coordinates. A camera without a fix writes none, or zeros."""
    for found in islice(_EXIF.finditer(content), _SEGMENTS_MAX):
        with suppress(struct.error):
            if _has_coordinates(memoryview(content)[found.end() :]):
                return True
    return _XMP_POSITION.search(content) is not None


def _has_coordinates(tiff: memoryview) -> bool:
    order = "<" if bytes(tiff[:2]) == b"II" else ">"
    (first_at,) = struct.unpack_from(f"{order}I", tiff, 4)
    gps_at = _directory(tiff, order, first_at).get(_GPS_DIRECTORY)
    if gps_at is None:
        return False
    gps = _directory(tiff, order, gps_at)
    for tag in gps.keys() & {_LATITUDE, _LONGITUDE}:
        fractions = struct.unpack_from(f"{order}6I", tiff, gps[tag])  # degrees, minutes and seconds
        if any(fractions[::2]):
            return True
    return False


def _directory(tiff: memoryview, order: str, at: int) -> dict[int, int]:
    """Map each tag to the offset of its value."""
    (count,) = struct.unpack_from(f"{order}H", tiff, at)
    return dict(struct.unpack_from(f"{order}H6xI", tiff, at + 2 + 12 * number) for number in range(count))
