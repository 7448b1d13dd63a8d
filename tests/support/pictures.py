"""Small real images for tests, made byte by byte."""

import base64
import io
import struct
import zlib
from typing import Final

GIF: Final = (
    b"GIF89a\x01\x00\x01\x00\x80\x00\x00\xff\xff\xff\x00\x00\x00,\x00\x00\x00\x00\x01\x00\x01\x00\x00\x02\x02D\x01\x00;"
)


def png(seed: int, width: int = 8, height: int = 8) -> bytes:
    """A picture that differs by seed."""
    rows = b"".join(b"\0" + bytes((7 * x + 3 * y + seed) % 256 for x in range(3 * width)) for y in range(height))
    return png_of_rows(rows, width, height)


def png_of_rows(rows: bytes, width: int, height: int) -> bytes:
    """Each row is a zero byte followed by its RGB values."""
    head = struct.pack(">IIBBBBB", width, height, 8, 2, 0, 0, 0)
    parts = ((b"IHDR", head), (b"IDAT", zlib.compress(rows)), (b"IEND", b""))
    return b"\x89PNG\r\n\x1a\n" + b"".join(map(_chunk, parts))


def _chunk(part: tuple[bytes, bytes]) -> bytes:
    name, data = part
    return struct.pack(">I", len(data)) + name + data + struct.pack(">I", zlib.crc32(name + data))


def data_url(content: bytes) -> str:
    return f"data:image/png;base64,{base64.b64encode(content).decode()}"


def png_of_size(seed: int, size: int) -> bytes:
    """A small picture, padded with a private chunk to exactly that many bytes."""
    end = _chunk((b"IEND", b""))
    start = png(seed).removesuffix(end)
    return start + _chunk((b"paDd", bytes(size - len(start) - 2 * len(end)))) + end


def photo(kind: str = "JPEG", *, latitude: tuple[int, int, int] | None = None) -> bytes:
    """A picture with a camera's Exif data."""
    from PIL import ExifTags, Image

    exif = Image.Exif()
    exif[ExifTags.Base.Make] = "Camera"
    if latitude is not None:
        exif[ExifTags.IFD.GPSInfo] = {ExifTags.GPS.GPSLatitudeRef: "N", ExifTags.GPS.GPSLatitude: latitude}
    file = io.BytesIO()
    Image.new("RGB", (8, 8)).save(file, kind, exif=exif)
    return file.getvalue()
