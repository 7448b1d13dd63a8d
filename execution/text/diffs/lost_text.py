"""Says whether a new text loses much of the old one, which a count of changed files would hide."""

from collections import Counter
from typing import Final

LOST_WORDS_MIN: Final = 10
"""Replacing a shorter text is an ordinary edit."""
LOST_LINES_MIN: Final = 20
"""Removing this many lines is notable even in a long text."""
_LOST_CHARS_MIN: Final = 1_000
"""So is this many characters, not counting whitespace."""
_SHORT_CHARS: Final = 200
"""A field's text that becomes this much shorter is notable if that is a quarter of it."""
_SHORTENED: Final = ((200, 0.5), (1_000, 0.25), (3_000, 0.0))
"""A text is shortened by much if it loses one of these numbers of characters, and that share of its length."""
_LINE_CHARS_MAX: Final = 200
"""A count of longer lines says little about how much is lost."""


def describe_loss(before: str, after: str) -> str:
    """Return, for example, `removes 38 of 40 lines`, or an empty string if most of the text is kept."""
    if length := _unmarked_cut(after, before):
        return f"removes the last {len(before) - length:,} of {len(before):,} characters, where a read cuts the text"
    lines = describe_lost_lines(before, after)
    has_long_lines = len(before) > _LINE_CHARS_MAX * (before.count("\n") + 1)
    is_nearly_emptied = len(after.split()) < LOST_WORDS_MIN
    if lines and (is_nearly_emptied or not has_long_lines):
        return lines
    if _is_much_shorter(before, after):
        return f"removes {len(before) - len(after):,} of {len(before):,} characters"
    return lines


def describe_large_loss(before: str, after: str) -> str:
    """Like `describe_loss` for any field of any object, where replacing a few sentences is an ordinary edit."""
    if len(before) <= _SHORT_CHARS:
        return ""
    # Encoded data has no words that could be compared.
    is_long_prose = len(before) >= _LOST_CHARS_MIN and " " in before
    if is_long_prose or _is_much_shorter(before, after) or _unmarked_cut(after, before):
        return describe_loss(before, after)
    return ""


def is_shortened(before: str, after: str) -> bool:
    """Whether more is gone than everyday editing removes. A rewrite of the same length does not count."""
    old_chars = _visible_chars(before)
    lost = old_chars - _visible_chars(after)
    return any(lost >= chars and lost >= share * old_chars for chars, share in _SHORTENED)


def _visible_chars(text: str) -> int:
    return sum(map(len, text.split()))


def _unmarked_cut(text: str, stored: str) -> int:
    from execution.text.diffs.cut_text import unmarked_cut  # a list of commands does not need it

    return unmarked_cut(text, stored)


def _is_much_shorter(before: str, after: str) -> bool:
    old_chars = _visible_chars(before)
    lost = old_chars - _visible_chars(after)
    if len(after) >= len(before):
        return False
    return lost >= _LOST_CHARS_MIN or (lost >= _SHORT_CHARS and 4 * lost >= old_chars)


def describe_lost_lines(before: str, after: str) -> str:
    """Like `describe_loss`, by lines and words alone. It suits passages, whose lengths say nothing about the text."""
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
