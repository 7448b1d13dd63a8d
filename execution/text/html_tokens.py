"""HTML cut into the pieces that a browser reads (WHATWG HTML, 13.2.5 Tokenization). Pure.

Agents write it, and gateways and workers read it: whatever stands in a text, reading it takes time in proportion to its
length, and no text is an error. The parser of the standard library promises neither: it looks through the rest of the
text anew for each tag that never ends. Here every expression goes on to the end of the text where no other end comes.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from html import unescape
from typing import Final

_SPACE: Final = r"[\t\n\f\r ]"
_VALUE: Final = r""""[^"]*+(?:"|\Z)|'[^']*+(?:'|\Z)|[^\t\n\f\r >"'][^\t\n\f\r >]*+"""
_NAMED: Final = r"[^\t\n\f\r />][^\t\n\f\r />=]*+"
_ATTRIBUTE: Final = re.compile(rf"(?P<name>{_NAMED})(?:{_SPACE}*+={_SPACE}*+(?P<value>{_VALUE})?+)?+")
_PIECE: Final = re.compile(
    r"(?P<text>(?:[^<]|<(?![a-zA-Z/!?]))++)"
    r"|(?P<comment><!--(?:-?>|(?s:.*?)(?:--!?>|\Z))|<(?:[!?]|/(?![a-zA-Z]))[^>]*+>?)"
    r"|<(?P<end>/?)(?P<name>[a-zA-Z][^\t\n\f\r />]*+)"
    rf"(?P<more>(?:[\t\n\f\r /]++|{_NAMED}(?:{_SPACE}*+={_SPACE}*+(?:{_VALUE})?+)?+)*+)>?"
)
_TEXT_ALONE: Final = frozenset({"iframe", "noembed", "noframes", "script", "style", "textarea", "title", "xmp"})
"""Elements in which no tag begins but the one that ends them."""
_EMPTY: Final = frozenset({"area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "wbr"})
_ENDED_BY_THE_NEXT: Final = frozenset({"dd", "dt", "li", "option", "p", "tbody", "td", "tfoot", "th", "thead", "tr"})
_FLAT: Final = _EMPTY | _ENDED_BY_THE_NEXT
_LONG_NUMBER: Final = re.compile(r"&#[0-9]{1000,}")


@dataclass(frozen=True, slots=True, kw_only=True)
class Tag:
    """A tag in lower case. ends: it is an end tag. more: what stands in it after its name."""

    name: str
    ends: bool
    more: str

    @property
    def attributes(self) -> tuple[tuple[str, str], ...]:
        """Names in lower case, and their values as they are meant."""
        return tuple(
            (found["name"].lower(), meant(_unquoted(found["value"] or ""))) for found in _ATTRIBUTE.finditer(self.more)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class Comment:
    """What no reader sees, processing instructions and the like included."""


Piece = str | Tag | Comment


def pieces(html: str) -> Iterator[Piece]:
    """Its texts (as they are written), tags and comments, in order."""
    at = 0
    while at < len(html):
        found = _PIECE.match(html, at)
        assert found is not None, "whatever begins here is a text, a comment or a tag"
        at = found.end()
        if found["text"] is not None:
            yield found["text"]
        elif found["comment"] is not None:
            yield Comment()
        else:
            tag = Tag(name=found["name"].lower(), ends=bool(found["end"]), more=found["more"])
            yield tag
            if tag.name in _TEXT_ALONE and not tag.ends:
                end = _end_of(tag.name).search(html, at)
                until = len(html) if end is None else end.start()
                if until > at:
                    yield html[at:until]
                at = until


def depth(html: Iterable[Piece]) -> int:
    """How deep its elements lie in each other, or more: one that no end tag names counts as open to the end."""
    begun = Counter[str]()
    now = deepest = 0
    for piece in html:
        if isinstance(piece, Tag) and piece.name not in _FLAT and (begun[piece.name] or not piece.ends):
            change = -1 if piece.ends else 1
            begun[piece.name] += change
            now += change
            deepest = max(deepest, now)
    return deepest


def meant(text: str) -> str:
    """With what its references stand for. Python reads no number of thousands of digits, and no character has one."""
    return unescape(_LONG_NUMBER.sub("&#1114112", text))


def _end_of(name: str) -> re.Pattern[str]:
    return re.compile(rf"</{name}(?=[\t\n\f\r />])", re.IGNORECASE)


def _unquoted(value: str) -> str:
    return value[1:].removesuffix(value[0]) if value[:1] in ('"', "'") else value
