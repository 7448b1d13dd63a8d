"""Limits on the work of rendering Markdown.

In the worst case the parser takes time proportional to a paragraph's length times its number of delimiters, so hostile
input could occupy a processor for minutes. The cost is estimated before inline markup is parsed.
"""

import re
from collections.abc import Iterable
from typing import Final

COST_MAX: Final = 6_000_000_000
"""In characters scanned: a few seconds at worst. One MiB of prose with links costs less than half of this."""
DELIMITER_COST: Final = 24_000
LINE_COST: Final = 60_000
"""The fixed costs of a delimiter and of a line, however short the paragraph is."""
RAW_TAGS_MAX: Final = 2_000
"""Raw HTML tags in one Markdown document. Use the `html` format for more."""
LINK_CHARS_MAX: Final = 8_388_608
"""All link targets together. A reference repeats its target each time it is used."""

_DELIMITERS: Final = (*"[]!*_~`<&|:@${", "www.")
_PARAGRAPHS: Final = re.compile(r"\n[ \t]*\n")


def estimated_cost(text: str) -> int:
    """Return an upper estimate for a whole document, without parsing it."""
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    return parsed_cost(text, _PARAGRAPHS.split(text))


def parsed_cost(text: str, paragraphs: Iterable[str]) -> int:
    """Return the estimate for a document whose paragraphs, list items and table cells are known."""
    inline = sum(sum(map(one.count, _DELIMITERS)) * (len(one) + DELIMITER_COST) for one in paragraphs)
    return text.count("\n") * LINE_COST + inline
