"""Word-level diffs of readable text.

Lines are matched first, then the sentences of the lines that differ, then their words. Matching has a fixed budget.
When it runs out, the remaining passages are shown as removed and added in full, so no change is ever left out.
"""

import re
from collections import Counter
from collections.abc import Iterator
from difflib import Match
from itertools import accumulate, groupby, takewhile
from typing import Final, Literal, NamedTuple

from execution.articles.text.reading.html_text import readable_lines
from execution.text.diffs.matcher import FastMatcher
from server.operations.approvals.diff import collapse_whitespace

COMPARISONS_MAX: Final = 3_000_000
CONTEXT_LINES: Final = 1
_UNSPACED: Final = (
    r"\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u2e80-\u9fff\uf900-\ufaff\uff00-\uffef\U00020000-\U0003ffff"
)
"""Scripts without spaces between words, which are compared by character."""
_UNITS: Final = (
    re.compile(r"[^\n]*\n+|[^\n]+"),
    re.compile(r".+?(?:[.!?] |[\u3002\uff01\uff1f\n]|\Z)", re.DOTALL),
    re.compile(rf"https?://[^\s\"<>){_UNSPACED}]+|[^\s!-/:-@\[-`{{-~{_UNSPACED}]+|.[\ufe00-\ufe0f]?", re.DOTALL),
)


class DiffSpan(NamedTuple):
    """Text that is unchanged, deleted or inserted."""

    kind: Literal["same", "del", "ins"]
    text: str


class DiffPassage(NamedTuple):
    """Consecutive lines. A folded passage has no change and is not next to one."""

    folded: bool
    lines: list[list[DiffSpan]]


def word_diff(before: str, after: str, *, html: bool = False) -> list[DiffPassage]:
    """Return the whole text with its changes, or nothing if it is unchanged.

    HTML is compared as readable text that includes link and image URLs, or as source if only its markup differs.
    """
    old, new = ("\n".join(readable_lines(text)) if html else "" for text in (before, after))
    if old == new:
        old, new = collapse_whitespace(before), collapse_whitespace(after)
    lines = _split_into_lines(diff_spans(old, new)) if old != new else []
    changed = (number for number, line in enumerate(lines) if any(span.kind != "same" for span in line))
    shown = {number + offset for number in changed for offset in range(-CONTEXT_LINES, CONTEXT_LINES + 1)}
    runs = groupby(enumerate(lines), key=lambda pair: pair[0] not in shown)
    return [DiffPassage(folded, [line for _, line in run]) for folded, run in runs]


def diff_spans(before: str, after: str) -> Iterator[DiffSpan]:
    """Yield spans that spell `before` without the insertions, and `after` without the deletions."""
    found = (span for span in _diff_spans(_BudgetedMatcher(), before, after, 0) if span.text)
    for kind, run in groupby(found, key=lambda span: span.kind):
        yield DiffSpan(kind, "".join(span.text for span in run))


def _diff_spans(matcher: _BudgetedMatcher, before: str, after: str, level: int) -> Iterator[DiffSpan]:
    if level == len(_UNITS) or not before or not after:
        yield from (DiffSpan("del", before), DiffSpan("ins", after))
        return
    old, new = _UNITS[level].findall(before), _UNITS[level].findall(after)
    start = _common_prefix_length(old, new)
    end = _common_prefix_length(old[start:][::-1], new[start:][::-1])
    prefix, suffix = "".join(old[:start]), "".join(old[len(old) - end :])
    old, new = old[start : len(old) - end], new[start : len(new) - end]
    yield DiffSpan("same", prefix)
    old_at = new_at = 0
    for i, j, size in matcher.find_matching_blocks(old, new):
        # A shared space alone would chop one rewritten phrase into many changes.
        if (same := "".join(old[i : i + size])) != " ":
            yield from _diff_spans(matcher, "".join(old[old_at:i]), "".join(new[new_at:j]), level + 1)
            yield DiffSpan("same", same)
            old_at, new_at = i + size, j + size
    yield DiffSpan("same", suffix)


def _common_prefix_length(old: list[str], new: list[str]) -> int:
    return sum(takewhile(bool, map(str.__eq__, old, new)))


class _BudgetedMatcher(FastMatcher):
    """Skips searches that would exceed the budget."""

    def __init__(self) -> None:
        super().__init__(str.isspace, autojunk=False)
        self._budget = COMPARISONS_MAX
        self._costs_before = [0]

    def find_matching_blocks(self, old: list[str], new: list[str]) -> list[Match]:
        counts = Counter(unit for unit in new if not unit.isspace())
        self._costs_before = list(accumulate((1 + counts[unit] for unit in old), initial=0))
        self.set_seqs(old, new)
        return self.get_matching_blocks()

    def find_longest_match(self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None) -> Match:
        cost = self._costs_before[-1 if ahi is None else ahi] - self._costs_before[alo]
        if cost > self._budget:
            return Match(alo, blo, 0)
        self._budget -= cost
        return super().find_longest_match(alo, ahi, blo, bhi)


def _split_into_lines(found: Iterator[DiffSpan]) -> list[list[DiffSpan]]:
    """Split at line breaks. A changed break is shown as a pilcrow."""
    lines: list[list[DiffSpan]] = [[]]
    for kind, text in found:
        *complete, rest = re.split(r"\n+", text)
        for part in complete:
            lines[-1].append(DiffSpan(kind, part if kind == "same" else f"{part}¶"))
            lines.append([])
        lines[-1].append(DiffSpan(kind, rest))
    return [kept for line in lines if (kept := [span for span in line if span.text])]
