"""Masks the values of settings, and of keys in JSON, YAML and PHP-serialized text, that are named like secrets.

Documents are scanned and not parsed, because a read can return a part of one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Final

from adapters._database.privacy.secret_names import is_secret_key
from remit import CREDENTIAL_MASK, mask_credentials

_NO_SECRET: Final = re.compile(
    r"|-?\d{1,3}|[tfyn]|true|false|yes|no|on|off|null|none|(en|dis)abled|\[\]|\{\}|a:0:\{\}", re.I
)
_NAME: Final = r"[^\s\"\\]{1,200}+"
_KEY: Final = re.compile(
    rf'"(?:name|key)": ?"(?P<pair>{_NAME})",\s*+"value": ?'
    rf'|"(?P<json>{_NAME})"\s*+(?::|=>)\s*+'
    rf'|s:\d++:"(?P<php>{_NAME})";'
)
_YAML_KEY: Final = re.compile(r"^(?P<indent>[ -]*+):?(?P<yaml>[\w.-]++):(?=\s) *+", re.M)
_STRING: Final = r'"(?:[^"\\]++|\\.?)*(?:"|\Z)'
_JSON_SCALAR: Final = re.compile(rf"{_STRING}|\d++", re.S)
_PHP_STRING: Final = re.compile(r's:(\d{1,10}):"')
_NESTED_START: Final = re.compile(r'[\[{]|a:\d++:\{|O:\d++:"')
_NESTED_PART: Final = re.compile(rf"{_PHP_STRING.pattern}|{_STRING}|[\[\]{{}}]", re.S)
_DEPTHS: Final = {"[": 1, "{": 1, "]": -1, "}": -1}
_QUOTED_DOCUMENT: Final = re.compile(rf'(?<!\\)(?="(?:[\[{{]|a:\d|---)){_STRING}', re.S)


@dataclass(frozen=True)
class Masker:
    """Masks values by their names, except for the names in `readable`."""

    readable: Collection[str] = ()

    def is_secret(self, name: str, value: str, *, is_setting: bool = False) -> bool:
        """Return whether the name is that of a secret, and the value is more than a switch or a count."""
        value = value.strip("\"' \n")
        if name in self.readable or _NO_SECRET.fullmatch(value):
            return False
        return is_secret_key(name, is_setting=is_setting, is_number=value.isdigit())

    def value(self, text: str, settings: Collection[str] = ()) -> str:
        """Return a value as agents get it. `settings` are the names of the settings that it may belong to."""
        if any(self.is_secret(name, text, is_setting=True) for name in settings):
            return CREDENTIAL_MASK
        if "PRIVATE KEY" in text:
            text = mask_credentials(text)
        if text.startswith("---"):
            text = self._members(text, _YAML_KEY)
        if '\\"' in text:
            text = _QUOTED_DOCUMENT.sub(self._quoted_document, text)
        return self._members(text, _KEY) if '"' in text else text

    def _members(self, text: str, keys: re.Pattern[str]) -> str:
        parts = []
        position = 0
        for key in keys.finditer(text):
            name = key[key.lastgroup or 0]
            if key.end() <= position or not is_secret_key(name) or _is_php_value(text, key):
                continue
            start, end = _value_span(text, key)
            if self.is_secret(name, text[start:end]):
                parts += [text[position:start], CREDENTIAL_MASK if key.lastgroup == "php" else f'"{CREDENTIAL_MASK}"']
                position = end
        return "".join([*parts, text[position:]])

    def _quoted_document(self, string: re.Match[str]) -> str:
        """Mask a document that is stored in a JSON string, whose end may be cut off."""
        for candidate in (string[0], f'{string[0]}"', string[0].rpartition("\\")[0] + '"'):
            try:
                document = json.loads(candidate)
            except ValueError:
                continue
            masked = self.value(document)
            return string[0] if masked == document else json.dumps(masked)
        return string[0]


def _is_php_value(text: str, key: re.Match[str]) -> bool:
    """PHP writes keys and values alike, so the word in `"type";s:8:"password"` would pass for a key."""
    return key.lastgroup == "php" and text.endswith('s:4:"type";', 0, key.start())


def _value_span(text: str, key: re.Match[str]) -> tuple[int, int]:
    """Return where the value after a key starts and ends. One that is cut off ends with the text."""
    start = key.end()
    if key.lastgroup == "yaml":
        lines = re.compile(rf".*(?:\n+ {{{len(key['indent'])}}}[ -].*)*").match(text, start)
        return lines.span() if lines else (start, start)
    if string := _PHP_STRING.match(text, start):
        return string.end(), _php_string_end(text, string)
    if _NESTED_START.match(text, start):
        return start, _nested_end(text, start)
    scalar = _JSON_SCALAR.match(text, start)
    return scalar.span() if scalar else (start, start)


def _php_string_end(text: str, header: re.Match[str]) -> int:
    """The header counts bytes. A search and replace may have left it too small."""
    size = int(header[1])
    content = text[header.end() : header.end() + size].encode(errors="replace")[:size].decode(errors="ignore")
    end = text.find('";', header.end() + len(content))
    return len(text) if end < 0 else end


def _nested_end(text: str, position: int) -> int:
    depth = 0
    while part := _NESTED_PART.search(text, position):
        position = _php_string_end(text, part) + 1 if part[1] else part.end()
        depth += _DEPTHS.get(part[0], 0)
        if depth == 0 and part[0] in _DEPTHS:
            return position
    return len(text)
