"""Canonical base64url (RFC 4648 §5) without padding, as JWS uses it (RFC 7515 §2).

The standard decoder accepts padding, stray characters and non-zero trailing bits, which would give one token many valid
spellings.
"""

import base64
import string
from typing import Final

ALPHABET: Final = frozenset(string.ascii_letters + string.digits + "-_")


def encode(raw: bytes) -> str:
    """Encode as base64url without padding."""
    return base64.urlsafe_b64encode(raw).rstrip(b"=").decode("ascii")


def decode(text: str) -> bytes | None:
    """The bytes, or None unless `encode` gives exactly `text` back."""
    if not ALPHABET.issuperset(text) or len(text) % 4 == 1:
        return None
    raw = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    return raw if encode(raw) == text else None
