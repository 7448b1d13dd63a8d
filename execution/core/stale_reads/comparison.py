"""Compares what a read showed with the value that a write finds."""

import json
import re
from enum import Enum, auto
from typing import Any, Final

from execution.core.calls.refusals import MASKS
from execution.core.stale_reads.replacements import ReplacedValue, options_of

_MASK: Final = re.compile("|".join(map(re.escape, MASKS)))
_NUMBER: Final = re.compile(r"(?<![\w./-])(?<!\d:)-?\d+(?:\.\d+)?(?:[eE][-+]?\d+)?(?![\w/-]|[.:]\d)")
"""A number that stands alone, unlike those in a date, a time, a version or a name."""


class Likeness(Enum):
    """PARTLY_SAME and UNCLEAR are for a cut or masked value, whose visible part fits the present value or does not."""

    SAME = auto()
    DIFFERENT = auto()
    PARTLY_SAME = auto()
    UNCLEAR = auto()


def compare_with_read(shown: Any, present: Any, cut_mark: str) -> Likeness:
    """Return the best likeness among the values that the read may have shown."""
    found = {_compare(each, present, cut_mark) for each in options_of(shown)}
    best_first = (Likeness.SAME, Likeness.PARTLY_SAME, Likeness.UNCLEAR, Likeness.DIFFERENT)
    return min(found, key=best_first.index)


def _compare(shown: Any, present: Any, cut_mark: str) -> Likeness:
    """A mark that the present value has too is a part of its text."""
    if shown == present:
        return Likeness.SAME
    shown_text = _as_text(shown)
    present_text = _as_text(present)
    is_cut = bool(cut_mark) and shown_text.count(cut_mark) > present_text.count(cut_mark)
    is_masked = len(_MASK.findall(shown_text)) > len(_MASK.findall(present_text))
    if not (is_cut or is_masked):
        return Likeness.DIFFERENT
    if not isinstance(shown, str):
        return Likeness.PARTLY_SAME
    visible = shown.rpartition(cut_mark)[0] if is_cut else shown
    first, *others = _MASK.split(visible)
    fits = present_text.startswith(first) and all(piece in present_text for piece in others)
    return Likeness.PARTLY_SAME if fits else Likeness.UNCLEAR


def is_unchanged(value: ReplacedValue) -> bool:
    """Whether the write leaves the value as it finds it."""
    return value.holds(value.after) if value.holds else bool(value.before == value.after)


def is_already_written(value: ReplacedValue, shown: Any) -> bool:
    """Whether someone else has made the same change, so that nothing is lost.

    That does not hold for a number, also inside a text or a document: two agents both turn 10 into 11.
    """
    if not is_unchanged(value):
        return False
    present_text = _as_text(value.before)
    if _NUMBER.fullmatch(present_text.strip()):
        return False
    return _NUMBER.sub("0", _as_text(options_of(shown)[0])) != _NUMBER.sub("0", present_text)


def _as_text(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, sort_keys=True)
