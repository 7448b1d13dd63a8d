"""Shortens a title or a summary to a system's limit, at a place where a reader can stop."""

import unicodedata
from typing import Final

from execution.articles.text.as_written.scripts import is_cjk
from execution.text.picture_sources import text_length

_JOINER: Final = "\u200d"
_INSIDE_WORD: Final = ".,'\u2019-_"
"""As in 3.14, 1,000, don't and e-mail."""
_ENDS_TEXT: Final = frozenset({"Pe", "Pf"})
"""The categories of closing brackets and quotation marks."""


def shorten(text: str, chars_max: int) -> str:
    """Return the start of a text that is too long, with an ellipsis."""
    limit = min(len(text), chars_max) - 1
    while limit > 0 and text_length(text[:limit]) >= chars_max:
        limit -= 1
    ends = [at for at in range(limit, 0, -1) if not _splits_word(text, at)]
    # CJK words have no spaces between them, so only a punctuation mark or another script is certain to end one.
    certain = [
        at for at in ends if at >= limit // 2 and not (_is_cjk_letter(text[at - 1]) and _is_cjk_letter(text[at]))
    ]
    start = text[: next(iter(certain or ends), limit)]
    return f"{_without_open_ending(start) or start}…"


def _splits_word(text: str, at: int) -> bool:
    before = text[at - 1]
    after = text[at]
    if _JOINER in (before, after) or unicodedata.category(after) in ("Mn", "Mc", "Me", "Sk"):
        return True
    if before in _INSIDE_WORD:
        before = text[max(0, at - 2)]
    elif after in _INSIDE_WORD:
        after = text[at + 1 : at + 2]
    return all(char and unicodedata.category(char)[0] in "LMN" and not _is_unspaced(char) for char in (before, after))


def _is_unspaced(char: str) -> bool:
    return is_cjk(char) and "HANGUL" not in unicodedata.name(char, "")


def _is_cjk_letter(char: str) -> bool:
    return char.isalnum() and _is_unspaced(char)


def _without_open_ending(text: str) -> str:
    """Remove the spaces, separators and opening marks that lead to the part that was cut."""
    end = len(text)
    while end and _leads_on(text[end - 1]):
        end -= 1
    return text[:end]


def _leads_on(char: str) -> bool:
    category = unicodedata.category(char)
    return char.isspace() or (category[0] == "P" and category not in _ENDS_TEXT and char not in "%#\"'")
