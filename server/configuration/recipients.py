"""Parses the public keys that backups are encrypted to."""

from __future__ import annotations

import re
from typing import Any, Final

_RECIPIENT: Final = re.compile(r"age1[a-z0-9]{58}|ssh-(ed25519|rsa) [A-Za-z0-9+/=]+( [^\n]*)?")


def parse_recipient(text: str) -> Any:
    """Return pyrage's recipient for a public key. Raises ValueError, or ImportError without the extra `encryption`."""
    # No message quotes the text, which may be a private key that was pasted by mistake.
    if not _RECIPIENT.fullmatch(text):
        raise ValueError("use a public key that starts with age1, ssh-ed25519 or ssh-rsa")
    import pyrage

    kind = pyrage.ssh if text.startswith("ssh-") else pyrage.x25519
    try:
        return kind.Recipient.from_str(text)
    except pyrage.RecipientError:
        raise ValueError("the public key is mistyped, incomplete or too weak") from None
