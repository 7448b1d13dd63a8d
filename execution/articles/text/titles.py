"""Handle a title that is repeated as the first heading, written with markup, or preceded by other text.

Markdown documents usually begin with their title, and WordPress themes print the title above the content.
"""

import re
from collections.abc import Iterator
from typing import Final
from urllib.parse import unquote

from execution.articles.text.comparison import same_text
from execution.articles.text.notices import ContentNotice, notice_listing
from execution.text.html_tokens import HtmlTag, decode_entities, tokenize_html

_FIRST_HEADING: Final = re.compile(
    r"(?P<before>(?>[\s\ufeff]|<!--[^>]*+>|</?(?:p|figure|img|article|header)\b[^>]*+>)*+)"
    r"(?P<heading><(?P<name>h[1-6])\b[^>]*+>.*?</(?P=name)>)",
    re.DOTALL | re.IGNORECASE,
)
TEXT_BEFORE_TITLE: Final = "text_before_title"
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


def preamble_notes(html: str) -> Iterator[ContentNotice]:
    """Yield a note on any text before the only first-level heading, which is where a model talks to its user."""
    before: list[str] = []
    headings = 0
    is_code = False
    for piece in tokenize_html(html):
        if isinstance(piece, HtmlTag):
            is_code = piece.name in ("script", "style", "title") and not piece.ends
            if piece.name == "h1" and not piece.ends:
                headings += 1
        elif isinstance(piece, str) and not headings and not is_code:
            before.append(decode_entities(piece))
    text = "".join(before).strip().lstrip("\ufeff")
    yield from notice_listing(
        [text] if headings == 1 and text else [],
        TEXT_BEFORE_TITLE,
        "Readers get the text {} above the article's main heading. If it is a remark to the user, remove it.",
        is_note=True,
    )


def _title_heading(html: str, title: str) -> re.Match[str] | None:
    found = _FIRST_HEADING.match(html)
    return found if found and title and same_text(title.lower(), found["heading"].lower()) else None
