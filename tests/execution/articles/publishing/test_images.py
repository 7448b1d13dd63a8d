"""Complete images are accepted. Truncated and corrupt ones are rejected."""

import struct

import pytest

from execution.text.images import image_type, is_complete_image
from tests.support.pictures import GIF, png

JPEG = (
    b"\xff\xd8\xff\xe0\x00\x04ab"  # a segment of an application
    b"\xff\xc0\x00\x0b\x08\x00\x01\x00\x01\x01\x01\x11\x00"  # a frame of one pixel
    b"\xff\xda\x00\x08\x01\x01\x00\x00\x3f\x00\x12\xff\x00\x34\xff\xd0\x56"  # a scan with what looks like markers
    b"\xff\xd9"
)
_LOSSLESS = b"VP8L" + struct.pack("<I", 5) + b"\x2f\0\0\0\0" + b"\0"
WEBP = b"RIFF" + struct.pack("<I", 4 + len(_LOSSLESS)) + b"WEBP" + _LOSSLESS
WHOLE = {"png": png(1), "jpeg": JPEG, "gif": GIF, "webp": WEBP}


def taken(content: bytes) -> bool:
    media_type = image_type(content)
    return media_type is not None and is_complete_image(content, media_type)


@pytest.mark.parametrize("name", WHOLE)
def test_complete_image_is_accepted_and_truncated_image_is_rejected(name: str) -> None:
    whole = WHOLE[name]
    assert taken(whole)
    assert taken(whole + b"written behind its end")
    ends = len(whole) - (1 if name == "gif" else 0)  # a GIF may lack its last byte, the trailer
    assert not any(taken(whole[:length]) for length in range(ends))


def test_zero_width_or_corrupted_png_is_rejected() -> None:
    assert not taken(png(1, width=0))
    assert not any(
        taken(bytes((*whole[:at], whole[at] ^ 1, *whole[at + 1 :]))) for whole in (png(1),) for at in range(len(whole))
    )
