"""Removes a picture's metadata, such as where and with which camera it was taken, without decoding its pixels.

Only what affects its appearance is kept: colours, transparency, animation and orientation.
"""

import re
import struct
import zlib
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.text.images import MARKER_IN_SCAN, colour_table_bytes, image_type, is_complete_image
from execution.text.picture_position import has_position

PROFILE_BYTES_MAX: Final = 1024 * 1024
"""Pillow refuses a PNG file with a larger colour profile."""
_EXIF: Final = b"Exif\0\0"
_ORIENTATION: Final = 0x0112
_JPEG_KEPT: Final = {0xE0: b"JFIF\0", 0xE2: b"ICC_PROFILE\0", 0xEE: b"Adobe"}
"""The application segments to keep, by their marker and the start of their data."""
_PNG_KEPT: Final = frozenset(
    b"IHDR PLTE IDAT IEND tRNS cHRM gAMA iCCP sBIT sRGB cICP mDCV cLLI bKGD pHYs acTL fcTL fdAT".split()
)
_WEBP_KEPT: Final = frozenset({b"VP8X", b"VP8 ", b"VP8L", b"ALPH", b"ICCP", b"ANIM", b"ANMF"})
_WEBP_HAS_EXIF: Final = 0x08
_WEBP_HAS_XMP: Final = 0x04
_GIF_KEPT: Final = (b"\x21\xf9", b"\x21\x01", b"\x21\xff\x0bNETSCAPE2.0", b"\x21\xff\x0bICCRGBG1012")
"""The extensions for a frame's timing, drawn text, looping and colours."""
_UNREAD_POSITION: Final = re.compile(
    rb"GPSL(?:at|ong)itude|Raw profile type (?:exif|APP1|xmp)|XML:com\.adobe\.xmp\0\x01|ftyp(?:mp4|isom|qt  )"
)
"""What can hold a position that `has_position` cannot read: text, encoded or compressed profiles, and a video."""


def without_position(content: bytes) -> bytes:
    """Remove all metadata if it may say where the picture was taken. Any other file keeps its credits and captions."""
    if has_position(content) or _UNREAD_POSITION.search(content):
        return without_metadata(content)
    return content


def without_metadata(content: bytes) -> bytes:
    """Return the file without its metadata or anything after its end. An incomplete one is returned as it is."""
    media_type = image_type(content)
    if media_type is None or not is_complete_image(content, media_type):
        return content
    if media_type == "image/webp":
        return _webp_file(content)
    parts = {"image/jpeg": _jpeg_parts, "image/png": _png_parts, "image/gif": _gif_parts}[media_type]
    return b"".join(parts(content))


def _jpeg_parts(file: bytes) -> Iterator[bytes]:
    yield file[:2]
    at = 2
    while (marker := file[at + 1]) != 0xD9:
        if marker == 0xFF:  # padding
            at += 1
            continue
        (length,) = struct.unpack_from(">H", file, at + 2)
        end = at + 2 + length
        data = file[at + 4 : end]
        if marker == 0xDA and (following := MARKER_IN_SCAN.search(file, end)):
            end = following.start()
        is_metadata = 0xE0 <= marker <= 0xEF or marker == 0xFE
        if not is_metadata or (marker in _JPEG_KEPT and data.startswith(_JPEG_KEPT[marker])):
            yield file[at:end]
        elif marker == 0xE1 and data.startswith(_EXIF) and (exif := _only_orientation(data)):
            yield struct.pack(">HH", 0xFFE1, 2 + len(_EXIF + exif)) + _EXIF + exif
        at = end
    yield b"\xff\xd9"


def _png_parts(file: bytes) -> Iterator[bytes]:
    yield file[:8]
    at = 8
    kind = b""
    while kind != b"IEND":
        length, kind = struct.unpack_from(">I4s", file, at)
        data = file[at + 8 : at + 8 + length]
        if kind in _PNG_KEPT and (kind != b"iCCP" or _is_usable_profile(data)):
            yield file[at : at + 12 + length]
        elif kind == b"eXIf" and (exif := _only_orientation(data)):
            yield struct.pack(">I", len(exif)) + kind + exif + struct.pack(">I", zlib.crc32(kind + exif))
        at += 12 + length


def _is_usable_profile(chunk: bytes) -> bool:
    compressed = chunk.partition(b"\0")[2][1:]
    try:
        return len(zlib.decompressobj().decompress(compressed, PROFILE_BYTES_MAX)) < PROFILE_BYTES_MAX
    except zlib.error:
        return False


def _gif_parts(file: bytes) -> Iterator[bytes]:
    at = 13 + colour_table_bytes(file[10])
    yield file[:at]
    while at < len(file) and file[at] != 0x3B:
        start = at
        is_frame = file[at] == 0x2C
        at += 11 + colour_table_bytes(file[at + 9]) if is_frame else 2
        while file[at]:
            at += 1 + file[at]
        at += 1
        if is_frame or file.startswith(_GIF_KEPT, start):
            yield file[start:at]
    yield file[at : at + 1]


def _webp_file(file: bytes) -> bytes:
    (size,) = struct.unpack_from("<I", file, 4)
    body = bytearray(b"WEBP")
    exif = b""
    at = 12
    while at < 8 + size:
        kind, length = struct.unpack_from("<4sI", file, at)
        end = at + 8 + length + length % 2
        if kind in _WEBP_KEPT:
            body += file[at:end]
        elif kind == b"EXIF":
            exif = _only_orientation(file[at + 8 : end])
        at = end
    if body.startswith(b"WEBPVP8X"):  # this header announces the other chunks
        body[12] &= ~(_WEBP_HAS_EXIF | _WEBP_HAS_XMP)
        if exif:
            body[12] |= _WEBP_HAS_EXIF
            body += b"EXIF" + struct.pack("<I", len(exif)) + exif
    return b"RIFF" + struct.pack("<I", len(body)) + body


def _only_orientation(exif: bytes) -> bytes:
    """Return Exif data that has only this data's orientation. It is empty if the picture is upright."""
    tiff = exif.removeprefix(_EXIF)
    order = "<" if tiff.startswith(b"II") else ">"
    with suppress(struct.error):
        (directory,) = struct.unpack_from(f"{order}I", tiff, 4)
        (count,) = struct.unpack_from(f"{order}H", tiff, directory)
        for number in range(count):
            tag, kind = struct.unpack_from(f"{order}HH", tiff, directory + 2 + 12 * number)
            (value,) = struct.unpack_from(order + ("I" if kind == 4 else "H"), tiff, directory + 10 + 12 * number)
            if tag == _ORIENTATION and 2 <= value <= 8:
                return b"MM\0*" + struct.pack(">IHHHIHHI", 8, 1, _ORIENTATION, 3, 1, value, 0, 0)
    return b""
