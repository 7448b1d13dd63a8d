"""Properties of the characters of Chinese, Japanese and Korean (CJK) text."""

import re
import unicodedata
from typing import Final

CJK_LETTERS: Final = r"\u3005\u3041-\u30fa\u30fc\u3400-\u9fff\uac00-\ud7af\uf900-\ufaff\U00020000-\U0003ffff"
"""The contents of a character class."""
CJK_LETTER: Final = re.compile(f"[{CJK_LETTERS}]")


def is_cjk(char: str) -> bool:
    """Whether this is a Chinese, Japanese or Korean letter or punctuation mark."""
    return bool(char) and unicodedata.east_asian_width(char) in ("W", "F", "H") and unicodedata.category(char) != "So"


def display_width(text: str) -> int:
    """Return the number of columns that the text takes in an editor."""
    if text.isascii():
        return len(text)
    return sum(1 + (unicodedata.east_asian_width(char) in "WF") for char in text)
