"""The signature of an emergency approval, which carries the reason that it covers.

The reason is part of the signature's text so that it goes wherever the signature is copied, as to a plan's calls.
"""

from typing import Final

from capabilities import base64url

_PREFIX: Final = "emergency."


def emergency_signature(reason: str, signature: str) -> str:
    """Join a reason and the signature of a statement that includes it."""
    return f"{_PREFIX}{base64url.encode(reason.encode())}.{signature}"


def emergency_note(signature: str) -> str:
    """Return what an export says about an emergency approval, or an empty string for any other."""
    reason, _ = split_signature(signature)
    return f"Emergency approval of their own change. Reason: {reason}" if reason else ""


def split_signature(signature: str) -> tuple[str, str]:
    """Return the reason and the signature itself. The reason is empty unless it is an emergency approval."""
    if not signature.startswith(_PREFIX):
        return "", signature
    encoded, _, own = signature.removeprefix(_PREFIX).partition(".")
    reason = (base64url.decode(encoded) or b"").decode(errors="replace")
    return (reason, own) if reason.strip() else ("", signature)
