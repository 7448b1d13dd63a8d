"""Masks with patterns that a database can apply itself, for the rows that are too many for Remit to read first.

They find only the commonest forms of secrets. The regular expressions mean the same in Python and on every server.
"""

from __future__ import annotations

import re
from typing import Final

from remit import CREDENTIAL_MASK

_NAME: Final = (
    r"(?:pass(?:word|wd|phrase)?|pwd|secret|token|credentials?|(?:api|secret|private|access|auth|license)[_.-]?key)"
)
SETTING_NAME: Final = rf"(?i){_NAME}$"
SWITCH: Final = r"(?i)^(?:\d{0,3}|true|false|yes|no|on|off)$"
PARTS: Final = (
    rf'(?i)({_NAME}"(?:\s*(?::|=>)\s*|;s:\d+:)")(?:[^"\\]|\\.)+',
    r'(://[^/:@\s"]*:)[^/@\s"]+(?=@)',
)
"""Each matches a secret inside a value, after a group that stays."""


def is_secret_setting(name: str, text: str) -> bool:
    """Return whether a whole value is masked for the name of its setting."""
    return bool(re.search(SETTING_NAME, name)) and not re.search(SWITCH, text)


def without_secret_parts(text: str) -> str:
    """Return a value with masks in place of the parts that the patterns find."""
    for pattern in PARTS:
        text = re.sub(pattern, rf"\1{CREDENTIAL_MASK}", text)
    return text
