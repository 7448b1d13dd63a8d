"""Patterns that a database can apply itself, for the rows that are too many for Remit to read first.

One chooses the rows that Remit must judge, and the others mask the commonest forms of secrets. The regular
expressions mean the same in Python and on every server.
"""

import re
from itertools import groupby
from typing import Final

from remit import CREDENTIAL_MASK, SECRET_KEYWORD

_NAME: Final = (
    r"(?:pass(?:word|wd|phrase)?|pwd|secret|token|credentials?|(?:api|secret|private|access|auth|license)[_.-]?key)"
)
SETTING_NAME: Final = rf"(?i){_NAME}$"
SWITCH: Final = r"(?i)^(?:\d{0,3}|true|false|yes|no|on|off)$"
PARTS: Final = (
    rf'(?i)({_NAME}"(?:\s*(?::|=>)\s*|;s:\d+:)")(?:[^"\\]|\\.)+',
    rf'(?i)("(?:name|key)": ?"[^"]*(?:{_NAME}|authorization)",\s*"value": ?")(?:[^"\\]|\\.)+',
    r'(://[^/:@\s"]*:)[^/@\s"]+(?=@)',
)
"""Each matches a secret inside a value, after a group that stays."""
_KEYWORD: Final = "|".join(
    f"{start}(?:{'|'.join(word.removeprefix(start) for word in words)})"
    for start, words in groupby(sorted(SECRET_KEYWORD.pattern.split("|")), lambda word: word[0].strip("["))
)
"""MySQL tries each alternative at each position, so they are grouped by their first letter."""
HINTS: Final = (
    rf"(?:{_KEYWORD})[a-z0-9_.-]{{0,20}}(?:$|[\\\"' ]*(?:=>|[:=,;])[\s\"]*(?:[^\s\">\[]|\[[^r]))",
    r"[a-z0-9]{16}",
    r"://[^/:@\s]*:[^\[@\s][^@\s]*@|@(?:tcp|unix)\(",
)
"""They match, in lower case, a secret's name before a value that is not masked, a long word, and a login in a URL."""
_HINT: Final = re.compile("|".join(HINTS))
_INITIALS: Final = "".join(word[0] for word in re.findall("[a-z]+", _NAME))
_PARTS: Final = [re.compile(pattern.replace(_NAME, f"(?=[{_INITIALS}]){_NAME}")) for pattern in PARTS]
"""When it ignores case, Python tries each name at each position. The lookahead would slow down PostgreSQL."""


def has_hint(text: str) -> bool:
    """Return False if a value, or the name of a setting, shows no sign of a secret."""
    return bool(_HINT.search(text.lower()))


def is_secret_setting(name: str, text: str) -> bool:
    """Return whether a whole value is masked for the name of its setting."""
    return bool(re.search(SETTING_NAME, name)) and not re.search(SWITCH, text)


def without_secret_parts(text: str) -> str:
    """Return a value with masks in place of the parts that the patterns find."""
    for pattern in _PARTS:
        text = pattern.sub(rf"\1{CREDENTIAL_MASK}", text)
    return text
