"""Handle a title that is repeated as the first heading, or written with markup.

Markdown documents usually begin with their title, and WordPress themes print the title above the content.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final
from urllib.parse import unquote

from execution.text._articles.comparison import same_text
from execution.text._articles.html_tokens import HtmlTag, tokenize_html
from execution.text._articles.notices import ContentNotice, notice_listing

_FIRST_HEADING: Final = re.compile(
    r"(?P<before>(?>[\s\ufeff]|<!--[^>]*+>|</?(?:p|figure|img|article|header)\b[^>]*+>)*+)"
    r"(?P<heading><(?P<name>h[1-6])\b[^>]*+>.*?</(?P=name)>)",
    re.DOTALL | re.IGNORECASE,
)
_FORMATTING: Final = frozenset({"b", "code", "em", "i", "strong"})
_MARKUP: Final = re.compile(r"^#{1,6} |(?<!\w)\*\*\w[^*]*+\*\*|`[^`]++`|&(?:amp|quot|apos|nbsp|#\d++);")


def without_title_heading(html: str, title: str) -> str:
    """Remove a first heading that only repeats the title from sanitized HTML. Links to it go to the top of the page.

    The heading stays if it contains more than formatted text, such as a link, or if nothing follows it.
    """
    found = _title_heading(html, title)
    if found is None or not (rest := html[found.end() :].lstrip()):
        return html
    opening, *inner = (piece for piece in tokenize_html(found["heading"]) if isinstance(piece, HtmlTag))
    if any(tag.name not in _FORMATTING for tag in inner[:-1]):
        return html
    anchor = dict(opening.attributes).get("id")
    rest = re.sub(
        r'<a href="#([^"]*+)"', lambda link: '<a href="#top"' if unquote(link[1]) == anchor else link[0], rest
    )
    return found["before"] + rest


def title_warnings(html: str, title: str) -> Iterator[ContentNotice]:
    """Report markup in the title, and a heading that repeats the title in the content to be stored."""
    yield from notice_listing(
        _MARKUP.findall(title),
        "title_markup",
        "The title is plain text, so readers will see this markup as written: {}. Remove it unless that is intended.",
    )
    yield from notice_listing(
        [title] if _title_heading(html, title) else [],
        "title_repeated",
        "The first heading repeats the title {}, so most themes will show it twice. Remove the heading.",
    )


def _title_heading(html: str, title: str) -> re.Match[str] | None:
    found = _FIRST_HEADING.match(html)
    return found if found and title and same_text(title.lower(), found["heading"].lower()) else None
