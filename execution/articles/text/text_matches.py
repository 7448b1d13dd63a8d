"""Decide which places of a post a replacement means, and what to store at each.

Text in a block's settings is replaced together with the block's HTML. Text in `alt`, `title`, `aria-label` or
`placeholder` is replaced with `all`, or if it is nowhere else. URLs, shortcodes, styles, scripts and design settings
are left, and so is a match inside a longer word unless there is no other. Without `all`, a copy in exactly the given
spelling is preferred. Each copy of a telephone number keeps its own separators.
"""

import re
from bisect import bisect_left
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import accumulate, islice
from typing import Final

from execution.articles.text.phone_numbers import digits_of, is_number, number_change, spellings_of
from execution.articles.text.visible_text import BREAK, SPACE, Span, TextRun, fold
from execution.text.diffs.matcher import FastMatcher

CANDIDATES_MAX: Final = 2_000
DIFFED_WORDS_MAX: Final = 400
TAG: Final = re.compile(r"<[a-zA-Z/!]")
_WORD: Final = re.compile(rf"{SPACE}|&#?\w{{1,30}};|[\w\u0300-\u036f]++|-++|.", re.DOTALL)
_NUMBER_CONTINUES: Final = re.compile(r"\d[.,]\d")
_SPACED_SCRIPTS_END: Final = "\u0e00"
"""Thai, Chinese, Japanese and Korean follow. They do not end their words with spaces."""


@dataclass(frozen=True, slots=True, order=True)
class Splice:
    """Store `text` in place of a span of the HTML."""

    start: int
    end: int
    text: str


@dataclass(frozen=True, slots=True, eq=False)
class TextMatch:
    """Characters `start` to `end` of a run. `respelled`: it is the same telephone number with other separators."""

    run: TextRun
    start: int
    end: int
    respelled: bool = False

    @property
    def span(self) -> Span:
        return self.run.source(self.start, self.end)

    @property
    def is_in_word(self) -> bool:
        """Whether it is only a part of a longer word or number."""
        return splits_word(self.run.text, self.start) or splits_word(self.run.text, self.end)

    def repeats(self, other: TextMatch) -> bool:
        """Whether this is a block setting's copy of the other match."""
        if self.run.kind != "setting" or not self.run.scope[0] <= other.span[0] < self.run.scope[1]:
            return False
        before = self.run.text[: self.start].rpartition(BREAK)[2].lstrip()
        after = self.run.text[self.end :].partition(BREAK)[0].rstrip()
        return other.run.text.endswith(before, 0, other.start) and other.run.text.startswith(after, other.end)


def splits_word(text: str, at: int) -> bool:
    """Whether this position is inside a word or number."""
    pair = text[max(at - 1, 0) : at + 1]
    if len(pair) < 2:
        return False
    if all(
        (char.isalnum() or char == "_") and (char < _SPACED_SCRIPTS_END or "\u1e00" <= char < "\u2000") for char in pair
    ):
        return True
    return any(start >= 0 and _NUMBER_CONTINUES.match(text, start) for start in (at - 2, at - 1))


def find_text(runs: list[TextRun], old: str, new: str, *, overlapping: bool) -> list[TextMatch]:
    """Return every spelling of `old` that does not cut a shortcode or URL."""
    return list(islice(_candidates(runs, old, new, overlapping), CANDIDATES_MAX))


def _candidates(runs: list[TextRun], old: str, new: str, overlapping: bool) -> Iterator[TextMatch]:
    wanted, written = fold(old).text, fold(new).text
    is_phone = is_number(wanted) and is_number(written) and digits_of(wanted) != digits_of(written)
    for run in runs:
        found = [TextMatch(run, *span) for span in occurrences(run.text, wanted, overlapping=overlapping)]
        if is_phone:
            exact = {each.end for each in found}
            spelled = islice(spellings_of(wanted).finditer(run.text), CANDIDATES_MAX)
            found += [TextMatch(run, *each.span(), respelled=True) for each in spelled if each.end() not in exact]
        yield from (each for each in found if not run.cuts_machine_text(each.start, each.end) and _is_whole(each))


def _is_whole(match: TextMatch) -> bool:
    """One source character can fold to several, such as an ellipsis. A match must take all of them."""
    starts = match.run.starts
    return all(not 0 < edge < len(starts) or starts[edge - 1] != starts[edge] for edge in (match.start, match.end))


def occurrences(text: str, part: str, *, overlapping: bool) -> Iterator[Span]:
    """Yield the spans at which `part` occurs, up to a limit."""
    start = text.find(part) if part else -1
    for _ in range(CANDIDATES_MAX):
        if start < 0:
            return
        yield start, start + len(part)
        start = text.find(part, start + (1 if overlapping else len(part)))


def splices_for(html: str, match: TextMatch, old: str, new: str) -> list[Splice]:
    """Return the changes that make a match read as `new`. Words that stay keep their spelling and their tags."""
    run, (start, end) = match.run, match.span
    if match.respelled:
        old, change = run.text[match.start : match.end], number_change(fold(old).text, fold(new).text)
        new = (change and change.applied_to(old)) or new
    words, wanted = _WORD.findall(old), _WORD.findall(new)
    if html[start:end] == old or TAG.search(new) or max(len(words), len(wanted)) > DIFFED_WORDS_MAX:
        return [_splice(html, run, (start, end), new)]
    folded = fold(old).starts
    edges = [match.start + bisect_left(folded, offset) for offset in (0, *accumulate(map(len, words)))]
    splices = []
    for operation, first, last, new_first, new_last in FastMatcher(None, words, wanted, autojunk=False).get_opcodes():
        if operation != "equal":
            at = run.ends[edges[first] - 1] if edges[first] > match.start else start
            span = run.source(edges[first], edges[last]) if edges[last] > edges[first] else (at, at)
            splices.append(_splice(html, run, span, "".join(wanted[new_first:new_last])))
    return splices


def _splice(html: str, run: TextRun, span: Span, new: str) -> Splice:
    """An element that lies wholly in the replaced text goes with it. The tags of any other stay."""
    first, last = (bisect_left(run.tags, edge, key=lambda tag: tag[0][0]) for edge in span)
    kept: list[tuple[Span, str]] = []
    for tag_span, tag in run.tags[first:last]:
        if tag.ends and kept and kept[-1][1] == tag.name:
            kept.pop()
        else:
            kept.append((tag_span, "" if tag.ends else tag.name))
    return Splice(*span, run.encode(new) + "".join(html[start:end] for (start, end), _ in kept))
