"""Turns the HTML that WordPress stores for a comment into the text that its readers see. It hides nothing."""

import re
from html import unescape
from typing import Final

_LINK: Final = re.compile(
    r"""<a href="([^"<>]*)"(?: rel="[a-z ]*")?>([^<>]*)</a>""",
    re.IGNORECASE,
)
_EMPHASIS: Final = re.compile(r"</?(?:b|i|em|strong|code)>", re.IGNORECASE)
_BREAK: Final = re.compile(r"<br ?/?>\n?|</?p>", re.IGNORECASE)
_BLANK_LINES: Final = re.compile(r"\n\s*\n")


def plain_text(html: str) -> str:
    """A link keeps its target. Any tag that does more than emphasize or break a line stays as it is written."""
    text = _EMPHASIS.sub("", html.replace("\r\n", "\n"))
    text = _LINK.sub(_link_text, _BREAK.sub("\n", text))
    return _BLANK_LINES.sub("\n\n", unescape(text)).strip()


def _link_text(link: re.Match[str]) -> str:
    target, words = link.groups()
    return target if words == target else f"{words} [link to {target}]"
