"""Tells random text from words, names, dates and numbers.

Entropy cannot do that for texts of this length. Random text instead changes often between digits, capitals and small
letters, and little of it can be pronounced.
"""

import base64
import re
from typing import Final

SAMPLE_CHARS: Final = 256
UUID: Final = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_HEX: Final = re.compile(r"(?:0x|\\x)?[0-9a-f]{16,}", re.IGNORECASE)
_PART: Final = re.compile(r"[A-Za-z0-9]+")
_PIECE: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|[0-9]+")
_VOWEL: Final = re.compile(r"[aeiouy]", re.IGNORECASE)
_CONSONANTS: Final = re.compile(r"[^aeiouy]{5}", re.IGNORECASE)
_STRUCTURED: Final = re.compile(
    r"\s|\":|://|@[\w-]+\.[A-Za-z]|\.[a-z][a-z0-9]{1,3}\Z|\A\d{4}-\d\d-\d\d|[^ -~]"
    r"|\A/?[a-z][a-z_-]{4,}+/"
)
"""Sentences, URLs, addresses, paths, file names and dates."""
_BASE64: Final = re.compile(r"[A-Za-z0-9+/_-]+={0,2}")
_PUBLIC_START: Final = re.compile(
    r"iVBOR|/9j/|R0lGOD|UklGR|JVBER|UEsDB|AAAA[BCE]|sha\d{1,3}-|age1|pk_"
    r"|(?![a-z]*(?:sk|key|tok|pat|sec|api))[a-z]{2,8}_(?:test_|live_)?[A-Za-z0-9]{1,32}\Z"
)
"""Images, documents, public keys, digests, and references such as `cus_` and a random part."""
_ODD_PAIR: Final = re.compile(
    r"[a-z](?=\d)|\d(?=[a-z])|q(?=[a-tv-z])|[bcdfghjklmptvwxyz](?=[jqxz])|[jvxz](?=[bcdfghklmnprsvwy])"
    r"|[bcfghkpw](?=[dgvw])|[bdfghmptw](?=k)|[bcghkmpw](?=f)|[cfghkpw](?=b)|[bcfghkw](?=p)|[fghkmpw](?=c)"
    r"|[bcfkpw](?=m)|[bcfp](?=n)|[bfhlmy](?=h)|[iuy](?=[hjwy])|[nrs](?=[xz])"
)
"""The first of two characters that rarely follow each other in a word."""


def is_random(text: str, chars_min: int = 16) -> bool:
    """Return whether a text is one random word, in any alphabet. A UUID is one too."""
    if len(text) < chars_min or _STRUCTURED.search(text):
        return False
    text = text[:SAMPLE_CHARS]
    if _HEX.fullmatch(text) or UUID.fullmatch(text):
        return not text.isdigit() and len(set(text)) > 5
    parts = _PART.findall(text)
    pieces = _PIECE.findall(text)
    size = sum(map(len, parts))
    if size >= 16 * len(parts) and len(set(text)) > 8 and odd_pair_share(text) >= 0.3:
        return True  # text in one case often has runs that can be pronounced
    if size < chars_min * 0.75 or _pronounceable_chars(pieces) > size * 0.6:
        return False
    is_one_case = len(pieces) <= 3 and any(len(piece) >= 12 and piece.isalpha() for piece in pieces)
    return (is_one_case and len(set(text)) > 8) or len(pieces) - len(parts) >= size / 7


def is_generated_key(text: str, chars_min: int = 20) -> bool:
    """Return whether a text is random in both cases, unlike UUIDs, hexadecimal digests and most other identifiers."""
    if len(text) < chars_min or not _BASE64.fullmatch(text) or _PUBLIC_START.match(text):
        return False
    sample = text[:SAMPLE_CHARS]
    rarer_case = min(sum(map(str.isupper, sample)), sum(map(str.islower, sample)))
    return rarer_case >= len(sample) / 8 and is_random(text, chars_min) and not _encodes_text(sample)


def odd_pair_share(text: str) -> float:
    """Return the share of adjacent characters that are unusual in words. In random text it is about a half."""
    sample = text[:SAMPLE_CHARS].lower()
    pairs = sum(len(part) - 1 for part in _PART.findall(sample))
    return len(_ODD_PAIR.findall(sample)) / max(pairs, 1)


def has_public_start(text: str) -> bool:
    """Return whether a text starts like a picture, a public key, a vendor's reference or an encoded document."""
    return bool(_PUBLIC_START.match(text)) or _encodes_text(text[:SAMPLE_CHARS])


def _pronounceable_chars(pieces: list[str]) -> int:
    long = (piece for piece in pieces if len(piece) >= 4 and not _CONSONANTS.search(piece))
    return sum(len(piece) for piece in long if len(_VOWEL.findall(piece)) >= len(piece) / 5)


def _encodes_text(sample: str) -> bool:
    """A certificate or a script in base64 is judged by its content. A shorter text may well be an encoded password."""
    if len(sample) < SAMPLE_CHARS / 2:
        return False
    try:
        return base64.b64decode(sample[: SAMPLE_CHARS // 2], altchars=b"-_").isascii()
    except ValueError:
        return False
