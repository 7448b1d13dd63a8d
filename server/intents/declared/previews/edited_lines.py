"""Tells whether an edit of a text replaces the lines that its agent read.

`limit = 10` still matches after a colleague has made it `limit = 100`, so the match alone proves nothing.
"""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from execution.core.calls.refusals import MASKS


@dataclass(frozen=True)
class EditedLines:
    """`apply` returns what the edit makes of a text, or None if it does not match there."""

    present: str
    apply: Callable[[str], Any]

    @cached_property
    def replaced(self) -> set[str]:
        """The present lines that the edit changes or removes."""
        return self._replaced_in(self.present) or set()

    def as_read(self, text: str, *, is_whole: bool) -> str | None:
        """Return the present text if a read showed those lines, another text if it showed others, or else None."""
        is_exact = is_whole and not _has_mask(text)
        earlier = self._replaced_in(text)
        if earlier is None and not is_exact:  # the lines may be among those that the read left out
            return None
        if earlier is None:
            return self.present if self.replaced <= set(text.splitlines()) else text
        if earlier == self.replaced:
            return self.present
        if is_exact:
            return text
        return None if any(map(_has_mask, earlier)) else "\n".join(sorted(earlier))

    def _replaced_in(self, text: str) -> set[str] | None:
        edited = self.apply(text)
        if not isinstance(edited, str):
            return None
        return set(Counter(text.splitlines()) - Counter(edited.splitlines()))


def _has_mask(text: str) -> bool:
    return any(mask in text for mask in MASKS)
