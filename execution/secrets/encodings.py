"""Decodes the binary values that databases print as text, and reads the strings of a pickle without loading it."""

import base64
import io
import pickletools
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from execution.secrets.key_files import Span

_ENCODED: Final = re.compile(
    r"(?:\\x|\bX'|\b0x|\b(?=800[2-5]))(?P<hex>[0-9a-fA-F]{24,}+)"
    r"|(?<![\w+/])(?P<base64>gA[JMNSW][A-Za-z0-9+/]{17,}+(?:\n(?!gA)[A-Za-z0-9+/]++)*=*+)"
    r"|(?P<escaped>(?:\\200[\x02-\x05]|\(dp[01]\n).*?(?=\\200[\x02-\x05]|\(dp0\n|\Z))",
    re.DOTALL,
)
_ESCAPE: Final = re.compile(rb"\\([0-3][0-7]{2}|\\)")
_PICKLE: Final = re.compile(rb"\x80[\x02-\x05]|\(dp[01]\n")
_BOOKKEEPING: Final = ("MEMOIZE", "PUT", "BINPUT", "LONG_BINPUT", "FRAME")


def encoded_strings(text: str) -> Iterator[tuple[Span, list[str]]]:
    """Yield where each encoded value is, with its text or the items of its pickle. Other items are empty strings."""
    for found in _ENCODED.finditer(text):
        data = _decoded(found)
        span = found.span(found.lastgroup or 0)
        if _PICKLE.match(data):
            yield span, _pickled_strings(data)
        elif data[:32].isascii():
            yield span, [data.decode(errors="replace")]


def _decoded(found: re.Match[str]) -> bytes:
    if found["hex"]:
        digits = found["hex"]
        return bytes.fromhex(digits[: len(digits) // 2 * 2])
    if found["base64"]:
        digits = found["base64"].replace("\n", "").rstrip("=")
        return base64.b64decode(digits + "A" * (-len(digits) % 4))
    return _ESCAPE.sub(_escaped_byte, found["escaped"].encode(errors="replace"))


def _escaped_byte(escape: re.Match[bytes]) -> bytes:
    return b"\\" if escape[1] == b"\\" else bytes([int(escape[1], 8)])


def _pickled_strings(data: bytes) -> list[str]:
    strings = []
    with suppress(ValueError, DeprecationWarning):  # the value is cut off, or is no pickle after all
        for opcode, argument, _ in pickletools.genops(io.BytesIO(data)):
            if isinstance(argument, bytes):
                strings.append(argument.decode(errors="replace"))
            elif opcode.name not in _BOOKKEEPING:
                strings.append(argument if isinstance(argument, str) else "")
    return strings
