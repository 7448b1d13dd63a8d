"""Decompress response bodies within a size limit.

Remit asks for uncompressed responses, but some hosts compress them anyway, occasionally twice.
"""

import zlib
from typing import Final

from _remit.error_codes import ErrorCode

LAYERS_MAX: Final = 2
_GZIP_OR_ZLIB: Final = zlib.MAX_WBITS | 32
_RAW_DEFLATE: Final = -zlib.MAX_WBITS
_FORMATS: Final = {"gzip": (_GZIP_OR_ZLIB,), "x-gzip": (_GZIP_OR_ZLIB,), "deflate": (_GZIP_OR_ZLIB, _RAW_DEFLATE)}
_UNCOMPRESSED: Final = frozenset({"", "identity", "none", "utf-8"})
"""The last two are not standard, but PHP applications send them to turn compression off."""


class DecompressionError(ValueError):
    """The body cannot be decompressed. The message is the error code."""


def decompress(body: bytes, content_encoding: str, bytes_max: int) -> bytes:
    """Return the decoded body. Raises DecompressionError if it is corrupt, in an unsupported encoding, or too large."""
    layers = [name for name in map(str.strip, content_encoding.lower().split(",")) if name not in _UNCOMPRESSED]
    if len(layers) > LAYERS_MAX:
        raise DecompressionError("unreadable_encoding")
    for name in reversed(layers):
        body = body and _decompress_with_limit(body, name, bytes_max)
    return body


def _decompress_with_limit(body: bytes, encoding: str, bytes_max: int) -> bytes:
    for window_bits in _FORMATS.get(encoding, ()):
        stream = zlib.decompressobj(window_bits)
        try:
            plain = stream.decompress(body, bytes_max + 1)
        except zlib.error:
            continue
        if len(plain) > bytes_max:
            raise DecompressionError(ErrorCode.ANSWER_TOO_LARGE)
        if stream.eof:
            return plain
    raise DecompressionError("unreadable_encoding")
