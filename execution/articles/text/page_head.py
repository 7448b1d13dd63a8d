"""Read the tags that search engines use from the head of a page."""

import re
from dataclasses import dataclass, field
from html import unescape
from typing import Final

from execution.text.html_tokens import HtmlTag, tokenize_html

_NOINDEX: Final = re.compile(r"(?:^|,)\s*(?:noindex|none)\b", re.IGNORECASE)
_CARD_TAGS: Final = ("og:title", "og:description", "og:image")


@dataclass(slots=True)
class PageHead:
    """Plain texts. A theme and a plugin may each print a tag, and only the first title counts."""

    title: str = ""
    descriptions: list[str] = field(default_factory=list)
    canonicals: list[str] = field(default_factory=list)
    noindex: bool = False
    card: dict[str, str] = field(default_factory=dict)
    """The `title`, `description` and `image` for social networks."""


def parse_head(html: str) -> PageHead:
    """Read a page up to its body."""
    head = PageHead()
    in_title = False
    for piece in tokenize_html(html):
        if isinstance(piece, str) and in_title:
            head.title += unescape(piece)
        if not isinstance(piece, HtmlTag):
            continue
        if piece.name == "body":
            break
        in_title = piece.name == "title" and not piece.ends and not head.title
        _read_tag(piece, head)
    head.title = " ".join(head.title.split())
    return head


def _read_tag(tag: HtmlTag, head: PageHead) -> None:
    attributes = dict(tag.attributes)
    name = attributes.get("name", "").lower() if tag.name == "meta" else ""
    property_name = attributes.get("property", name).lower() if tag.name == "meta" else ""
    if property_name in _CARD_TAGS:
        head.card.setdefault(property_name.removeprefix("og:"), attributes.get("content", ""))
    if name == "description":
        head.descriptions.append(attributes.get("content", ""))
    elif name in ("robots", "googlebot") and _NOINDEX.search(attributes.get("content", "")):
        head.noindex = True
    elif tag.name == "link" and attributes.get("rel", "").lower() == "canonical":
        head.canonicals.append(attributes.get("href", ""))
