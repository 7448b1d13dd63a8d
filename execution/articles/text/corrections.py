"""Compares a person's corrections of an article with a later version, and finds those that it lacks."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from execution.articles.text.json_ld.documents import without_plain_scripts
from execution.articles.text.notices import quote_excerpt
from execution.articles.text.reading.html_text import readable_lines
from execution.articles.text.reading.saved_blocks import normalized_html
from execution.text.diffs.matcher import FastMatcher

TEXT_FIELDS: Final = ("title", "content", "excerpt", "meta_description")
TERM_FIELDS: Final = ("tags", "categories")
COVER: Final = "featured_image"
_CONTEXT_WORDS: Final = 2
_COMPARISONS_MAX: Final = 250_000
"""Longer sequences are matched by their rare items only, which is coarser but fast."""
_WORD: Final = re.compile(r"(?:[^\W\u0e00-\u0eff\u2e80-\u9fff]+|\S)\s*")
"""A word or a mark, with the space after it. Scripts without spaces are compared by character."""
_Words = Sequence[str]


@dataclass(frozen=True, slots=True)
class ValueChange:
    """A field before and after a person's change. Terms are lists of names, and the content is HTML."""

    before: Any
    after: Any


@dataclass(frozen=True, slots=True)
class LostCorrection:
    """`text` says what the person did. `is_revert` is False if a third value has replaced both theirs and the old."""

    text: str
    is_revert: bool = True


@dataclass(frozen=True, slots=True, kw_only=True)
class _Replacement:
    """Words that a person replaced, with those beside them. `before` and `after` quote the whole passage."""

    left: _Words
    old: _Words
    new: _Words
    right: _Words
    before: str
    after: str

    def is_missing_from(self, text: str) -> bool:
        """Whether a `_searchable` text has the old words back, or has the new ones beside neither neighbour."""

        def has(*parts: _Words) -> bool:
            return _searchable([word for part in parts for word in part]) in text

        if not self.new:  # the neighbours alone would be found whether or not the words are back
            return has(self.left, self.old, self.right)
        if has(self.left, self.new, self.right):
            return False
        if self.old and has(self.left, self.old, self.right):
            return True
        follows_left = bool(self.left) and has(self.left, self.new)
        precedes_right = bool(self.right) and has(self.new, self.right)
        return not (follows_left or precedes_right)

    def is_reverted_in(self, text: str) -> bool:
        """Whether a text that lacks the new words still has the passage as it was, at least on one side of them."""
        if not self.left and not self.right:
            return not self.old or _searchable(self.old) in text
        follows_left = bool(self.left) and _searchable([*self.left, *self.old]) in text
        return follows_left or (bool(self.right) and _searchable([*self.old, *self.right]) in text)

    def describe(self) -> str:
        if not self.before.strip():
            return f"added {quote_excerpt(self.after)}"
        if not self.after.strip():
            return f"removed {quote_excerpt(self.before)}"
        return f"changed {quote_excerpt(self.before)} to {quote_excerpt(self.after)}"


def plain_text_of(name: str, value: str) -> str:
    """Return one of the `TEXT_FIELDS` as readers get it."""
    if name != "content":
        return value
    return "\n".join(readable_lines(normalized_html(without_plain_scripts(value))))


def lost_corrections(changes: Mapping[str, ValueChange], values: Mapping[str, Any]) -> Iterator[LostCorrection]:
    """Yield the changes that these values lack. A field that is not among them is not judged."""
    for name, change in changes.items():
        if name not in values:
            continue
        value = values[name] or ""
        if name in TERM_FIELDS:
            yield from map(LostCorrection, _missing_terms(name, change, value))
        elif name in TEXT_FIELDS:
            yield from _missing_words(name, change, value)
        elif value != (change.after or ""):
            yield LostCorrection(f"changed the {_label(name)}", is_revert=value in (change.before, ""))


def _label(name: str) -> str:
    return re.sub(r"[._]", " ", name)


def _missing_words(name: str, change: ValueChange, value: str) -> Iterator[LostCorrection]:
    before, after, text = (plain_text_of(name, each) for each in (change.before, change.after, value))
    searched = _searchable(_WORD.findall(text))
    for each in _replacements(before, after):
        if each.is_missing_from(searched):
            is_revert = not text or each.is_reverted_in(searched)
            yield LostCorrection(f"{each.describe()} in the {_label(name)}", is_revert=is_revert)


def _missing_terms(name: str, change: ValueChange, terms: Sequence[str]) -> Iterator[str]:
    """WordPress ignores case, and a category may be named by its path."""

    def by_key(names: Sequence[str]) -> dict[str, str]:
        return {each.rpartition(">")[2].strip().casefold(): each for each in names}

    before, after, present = by_key(change.before), by_key(change.after), by_key(terms)
    for key in sorted(after.keys() - before.keys() - present.keys()):
        yield f"added {quote_excerpt(after[key])} to the {name}"
    for key in sorted((before.keys() - after.keys()) & present.keys()):
        yield f"removed {quote_excerpt(before[key])} from the {name}"


def _replacements(before: str, after: str) -> Iterator[_Replacement]:
    """Match the lines first, and then the words of those that differ."""
    old_lines, new_lines = before.split("\n"), after.split("\n")
    for old_part, new_part in _differing_parts(old_lines, new_lines):
        old, new = (_WORD.findall("\n".join(lines)) for lines in (old_lines[old_part], new_lines[new_part]))
        for removed, added in _differing_parts([word.strip() for word in old], [word.strip() for word in new]):
            yield _Replacement(
                left=new[max(0, added.start - _CONTEXT_WORDS) : added.start],
                old=old[removed],
                new=new[added],
                right=new[added.stop : added.stop + _CONTEXT_WORDS],
                before=_passage(old, removed),
                after=_passage(new, added),
            )


def _passage(words: _Words, part: slice) -> str:
    return "".join(words[max(0, part.start - _CONTEXT_WORDS) : part.stop + _CONTEXT_WORDS])


def _differing_parts(old: _Words, new: _Words) -> list[tuple[slice, slice]]:
    opcodes = FastMatcher(None, old, new, autojunk=len(old) * len(new) > _COMPARISONS_MAX).get_opcodes()
    return [(slice(i, end_i), slice(j, end_j)) for kind, i, end_i, j, end_j in opcodes if kind != "equal"]


def _searchable(words: _Words) -> str:
    """Join words so that a search finds only whole ones."""
    return "".join(f" {word.strip()}" for word in words) + " "
