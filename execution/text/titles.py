"""Fits names on one line, for titles and for the warning about arguments that a title leaves out."""

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

from execution.text.plurals import and_more

TITLE_CHARS_MAX: Final = 100
_NAMES_SHOWN_MAX: Final = 5
_NAME_CHARS_MAX: Final = 40


def shorten_title(title: str, chars_max: int = TITLE_CHARS_MAX) -> str:
    """Fit text on one line, without invisible characters. Both ends are kept, because paths differ at either."""
    if len(title) > 20 * chars_max:
        title = title[: 10 * chars_max] + title[-10 * chars_max :]
    visible = "".join(" " if unicodedata.category(each) in ("Cc", "Cf", "Cs") else each for each in title)
    line, tail = " ".join(visible.split()).rstrip("."), chars_max // 3
    return line if len(line) <= chars_max else f"{line[: chars_max - tail - 1]}…{line[-tail:]}"


def first_sentence(summary: str, chars_max: int = TITLE_CHARS_MAX) -> str:
    """Return how an intent's summary begins. A long sentence is cut between two words."""
    sentence = re.split(r"(?<=\w{3}\.)\s+(?=[A-Z])|\n", summary.strip())[0]
    return sentence if len(sentence) <= chars_max else f"{sentence[:chars_max].rsplit(' ', 1)[0]}…"


def undeclared_warning(paths: Sequence[str]) -> str:
    """Warn that a call has arguments which its tool does not declare. Returns an empty string if it has none."""
    if not paths:
        return ""
    names = ", ".join(f"`{shorten_title(path, _NAME_CHARS_MAX)}`" for path in paths[:_NAMES_SHOWN_MAX])
    more = and_more(len(paths) - _NAMES_SHOWN_MAX)
    noun, pronoun = ("argument", "it") if len(paths) == 1 else ("arguments", "them")
    effect = f"it will probably ignore {pronoun} and really make the change"
    return f"The tool does not declare the {noun} {names}{more}, so {effect}."
