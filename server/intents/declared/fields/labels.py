"""Names fields on pages and in statuses."""

from collections.abc import Iterable
from typing import Final

from execution.text.plurals import list_first
from execution.text.titles import shorten_title

_NAMES_MAX: Final = 6
_NAME_CHARS_MAX: Final = 40


def listed(names: Iterable[str], limit: int = _NAMES_MAX) -> str:
    """Name some fields in a sentence."""
    return list_first([f"`{shorten_title(name, _NAME_CHARS_MAX)}`" for name in names], limit)
