"""Decides whether one value is a secret under its name.

A text is either data, such as a setting or a column's value, or it may be prose or source code. In the latter,
`token = read_token()` and `password: ask Ann` are common, so a value needs more than its name.
"""

import re
from typing import Final

from execution.secrets.names import Naming, naming_of
from execution.secrets.randomness import UUID, is_generated_key, is_random

_NO_VALUE: Final = re.compile(
    r"|-?\d{1,3}|[tfyn~-]|true|false|yes|no|on|off|null|none|nil|undefined|(en|dis)abled|optional|required|[|>][-+]?"
    r"|[*x•.]+|\$\(.*\)|\$\{.*\}|\$__\w+\{.*|(?-i:\$[A-Z_][A-Z_0-9]*)|\$\d|\{\{.*|%\(\w+\)s|%\w*%|%[sv]|<[\w :=-]+>"
    r"|[{\[]|\{\w*\}|\[\]|a:0:\{\}|\([a-z ,]+\)|\[(redacted|filtered|hidden|withheld).*|\d+(ms|[smhd])"
    r"|/(app|certs?|config|data|etc|home|keys?|mnt|opt|run|secrets?|srv|tmp|usr|var|vault)(/[\w.-]+)*"
    r"|(\.{1,2}|~)(/[\w.-]+)+|[\w./-]+\.(key|pem|crt|p12|jks|json|txt)"
    r"|https?://[^@?]*|(?-i:Invalid|Forbidden|Unsupported)",
    re.IGNORECASE | re.DOTALL,
)
"""Switches, counts, masks, paths, references to variables, and the first words of validation errors."""
_EXAMPLE: Final = re.compile(
    r"\A(?:[<\[{(]|\$\w+\Z|[A-Z_-]++\Z)|\.\.\.|…|\*\*\*|xxxx|XXXX"
    r"|(?i:(?<![a-z0-9])(?:your|example|placeholder|redacted|omitted|changeme|here)(?![a-z0-9]))"
)
_EXPRESSION: Final = re.compile(
    r"[!&*@$:]?[A-Za-z_][\w.:$>?-]*[(\[<].*|[!&*@$:]?[A-Za-z_]\w*(?:(?:\??\.|::|->)[A-Za-z_]\w*)+(?:[!,;)}\]].*)?"
    r"|[!&*@$:]?[A-Za-z_]+[,;)}:?]+|[A-Za-z]*_[A-Za-z_]*\d?|[a-z]+(?:[A-Z][a-z]+)+|(?:[A-Z][a-z]+\d*)*[A-Z][a-z]+"
    r"|(?i:str|string|text|bytes|varchar|bool|boolean|int|integer|number|any|await|new|self|this|lambda|function)"
)
_ABOUT_SECRETS: Final = re.compile(r"[a-z _.-]*(?:passw|secret|token|key)[a-z _.?:-]*", re.IGNORECASE)
_WORDS: Final = re.compile(r"[A-Za-z_]+")
_LOGIN: Final = re.compile(r"[\w.@-]{1,64}[:/](?!/)(?=\S{0,128}[A-Z!#$%^&*\d])\S{6,128}")
_CHOSEN_PASSWORD: Final = re.compile(r"(?=.*[A-Za-z])(?=.*\d)(?=.*[!#$%^&*])[\w!#$%^&*@.+=-]{8,128}")
_LETTERS_AND_DIGITS: Final = re.compile(r"(?=.*[A-Za-z])(?=.*\d)\S{6,64}")
_SCHEME: Final = re.compile(r"(?:bearer|basic|token) ", re.IGNORECASE)
_SUSPECT_CHARS_MIN: Final = 16
_EXAMPLE_CHARS_MAX: Final = 48


def is_literal(value: str) -> bool:
    """Return whether a value can be a secret itself, unlike a switch, a path or a reference to a variable."""
    return not _NO_VALUE.fullmatch(value.strip())


def is_example(value: str) -> bool:
    """Only the start of a long value is tested, because random text contains any short word sooner or later."""
    return bool(_EXAMPLE.search(value[:_EXAMPLE_CHARS_MAX]))


def is_secret_value(name: str, value: str, *, is_data: bool, is_quoted: bool = True) -> bool:
    """Return whether the whole value is a secret."""
    naming = naming_of(name)
    if naming is Naming.HARMLESS:
        return False
    if naming is Naming.NEUTRAL:
        return is_data and is_generated_key(value.strip())
    if not is_literal(value):
        return False
    if naming is Naming.SUSPECT:
        return _is_suspect_secret(name.lower(), value.strip(), is_data=is_data)
    if is_data:
        return True
    if len(value) < 4 or is_example(value) or " " in value.strip() or _ABOUT_SECRETS.fullmatch(value):
        return False
    if is_generated_key(value):
        return True
    if not is_quoted and _EXPRESSION.fullmatch(value):
        return False
    return naming is Naming.PASSWORD or is_random(value, 12) or (len(value) >= 8 and not _WORDS.fullmatch(value))


def _is_suspect_secret(name: str, value: str, *, is_data: bool) -> bool:
    """A server's results have keys and session IDs that an agent must pass to the next call."""
    if not is_data and (is_example(value) or name == "key" or name.endswith(("id", "session"))):
        return False
    if UUID.fullmatch(value) and (not is_data or name == "key" or "session" in name):
        return False
    if scheme := _SCHEME.match(value):
        return is_data and is_literal(value[scheme.end() :])
    if is_random(value, _SUSPECT_CHARS_MIN):
        return True
    if name.endswith("community"):  # the password of SNMP, or the name of a forum
        return is_data and bool(_LETTERS_AND_DIGITS.fullmatch(value))
    is_login = name.endswith(("auth", "creds")) and _LOGIN.fullmatch(value)
    return is_data and bool(is_login or is_chosen_or_generated(value))


def is_chosen_or_generated(value: str) -> bool:
    """Return whether a value has the form of a strong password or of a key, which no name has."""
    return bool(_CHOSEN_PASSWORD.fullmatch(value)) or is_generated_key(value, 12)
