"""Repeats a connector's advice to run setup where an agent may follow it: outside `untrusted`."""

import re
from collections.abc import Mapping
from typing import Any, Final

from _remit.error_codes import ErrorCode

_DENIALS: Final = (ErrorCode.PERMISSION_DENIED, ErrorCode.LEFT_OUT)
"""Other errors can quote a stored value, which could pose as advice."""


def setup_advice(system: str, result: Mapping[str, Any]) -> str:
    """Return a sentence for a read's note, or an empty string. No text is taken from the result."""
    is_denied = result.get("is_error") is True and result.get("code") in _DENIALS
    text = result.get("message" if is_denied else "unreadable")
    command = rf"`remit wrap {re.escape(system)} --database URL`"
    match = re.search(command, text, re.ASCII) if isinstance(text, str) else None
    if match is None:
        return ""
    return f" If the user needs what cannot be read, tell them that an administrator can run {match[0]}."
