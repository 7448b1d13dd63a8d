"""Says whether a new text loses much of the old one, which a count of changed files would hide."""

from __future__ import annotations

from collections import Counter
from typing import Final

LOST_WORDS_MIN: Final = 10
"""Replacing a shorter text is an ordinary edit."""
LOST_LINES_MIN: Final = 20
"""Removing this many lines is notable even in a long text."""


def describe_loss(before: str, after: str) -> str:
    """Return, for example, `removes 38 of 40 lines`, or an empty string if most of the text is kept."""
    old_lines = _lines(before)
    new_lines = _lines(after)
    if old_lines and not new_lines:
        return f"removes {_share(old_lines.total(), old_lines.total())}"
    old_words = Counter(before.split())
    new_words = Counter(after.split())
    lost_words = (old_words - new_words).total()
    share = _share((old_lines - new_lines).total(), old_lines.total())
    if lost_words >= LOST_WORDS_MIN and 2 * lost_words >= old_words.total():
        return f"{'removes' if 2 * new_words.total() <= old_words.total() else 'replaces'} {share}"
    is_much_shorter = old_lines.total() - new_lines.total() >= LOST_LINES_MIN and lost_words >= LOST_WORDS_MIN
    return f"removes {share}" if is_much_shorter else ""


def _lines(text: str) -> Counter[str]:
    return Counter(filter(None, map(str.strip, text.split("\n"))))


def _share(lost: int, total: int) -> str:
    if lost < total:
        return f"{lost:,} of {total:,} lines"
    return "all of its text" if total == 1 else f"all {total:,} lines"
