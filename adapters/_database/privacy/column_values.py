"""Decides from its values whether a column is left out, or stays readable with its secrets masked."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from adapters._database.settings import Settings
from remit import Judgment, Secrecy, find_secrets, judge_values

_PARTLY_SECRET: Final = Judgment(Secrecy.UNSURE, "some rows or parts of values hold secrets, which are masked")
_URL_OR_DOCUMENT: Final = re.compile(r'\s*([a-z][a-z0-9+.-]*://|[{\[]\s*["{])', re.I)
_SETTINGS_MIN: Final = 2
"""One secret in a table of settings says nothing about the rows that will follow."""


def judge_column(
    settings: Settings, name: tuple[str, str, str], values: Sequence[str], *, is_key: bool, is_setting: bool
) -> Judgment:
    """Judge a sample. `is_setting` says that another column names each value, as in a table of settings."""
    _, table, column = name

    def is_secret(texts: Sequence[str]) -> bool:
        return judge_values(column, texts, container=table, is_key=is_key).secrecy is Secrecy.SECRET

    judgment = judge_values(column, values, container=table, is_key=is_key)
    if judgment.secrecy is not Secrecy.SECRET or not settings.mask_credentials or is_secret([]):
        return judgment
    if is_setting:
        has_only_secrets = len(values) >= _SETTINGS_MIN and all(is_secret([value]) for value in values)
        return judgment if has_only_secrets else _PARTLY_SECRET
    has_maskable_parts = all(map(_URL_OR_DOCUMENT.match, values)) and _has_found_parts(column, values)
    return _PARTLY_SECRET if has_maskable_parts else judgment


def _has_found_parts(column: str, values: Sequence[str]) -> bool:
    """Return whether a mask would cover a part of some values, and none as a whole."""
    spans = [(value, span) for value in values for span in find_secrets(value, name=column)]
    return bool(spans) and all(span != (0, len(value)) for value, span in spans)
