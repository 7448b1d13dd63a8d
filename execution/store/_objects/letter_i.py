"""Lets a search ignore the dot of the letter i, which case folding does not.

Turkish pairs a dotted capital with i, and I with a dotless small letter. Folding keeps the first one's dot as a
separate character, and leaves the last one as it is.
"""

from __future__ import annotations

from typing import Final

DOT: Final = "\N{COMBINING DOT ABOVE}"
DOTTED_I: Final = f"i{DOT}"
DOTLESS_I: Final = "\N{LATIN SMALL LETTER DOTLESS I}"


def with_plain_i(folded: str) -> str:
    """Replace both forms in a text whose case is folded."""
    return folded.replace(DOTTED_I, "i").replace(DOTLESS_I, "i")
