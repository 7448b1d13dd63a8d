"""Decides from its values whether a column is left out, or stays readable with its secrets masked."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from adapters.database.settings import Settings
from remit import Judgment, Secrecy, find_secrets, judge_values

_PARTLY_SECRET: Final = Judgment(Secrecy.UNSURE, "some rows or parts of values hold secrets, which are masked")
_URL_OR_DOCUMENT: Final = re.compile(r'\s*([a-z][a-z0-9+.-]*://|[{\[]\s*["{])', re.I)
_SETTINGS_MIN: Final = 2
"""One secret in a table of settings says nothing about the rows that will follow."""
_RANDOM_TEXTS: Final = ("9b2f6c1d0e8a47b3a5c4d7e6f1a2b3c4", "Q7XK2M5ZR3VB6NWT")
_WORD: Final = re.compile(r"(?:\\x)?[\w+/-]{12,}+=*+", re.ASCII)
_NAME_OR_TIME: Final = re.compile(r"[a-z]++(?:_[a-z]++)+|[\dT+-]++")
_BINARY_KEY_CHARS_MAX: Final = 131
"""64 bytes as a literal."""
_SINGLE_CHARS_MAX: Final = 4000


@dataclass(frozen=True)
class SampledColumn:
    """A column whose values decide whether it is secret.

    Attributes:
        is_setting: Another column names each of its values.
        order: Its table's primary key, if that is one readable column.
        named_values: The columns whose values it names, if it turns out to hold the names of settings.
        neighbours: All columns of its table.
    """

    name: tuple[str, str, str]
    type: str = ""
    is_key: bool = False
    is_setting: bool = False
    order: str = ""
    named_values: tuple[str, ...] = ()
    neighbours: tuple[str, ...] = field(default=(), compare=False)

    def judge(self, values: Sequence[str]) -> Judgment:
        """Judge values as if they were all that it holds."""
        _, table, column = self.name
        return judge_values(column, values, container=table, is_key=self.is_key, neighbours=self.neighbours)

    @cached_property
    def is_suspect(self) -> bool:
        """Whether its name is such that any random value would be a secret."""
        return any(map(self.is_secret, _RANDOM_TEXTS))

    def is_secret(self, value: str, *, is_stored: bool = False) -> bool:
        """Judge one value that no sample has seen. Texts and documents are masked in parts instead.

        Randomness alone counts only if the value `is_stored` in a table, because a query can compute a digest.
        """
        if self.is_setting or " " in value.strip() or len(value) > _SINGLE_CHARS_MAX:
            return False
        _, table, column = self.name
        is_file = value.startswith(("X'", "\\x", "0x")) and len(value) > _BINARY_KEY_CHARS_MAX
        if value.startswith("X'"):
            value = value[2:-1]
        judgment = self.judge([value])
        if judgment.is_presumed and (is_file or not is_stored or not table):
            return False
        return judgment.secrecy is Secrecy.SECRET and not _has_maskable_parts(column, [value])

    def secret_words(self, text: str) -> list[tuple[int, int]]:
        """Return the spans of what may be its secrets in a text that a query computed from it."""
        words = (word for word in _WORD.finditer(text) if not _NAME_OR_TIME.fullmatch(word[0]))
        return [word.span() for word in words if self.is_secret(word[0])]


def judge_column(settings: Settings, column: SampledColumn, values: Sequence[str], *, is_setting: bool) -> Judgment:
    """Judge a sample. `is_setting` says that another column names each value, as in a table of settings."""

    def is_secret(texts: Sequence[str]) -> bool:
        return column.judge(texts).secrecy is Secrecy.SECRET

    judgment = column.judge(values)
    if judgment.secrecy is not Secrecy.SECRET or not settings.mask_credentials or is_secret([]):
        return judgment
    if is_setting and judgment.is_presumed:
        return _PARTLY_SECRET  # the name of each setting may explain its value
    if is_setting:
        has_only_secrets = len(values) >= _SETTINGS_MIN and all(is_secret([value]) for value in values)
        return judgment if has_only_secrets else _PARTLY_SECRET
    return _PARTLY_SECRET if _has_maskable_parts(column.name[2], values) else judgment


def _has_maskable_parts(column: str, values: Sequence[str]) -> bool:
    """Return whether masks cover the secrets and leave the rest. A read masks a URL without its column's name."""
    if not all(map(_URL_OR_DOCUMENT.match, values)):
        return False
    has_secrets = False
    for value in values:
        spans = find_secrets(value, name=column)
        is_document = value.lstrip().startswith(("{", "["))
        if (0, len(value)) in spans or (spans and not is_document and not find_secrets(value)):
            return False
        has_secrets |= bool(spans)
    return has_secrets
