"""Parses the public keys that backups are encrypted to."""

import re
from typing import Any, Final

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey
from cryptography.hazmat.primitives.serialization import load_ssh_public_key

_AGE_KEY: Final = re.compile(r"age1[a-z0-9]{58}")
_OTHER_AGE_KEY: Final = re.compile(r"age1[\w.+-]+1[a-z0-9]{6,}")
"""The data of a key has no 1, so a second one ends the name of its type, as in age1pq1."""
_SSH_KEY: Final = re.compile(r"ssh-(ed25519|rsa) [A-Za-z0-9+/=]+( [^\n]*)?")
_RSA_BITS_MIN: Final = 2_048
_RSA_BITS_MAX: Final = 4_096
_MISTYPED: Final = "the public key is mistyped or incomplete"


def parse_recipient(text: str) -> Any:
    """Return pyrage's recipient for a public key. Raises ValueError, or after its own checks ImportError."""
    # No message quotes the text, which may be a private key that was pasted by mistake.
    if _SSH_KEY.fullmatch(text):
        _check_ssh_key(text)
    elif not _AGE_KEY.fullmatch(text):
        raise ValueError(_unsupported(text))
    import pyrage

    kind = pyrage.ssh if text.startswith("ssh-") else pyrage.x25519
    try:
        return kind.Recipient.from_str(text)
    except pyrage.RecipientError:
        raise ValueError(_MISTYPED) from None


def _unsupported(text: str) -> str:
    if _OTHER_AGE_KEY.fullmatch(text):
        return "post-quantum, hardware and plugin keys are not supported; use a key from a plain `age-keygen`"
    if text.startswith(("age1", "ssh-ed25519", "ssh-rsa")):
        return _MISTYPED
    return "use a public key that starts with age1, ssh-ed25519 or ssh-rsa"


def _check_ssh_key(text: str) -> None:
    try:
        key = load_ssh_public_key(text.encode())
    except ValueError, UnsupportedAlgorithm:
        raise ValueError(_MISTYPED) from None
    if isinstance(key, RSAPublicKey) and not _RSA_BITS_MIN <= key.key_size <= _RSA_BITS_MAX:
        raise ValueError(
            f"the RSA key has {key.key_size} bits, and only {_RSA_BITS_MIN} to {_RSA_BITS_MAX} are supported"
        )
