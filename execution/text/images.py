"""Detect an image's format and check that the file is complete, without decompressing it.

Four formats are accepted, identified by signature. SVG is not, because it can contain scripts.
"""

import base64
import re
from collections.abc import Callable, Mapping
from struct import error as EndsTooEarly
from struct import unpack_from
from types import MappingProxyType
from typing import Final
from zlib import crc32

INLINE_IMAGES_MAX: Final = 30
IMAGE_BYTES_MAX: Final = 25 * 1024 * 1024
EXTENSIONS: Final[Mapping[str, str]] = MappingProxyType(
    {"image/png": "png", "image/jpeg": "jpg", "image/gif": "gif", "image/webp": "webp"}
)
"""The accepted media types and their file extensions."""
_FRAMES: Final = frozenset(range(0xC0, 0xD0)) - {0xC4, 0xC8, 0xCC}
"""JPEG markers that begin a frame."""
MARKER_IN_SCAN: Final = re.compile(rb"\xff[^\x00\xd0-\xd7\xff]")
_WEBP_PICTURES: Final[Mapping[bytes, tuple[int, bytes]]] = MappingProxyType(
    {b"VP8 ": (3, b"\x9d\x01\x2a"), b"VP8L": (0, b"\x2f"), b"ANMF": (0, b"")}
)
"""Image chunk types, each with the offset and bytes of its signature."""


def image_type(head: bytes) -> str | None:
    """The media type that the signature proves (W3C PNG §5.2, ITU-T T.81 §B.1, GIF89a §17, RFC 9649 §2); else None."""
    if head.startswith(b"\x89PNG\r\n\x1a\n"):
        return "image/png"
    if head.startswith(b"\xff\xd8\xff"):
        return "image/jpeg"
    if head.startswith((b"GIF87a", b"GIF89a")):
        return "image/gif"
    return "image/webp" if head.startswith(b"RIFF") and head[8:12] == b"WEBP" else None


def is_complete_image(content: bytes, media_type: str) -> bool:
    """Whether an image of the type from `image_type` has dimensions and pixel data and is not truncated."""
    try:
        return _READERS[media_type](content)
    except EndsTooEarly, IndexError:
        return False


def image_in_data_url(url: str) -> bytes | None:
    """Return the image in a `data:` URL, or None unless it is a complete one in base64."""
    encoded = "".join(url.partition(";base64,")[2].split()).rstrip("=")
    try:
        content = base64.b64decode(encoded + "=" * (-len(encoded) % 4), validate=True)
    except ValueError:
        return None
    media_type = image_type(content)
    return content if media_type is not None and is_complete_image(content, media_type) else None


def _is_complete_png(file: bytes) -> bool:
    """Chunks with their checksums from IHDR to IEND (W3C PNG §5.3, §5.6)."""
    kind, width, height = unpack_from(">4sII", file, 12)
    if kind != b"IHDR" or not width or not height:
        return False
    view, at, shows = memoryview(file), 8, False
    while kind != b"IEND":
        length, kind = unpack_from(">I4s", file, at)
        (checksum,) = unpack_from(">I", file, at + 8 + length)
        if crc32(view[at + 4 : at + 8 + length]) != checksum:
            return False
        shows = shows or (kind == b"IDAT" and length > 0)
        at += 12 + length
    return shows


def _is_complete_jpeg(file: bytes) -> bool:
    """Segments with a frame and a scan, up to the end of the image (ITU-T T.81 §B.1, §B.2)."""
    at, frame, scan = 2, False, False
    while file[at] == 0xFF:
        marker = file[at + 1]
        if marker == 0xD9:
            return frame and scan
        if marker == 0xFF:
            at += 1
            continue
        (length,) = unpack_from(">H", file, at + 2)
        if marker in _FRAMES:
            frame = unpack_from(">H", file, at + 7) != (0,)
        at += 2 + length
        if marker == 0xDA:
            following = MARKER_IN_SCAN.search(file, at)
            scan, at = True, len(file) if following is None else following.start()
    return False


def _is_complete_gif(file: bytes) -> bool:
    """Whole blocks with an image among them, up to the trailer, which some programs leave out (GIF89a §12 to §27)."""
    width, height, flags = unpack_from("<HHB", file, 6)
    at, shows = 13 + colour_table_bytes(flags), False
    while at < len(file) and file[at] != 0x3B:
        if file[at] == 0x2C:
            shows = True
            at += 11 + colour_table_bytes(file[at + 9])
        elif file[at] == 0x21:
            at += 2
        else:
            return False
        while file[at]:
            at += 1 + file[at]
        at += 1
    return shows and width > 0 and height > 0


def colour_table_bytes(flags: int) -> int:
    """The bytes of a GIF's colour table."""
    return 3 << (flags & 7) + 1 if flags & 0x80 else 0


def _is_complete_webp(file: bytes) -> bool:
    """Chunks with a picture among them, as long as the file says that it is (RFC 9649 §2.3 to §2.7)."""
    (size,) = unpack_from("<I", file, 4)
    at, end, shows = 12, 8 + size, False
    while at < end:
        kind, length = unpack_from("<4sI", file, at)
        offset, mark = _WEBP_PICTURES.get(kind, (0, None))
        shows = shows or (mark is not None and length > 0 and file.startswith(mark, at + 8 + offset))
        at += 8 + length + length % 2
    return shows and end <= len(file) and at == end


_READERS: Final[Mapping[str, Callable[[bytes], bool]]] = MappingProxyType(
    {
        "image/png": _is_complete_png,
        "image/jpeg": _is_complete_jpeg,
        "image/gif": _is_complete_gif,
        "image/webp": _is_complete_webp,
    }
)
