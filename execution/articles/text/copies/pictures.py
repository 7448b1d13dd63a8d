"""Converts a picture whose format or size a system does not accept."""

import io
import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from execution.text.images import image_type

if TYPE_CHECKING:
    from PIL.Image import Image

PIXELS_MAX: Final = 50_000_000
"""A small file can describe a huge picture, so a larger one is never decoded."""
_SIZE_MAX: Final = (2_048, 30_000)
_JPEG_QUALITY: Final = 85
_SHRINK_FACTOR: Final = 0.75
_SHRINKS_MAX: Final = 8


class UnusablePicture(Exception):
    """Its text is a clause that says why."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConvertedPicture:
    """`description` gives the new format and size."""

    content: bytes
    description: str
    was_animated: bool


def picture_problem(content: bytes, formats: Sequence[str], bytes_max: int | None) -> str | None:
    """Return a clause that says why the system would refuse the file, or None."""
    own_format = (image_type(content) or "").removeprefix("image/")
    if own_format not in formats:
        return f"it is a {own_format.upper()} file, and the system takes only {', '.join(formats).upper()}"
    if bytes_max is not None and len(content) > bytes_max:
        return f"it has {len(content):,} bytes, and the limit is {bytes_max:,}"
    return None


def convert_picture(content: bytes, formats: Sequence[str], bytes_max: int | None) -> ConvertedPicture:
    """Return a PNG or JPEG file within the limits. Raises UnusablePicture."""
    image, was_animated = _decode(content)
    # PNG keeps the text of a screenshot sharp, but gains nothing for what is a JPEG already.
    preferred = ("jpeg", "png") if image_type(content) == "image/jpeg" else ("png", "jpeg")
    for _ in range(_SHRINKS_MAX):
        for name in (name for name in preferred if name in formats):
            encoded = _encode(image, name)
            if bytes_max is None or len(encoded) <= bytes_max:
                description = f"a {name.upper()} file of {image.width} by {image.height} pixels"
                return ConvertedPicture(content=encoded, description=description, was_animated=was_animated)
        image.thumbnail((max(1, image.width * _SHRINK_FACTOR), max(1, image.height * _SHRINK_FACTOR)))
    raise UnusablePicture("it cannot be converted to a format and size that the system takes")


def _decode(content: bytes) -> tuple[Image, bool]:
    """Return the first frame, upright and within `_SIZE_MAX`, and whether there are more."""
    from PIL import Image, ImageOps  # only a conversion loads it

    too_large = f"it has more than {PIXELS_MAX:,} pixels, which Remit does not convert"
    try:
        with Image.open(io.BytesIO(content), formats=("PNG", "JPEG", "GIF", "WEBP")) as file:
            if file.width * file.height > PIXELS_MAX:
                raise UnusablePicture(too_large)
            is_animated = file.format != "MPO" and getattr(file, "is_animated", False)  # MPO is a camera's JPEG
            image = ImageOps.exif_transpose(file)
        if image.mode == "I;16":  # converting it directly would make nearly every pixel white
            image = image.point(lambda value: value / 256)
        if image.mode not in ("RGB", "RGBA", "P"):
            image.info.pop("icc_profile", None)
        image = image.convert("RGBA" if image.has_transparency_data else "RGB")
        image.thumbnail(_SIZE_MAX)
    except Image.DecompressionBombError, Image.DecompressionBombWarning:
        raise UnusablePicture(too_large) from None
    except OSError, ValueError, SyntaxError, EOFError, LookupError, TypeError, ArithmeticError, struct.error:
        raise UnusablePicture("its file is damaged") from None
    return image, is_animated


def _encode(image: Image, name: str) -> bytes:
    from PIL import Image

    profile = image.info.get("icc_profile")
    if name == "jpeg" and image.mode == "RGBA":
        paper = Image.new("RGBA", image.size, "white")
        image = Image.alpha_composite(paper, image).convert("RGB")
    file = io.BytesIO()
    image.save(file, name, quality=_JPEG_QUALITY, icc_profile=profile)
    return file.getvalue()
