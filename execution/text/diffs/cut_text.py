"""Recognizes a new text that was made from a shortened read of a longer one."""

import re
from collections import deque
from dataclasses import dataclass
from typing import Final

from execution.text.pages import may_have_pages, pages_of

KEPT_CHARS_MIN: Final = 100
"""Reads keep more than this of a text."""
_PASSAGE_CHARS: Final = 20
_END_CHARS: Final = 40
_SAMPLES: Final = 20
_TESTED_MARKS_MAX: Final = 5
"""A cut is at the end, so only the last marks of a text are tested. Each test reads both texts."""


@dataclass(frozen=True, slots=True)
class _Mark:
    """What ends a shortened text, and how many characters the reads that use it keep."""

    pattern: re.Pattern[str]
    lengths: tuple[int, ...]


_MARKS: Final = (
    _Mark(re.compile(r"\[cut\]"), (10_000,)),  # a database's query
    _Mark(re.compile(r"… <[\d,]+ characters in all>"), (200, 300, 1_000, 10_000)),  # a status or a preview
    _Mark(re.compile(r"\[cut by Remit: [\d,]+ more characters\]"), (1_000,)),  # a Kubernetes object
)
_LENGTHS: Final = sorted({length for mark in _MARKS for length in mark.lengths})


def is_cut_copy(text: str, stored: str = "") -> bool:
    """Whether a text is what one of Remit's reads has left of a longer one, so that writing it would lose the rest.

    The text may have been edited since. One that merely contains a mark such as `[cut]` does not count.

    Args:
        text: The text that a write would store.
        stored: The text that it replaces, if there is one.
    """
    for mark in _MARKS:
        for found in deque(mark.pattern.finditer(text), maxlen=_TESTED_MARKS_MAX):
            if _is_cut_at(mark, found, stored):
                return True
    return _ends_with_a_page(text, stored)


def has_cut_mark(text: str) -> bool:
    """Whether a text contains one of the marks, for whatever reason."""
    return any(mark.pattern.search(text) for mark in _MARKS)


def unmarked_cut(text: str, stored: str) -> int:
    """Return the length at which a read cuts the stored text, if the new text stops there too, and otherwise 0."""
    if len(stored) <= _LENGTHS[0] or _keeps_end(text, stored):
        return 0
    return next((length for length in _LENGTHS if _stops_at(text, stored, length)), 0)


def _is_cut_at(mark: _Mark, found: re.Match[str], stored: str) -> bool:
    text = found.string
    start = found.start()
    is_stored = text[max(start - _PASSAGE_CHARS, 0) : found.end()] in stored
    if start < KEPT_CHARS_MIN or is_stored:
        return False
    if len(stored) >= KEPT_CHARS_MIN and (_keeps_end(text, stored) or _end_of(stored) in text[found.end() :]):
        return False
    kept = text[:start]
    if _is_taken_from(kept, stored):
        return _lacks_rest(kept, stored) or any(_stops_at(kept, stored, length) for length in mark.lengths)
    # It may be the copy of another object's text, and then only its form tells.
    is_last = not text[found.end() :].strip()
    return is_last and any(_is_near(len(kept), length, 0.1) for length in mark.lengths)


def _ends_with_a_page(text: str, stored: str) -> bool:
    """The pages of a long result have no mark, so that a program can join them."""
    if not may_have_pages(stored) or _keeps_end(text, stored):
        return False
    text = text.rstrip()
    length = 0
    for page in pages_of(stored)[:-1]:
        length += len(page)
        if text.endswith(_end_of(page)) and _is_near(len(text), length, 0.02):
            return True
    return False


def _stops_at(text: str, stored: str, length: int) -> bool:
    """Whether the text has what comes just before that place in the stored text, and not what comes after it."""
    if len(stored.rstrip()) <= length:
        return False
    passage = stored[length - _PASSAGE_CHARS : length]
    if passage.isspace():
        return False
    if text.rstrip().endswith(passage.rstrip()) and _is_near(len(text), length, 0.25):
        return True
    # Something new may follow the cut.
    breaks_off = passage in text and passage + stored[length] not in text
    return breaks_off and not _is_taken_from(stored[length:], text)


def _end_of(text: str) -> str:
    return text.rstrip()[-_END_CHARS:]


def _keeps_end(text: str, stored: str) -> bool:
    """Occurrences are counted, because the last words of a repetitive text are also in its first part."""
    end = _end_of(stored)
    return text.count(end) >= stored.count(end)


def _is_taken_from(kept: str, stored: str) -> bool:
    """Edits spoil some of the sampled passages, so a quarter of them is enough."""
    step = max(len(kept) // _SAMPLES, _PASSAGE_CHARS)
    passages = [kept[start : start + _PASSAGE_CHARS] for start in range(0, len(kept) - _PASSAGE_CHARS, step)]
    return 4 * sum(passage in stored for passage in passages) >= len(passages)


def _lacks_rest(kept: str, stored: str) -> bool:
    """Whether more is missing than a few last words, which someone may have replaced with a mark on purpose."""
    if len(stored) - len(kept) >= _END_CHARS:
        return True
    start = stored.rfind(kept[-_PASSAGE_CHARS:])
    return start >= 0 and len(stored) - start - _PASSAGE_CHARS >= _END_CHARS


def _is_near(length: int, expected: int, tolerance: float) -> bool:
    return abs(length - expected) <= expected * tolerance
