"""Matches two sequences exactly as difflib does, without its cubic time on sequences that repeat few items.

Signed diffs depend on which of several equally good matches is chosen, so another algorithm would not do.
"""

import sys
from collections.abc import Callable, Sequence
from difflib import Match, SequenceMatcher
from typing import Any, Final

_ONLY_OLD: Final = "\0"
_ONLY_NEW: Final = "\1"


class FastMatcher(SequenceMatcher[Any]):
    """A `difflib.SequenceMatcher` with the same results, which stays fast if the sequences repeat few items.

    Each item becomes one character, so that `str.find` does the searching.
    """

    a: Sequence[Any]
    b: Sequence[Any]
    b2j: dict[Any, list[int]]
    bjunk: set[Any]

    def __init__(
        self,
        isjunk: Callable[[Any], bool] | None = None,
        a: Sequence[Any] = "",
        b: Sequence[Any] = "",
        autojunk: bool = True,
    ) -> None:
        self._texts: tuple[str, str] | None = None
        self._ceilings: dict[tuple[int, int, int, int], int] = {}
        super().__init__(isjunk, a, b, autojunk)

    def set_seq1(self, a: Sequence[Any]) -> None:
        """Replace the first sequence."""
        self._texts = None
        super().set_seq1(a)

    def set_seq2(self, b: Sequence[Any]) -> None:
        """Replace the second sequence."""
        self._texts = None
        super().set_seq2(b)

    def find_longest_match(self, alo: int = 0, ahi: int | None = None, blo: int = 0, bhi: int | None = None) -> Match:
        """Return the first of the longest matches in these ranges."""
        ahi = len(self.a) if ahi is None else ahi
        bhi = len(self.b) if bhi is None else bhi
        if len(self.b2j) >= sys.maxunicode:
            return super().find_longest_match(alo, ahi, blo, bhi)
        start, new_start, size = self._longest_run(alo, ahi, blo, bhi)
        longest = size
        for is_junk in (False, True):  # popular items extend a match first, and then junk does
            while start > alo and new_start > blo and self._extends(start - 1, new_start - 1, is_junk):
                start -= 1
                new_start -= 1
                size += 1
            while start + size < ahi and new_start + size < bhi:
                if not self._extends(start + size, new_start + size, is_junk):
                    break
                size += 1
        # These two ranges are searched next, and neither can have a longer run.
        self._ceilings[alo, start, blo, new_start] = longest
        self._ceilings[start + size, ahi, new_start + size, bhi] = longest
        return Match(start, new_start, size)

    def _extends(self, index: int, new_index: int, is_junk: bool) -> bool:
        return (self.b[new_index] in self.bjunk) == is_junk and self.a[index] == self.b[new_index]

    def _longest_run(self, alo: int, ahi: int, blo: int, bhi: int) -> Match:
        """Return the first of the longest matches that have neither popular items nor junk."""
        old, new = self._as_texts()
        ceiling = self._ceilings.pop((alo, ahi, blo, bhi), bhi - blo)
        best = Match(alo, blo, 0)
        size = 0
        for start in range(alo, ahi):
            if size >= ceiling or start + size >= ahi:
                break
            if old[start] == _ONLY_OLD or old[start + size] == _ONLY_OLD:
                continue
            places = self.b2j[self.a[start]]
            found = max(blo, places[0])
            while start + size < ahi:
                found = new.find(old[start : start + size + 1], found, min(bhi, places[-1] + size + 1))
                if found < 0:
                    break
                while start + size < ahi and found + size < bhi and old[start + size] == new[found + size]:
                    size += 1
                best = Match(start, found, size)
        return best

    def _as_texts(self) -> tuple[str, str]:
        if self._texts is None:
            letters = {item: chr(number) for number, item in enumerate(self.b2j, start=2)}
            old = "".join([letters.get(item, _ONLY_OLD) for item in self.a])
            new = "".join([letters.get(item, _ONLY_NEW) for item in self.b])
            self._texts = old, new
            self._ceilings = {}
        return self._texts
