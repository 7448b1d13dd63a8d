"""Tells whether an edit still makes the same change, although other parts of its text have changed."""

import hashlib
import json
from dataclasses import dataclass

from execution.text.diffs.line_diff import CONTEXT_LINES, common_prefix_length, is_too_costly


@dataclass(frozen=True, slots=True)
class _Hunk:
    """The old lines from `start` up to `end` are replaced by the new lines from `new_start` up to `new_end`."""

    start: int
    end: int
    new_start: int
    new_end: int


def change_digest(before: str, after: str) -> str:
    """Hash the changed lines with their context, but not their line numbers.

    It also covers how often each passage occurs, so that the edit cannot move to a copy of the passage.
    """
    old = before.split("\n")
    new = after.split("\n")
    described = []
    for hunk in _hunks(old, new):
        above = old[max(0, hunk.start - CONTEXT_LINES) : hunk.start]
        passage = "\n".join([*above, *old[hunk.start : hunk.end + CONTEXT_LINES]])
        described.append([passage, len(above), hunk.end - hunk.start, new[hunk.new_start : hunk.new_end]])
    passages = dict.fromkeys(str(each[0]) for each in described[:100])  # each count scans the whole text
    counts = [before.count(passage) for passage in passages]
    return hashlib.sha256(json.dumps([described, counts]).encode()).hexdigest()


def changes_same_place(approved: tuple[str, str], now: tuple[str, str]) -> bool:
    """Whether the second pair of texts differs only at lines that descend from those at which the first pair does."""
    base, signed, current, proposed = (text.split("\n") for text in (*approved, *now))
    signed_hunks = _hunks(base, signed)
    since = _hunks(base, current)
    for hunk in _hunks(current, proposed):
        start = _line_in_base(hunk.start, since, is_end=False)
        end = _line_in_base(hunk.end, since, is_end=True)
        if not any(_overlap(start, end, each) for each in signed_hunks):
            return False
    return True


def _overlap(start: int, end: int, hunk: _Hunk) -> bool:
    """An insertion has no lines of its own, so it overlaps whatever it touches."""
    if hunk.start == hunk.end:
        return min(start, end) <= hunk.start <= max(start, end)
    return start < hunk.end and hunk.start < end


def _line_in_base(line: int, since: list[_Hunk], *, is_end: bool) -> int:
    """Translate a boundary between two lines. One inside a changed passage moves outward to the passage's edge."""
    shift = 0
    for hunk in since:
        if line < hunk.new_start or (is_end and line == hunk.new_start):
            break
        if line < hunk.new_end or (is_end and line == hunk.new_end):
            return hunk.end if is_end else hunk.start
        shift = hunk.end - hunk.new_end
    return line + shift


def _hunks(old: list[str], new: list[str]) -> list[_Hunk]:
    from execution.text.diffs.matcher import FastMatcher  # most commands compare nothing

    if old == new:
        return []
    first = common_prefix_length(old, new)
    last = common_prefix_length(old[first:][::-1], new[first:][::-1])
    old = old[first : len(old) - last]
    new = new[first : len(new) - last]
    if is_too_costly(old, new):
        return [_Hunk(first, first + len(old), first, first + len(new))]
    opcodes = FastMatcher(None, old, new).get_opcodes()
    return [_Hunk(*(first + line for line in lines)) for tag, *lines in opcodes if tag != "equal"]
