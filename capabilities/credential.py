"""Detects tokens that leaked into tool arguments or into text about to be stored.

Such a token has passed through a prompt and a transcript, so the gateway refuses the call (`credential_in_arguments`),
redacts the token and revokes it. The search runs in linear time and matches any compact JWS with an access-token header
(RFC 9068 §2.1), even if it is unsigned or embedded in other text.
"""

import binascii
import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

HEADER_CHARS_MAX: Final = 512
REDACTED: Final = "[redacted:credential]"
HEADER_CHARS_MIN: Final = 22  # {"typ":"at+jwt"}
_TOKEN_TYPES: Final = frozenset({"at+jwt", "application/at+jwt"})
_CANDIDATE: Final = re.compile(rf"(?<![\w-])[\w-]{{{HEADER_CHARS_MIN},}}+(?=(\.[\w-]++\.[\w-]*+))", re.ASCII)
"""A segment that is long enough for a header. The group is the two segments after it."""
_STANDARD_ALPHABET: Final = bytes.maketrans(b"-_", b"+/")
_BRACE: Final = ord("{")


@dataclass(frozen=True, slots=True, kw_only=True)
class FoundCredential:
    """A token's position in a text. `raw` is for verifying and revoking it, and is kept out of `repr`."""

    start: int
    end: int
    raw: str = field(repr=False)


def find_credentials(text: str) -> tuple[FoundCredential, ...]:
    """All access tokens in `text`, in order, without overlap."""
    found = []
    position = 0
    while candidate := _CANDIDATE.search(text, position):
        position = candidate.end()
        header = _find_token_header_in_base64(candidate[0])
        if header is not None:
            start = candidate.start() + header
            position = candidate.end(1)
            found.append(FoundCredential(start=start, end=position, raw=text[start:position]))
    return tuple(found)


def tokens_in(value: Any) -> Iterator[str]:
    """Every token in any text of a JSON value, keys included."""
    return (found.raw for text in texts_in(value) for found in find_credentials(text))


def texts_in(value: Any) -> Iterator[str]:
    """Every text of a JSON value, keys included. Iterative; a message holds a bounded number of values."""
    waiting = [value]
    while waiting:
        item = waiting.pop()
        if isinstance(item, str):
            yield item
        elif isinstance(item, Mapping):
            waiting += [*item.keys(), *item.values()]
        elif isinstance(item, list | tuple):
            waiting += item


def redact(text: str) -> str:
    """`text` with every access token replaced by a fixed word. Redacting twice changes nothing more."""
    parts: list[str] = []
    at = 0
    for found in find_credentials(text):
        parts += [text[at : found.start], REDACTED]
        at = found.end
    return "".join([*parts, text[at:]])


def _find_token_header_in_base64(segment: str) -> int | None:
    """Find the start of an access token header that runs to the end of the segment.

    Leading text can shift the base64 alignment, so each of the four alignments is decoded once. The header size
    limit bounds the work.
    """
    longest = min(len(segment), HEADER_CHARS_MAX)
    encoded = segment[-longest:].encode().translate(_STANDARD_ALPHABET)
    for remainder, padding in ((0, b""), (2, b"=="), (3, b"=")):
        skipped = (longest - remainder) % 4
        raw = binascii.a2b_base64(encoded[skipped:] + padding)
        if raw.rstrip().endswith(b"}") and (at := _find_token_header_in_bytes(raw)) is not None:
            return len(segment) - longest + skipped + at // 3 * 4
    return None


def _find_token_header_in_bytes(raw: bytes) -> int | None:
    """Find the first three-byte boundary from which the rest of `raw` is an access token header."""
    if b"at+jwt" not in raw.lower() and b"\\" not in raw:
        return None
    starts = (at for at in range(0, len(raw), 3) if at == 0 or raw[at] == _BRACE)
    return next((at for at in starts if _is_access_token_header(raw[at:])), None)


def _is_access_token_header(raw: bytes) -> bool:
    try:
        header = json.loads(raw)
    except ValueError, RecursionError:
        return False
    kind = header.get("typ") if isinstance(header, dict) else None
    return isinstance(kind, str) and kind.lower() in _TOKEN_TYPES
