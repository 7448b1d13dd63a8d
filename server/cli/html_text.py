"""HTML as lines that read like the article. Nothing is left out: only tags that say no more than how a text is laid out
become a layout, exactly as they stand here, and whatever else there is stays in its source.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

_LAYOUT: Final[Mapping[str, tuple[str, str]]] = MappingProxyType(
    {
        **{f"h{level}": (f"\n{'#' * level} ", "\n") for level in range(1, 7)},
        "p": ("\n", "\n"),
        "ul": ("\n", "\n"),
        "li": ("- ", ""),
        "strong": ("**", "**"),
        "em": ("*", "*"),
        "code": ("`", "`"),
        "br": ("\n", "\n"),
    }
)
"""What stands for a tag, and for its end."""
_TAG: Final = re.compile(rf"<(/?)({'|'.join(_LAYOUT)})>")
_LINK: Final = re.compile(r'<a href="([^"<>]*)">([^<>]*)</a>')
_AS_IT_STANDS: Final = re.compile(
    r"(<(pre|script|style|template|textarea)\b.*?(?:</\2\s*>|\Z)|<!--.*?(?:-->|\Z))", re.DOTALL | re.I
)
"""In these a tag is text, or nothing that a reader sees."""


def as_read(html: str) -> list[str]:
    """Its lines."""
    found, text, at = list(_AS_IT_STANDS.finditer(html)), "", 0
    for apart in found:
        text += _laid_out(html[at : apart.start()]) + apart.group()
        at = apart.end()
    return re.sub(r"\n{3,}", "\n\n", text + _laid_out(html[at:])).strip("\n").split("\n")


def _laid_out(html: str) -> str:
    linked = _LINK.sub(r"[\2](\1)", html)
    return _TAG.sub(lambda found: _LAYOUT[found[2]][found[1] == "/"], linked)
