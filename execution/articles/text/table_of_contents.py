"""Recognize a table of contents that a plugin added to a post, by its structure and not by the plugin's name."""

import re
from dataclasses import dataclass
from typing import Final

from execution.text.html_tokens import HtmlTag, decode_entities, tokenize_with_source

LABEL_LETTERS_MAX: Final = 60
"""Room for a title and a button that collapses the table."""
_CONTAINERS: Final = frozenset({"aside", "details", "div", "nav", "ol", "section", "ul"})
_HEADING: Final = re.compile(r"h[1-6]")


@dataclass(slots=True)
class _OpenElement:
    """An open element. `entries` counts its links to headings, and `letters` its other text."""

    start: int
    entries: int = 0
    letters: int = 0


def without_table_of_contents(html: str, intended_html: str) -> str:
    """Remove the elements that hold only a short label and links that repeat the intended headings."""
    headings = _heading_texts(intended_html)
    kept: list[str] = []
    stack = [_OpenElement(0)]
    link: list[str] | None = None
    for piece, source in tokenize_with_source(html):
        kept.append(source)
        if isinstance(piece, str) and link is not None:
            link.append(piece)
        elif isinstance(piece, str):
            stack[-1].letters += len(_letters_only(piece))
        elif not isinstance(piece, HtmlTag):
            continue
        elif piece.name == "a" and link is not None:
            text, link = _letters_only("".join(link)), None
            stack[-1].entries += text in headings
            stack[-1].letters += 0 if text in headings else len(text)
        elif piece.name == "a" and "#" in dict(piece.attributes).get("href", ""):
            link = []
        elif piece.name in _CONTAINERS and not piece.ends:
            stack.append(_OpenElement(len(kept) - 1))
        elif piece.name in _CONTAINERS and len(stack) > 1:
            closed = stack.pop()
            if closed.entries > 1 and closed.letters <= LABEL_LETTERS_MAX:
                del kept[closed.start :]
            stack[-1].entries += closed.entries
            stack[-1].letters += closed.letters
    return "".join(kept)


def _letters_only(text: str) -> str:
    """Plugins number the entries, and WordPress changes punctuation."""
    return "".join(filter(str.isalpha, decode_entities(text)))


def _heading_texts(html: str) -> set[str]:
    found: set[str] = set()
    text: list[str] = []
    for piece, _ in tokenize_with_source(html):
        if isinstance(piece, str):
            text.append(piece)
        elif isinstance(piece, HtmlTag) and _HEADING.fullmatch(piece.name):
            if piece.ends:
                found.add(_letters_only("".join(text)))
            text = []
    return found
