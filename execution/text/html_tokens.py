"""Split HTML into text, tags and comments as a browser does (WHATWG HTML, 13.2.5 Tokenization).

The input comes from agents, so tokenizing must take linear time and never fail. The standard library's parser
guarantees neither: it rescans the remaining text for each unclosed tag. Here an unclosed construct runs to the end.
"""

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from html import unescape
from typing import Final

_SPACE: Final = r"[\t\n\f\r ]"
_VALUE: Final = r""""[^"]*+(?:"|\Z)|'[^']*+(?:'|\Z)|[^\t\n\f\r >"'][^\t\n\f\r >]*+"""
_NAMED: Final = r"[^\t\n\f\r />][^\t\n\f\r />=]*+"
_ATTRIBUTE: Final = re.compile(rf"(?P<name>{_NAMED})(?>{_SPACE}*+={_SPACE}*+(?>(?P<value>{_VALUE}))?+)?+")
_PIECE: Final = re.compile(
    r"(?P<text>(?>[^<]++|<(?![a-zA-Z/!?]))++)"
    r"|(?P<comment><!--(?:-?>|(?s:.*?)(?:--!?>|\Z))|<(?:[!?]|/(?![a-zA-Z]))[^>]*+>?)"
    r"|<(?P<end>/?)(?P<name>[a-zA-Z][^\t\n\f\r />]*+)"
    rf"(?P<more>(?>[\t\n\f\r /]++|{_NAMED}(?>{_SPACE}*+={_SPACE}*+(?>{_VALUE})?+)?+)*+)>?"
)
_TEXT_ALONE: Final = frozenset({"iframe", "noembed", "noframes", "script", "style", "textarea", "title", "xmp"})
"""Elements whose content is text up to their end tag."""
_VOID: Final = "area base br col embed hr img input link meta param source track wbr"
_BLOCK_LEVEL: Final = (
    "address article aside blockquote caption dd details div dl dt figcaption figure footer h1 h2 h3 h4 h5 h6 "
    "header hr li main nav ol p pre section summary table tbody td tfoot th thead tr ul"
)
_OTHERS: Final = (
    "a abbr acronym audio b bdi bdo big body button canvas center cite code colgroup data datalist del dfn dialog em "
    "fieldset font form head hgroup html i ins kbd label legend map mark marquee math menu meter nobr noscript object "
    "optgroup option output picture progress q rp rt ruby s samp select small span strike strong sub sup template "
    "time tt u var video svg circle defs ellipse g line path polygon polyline rect text use mi mn mo mrow msub msup"
)
VOID: Final = frozenset(_VOID.split())
BLOCK_LEVEL: Final = frozenset(_BLOCK_LEVEL.split())
ELEMENTS: Final = VOID | BLOCK_LEVEL | _TEXT_ALONE | frozenset(_OTHERS.split())
_ENDED_BY_THE_NEXT: Final = frozenset({"dd", "dt", "li", "option", "p", "tbody", "td", "tfoot", "th", "thead", "tr"})
_FLAT: Final = VOID | _ENDED_BY_THE_NEXT
_LONG_NUMBER: Final = re.compile(r"&#[0-9]{1000,}")


@dataclass(frozen=True, slots=True, kw_only=True)
class HtmlTag:
    """A tag. name: in lower case. ends: it is an end tag. more: the source text after the name."""

    name: str
    ends: bool
    more: str

    @property
    def attributes(self) -> tuple[tuple[str, str], ...]:
        """Lower-case names with their decoded values."""
        if not self.more:
            return ()
        return tuple(
            (found["name"].lower(), decode_entities(_unquoted(found["value"] or "")))
            for found in _ATTRIBUTE.finditer(self.more)
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class HtmlComment:
    """A comment, doctype or processing instruction."""


Piece = str | HtmlTag | HtmlComment
_COMMENT: Final = HtmlComment()
_BARE_TAGS: Final = {
    f"<{slash}{name}>": HtmlTag(name=name, ends=bool(slash), more="") for name in ELEMENTS for slash in ("", "/")
}
"""Most tags of a document have no attributes, and need no object of their own."""


def tokenize_html(html: str) -> Iterator[Piece]:
    """Yield text (with character references as written), tags and comments in order."""
    return (piece for piece, _ in tokenize_with_source(html))


def tokenize_with_source(html: str) -> Iterator[tuple[Piece, str]]:
    """Yield each piece with its source text. The source texts add up to the input."""
    at = 0
    while at < len(html):
        found = _PIECE.match(html, at)
        assert found is not None, "every position starts text, a comment or a tag"
        at, source, kind = found.end(), found[0], found.lastgroup
        if kind == "text":
            yield source, source
        elif kind == "comment":
            yield _COMMENT, source
        else:
            tag = _BARE_TAGS.get(source) or HtmlTag(
                name=found["name"].lower(), ends=bool(found["end"]), more=found["more"]
            )
            yield tag, source
            if tag.name in _TEXT_ALONE and not tag.ends:
                end = _end_tag_pattern(tag.name).search(html, at)
                until = len(html) if end is None else end.start()
                if until > at:
                    yield html[at:until], html[at:until]
                at = until


def nesting_depth(html: Iterable[Piece]) -> int:
    """Return an upper bound of the nesting depth. An element without an end tag counts as open to the end."""
    begun = Counter[str]()
    now = deepest = 0
    for piece in html:
        if isinstance(piece, HtmlTag) and piece.name not in _FLAT and (begun[piece.name] or not piece.ends):
            change = -1 if piece.ends else 1
            begun[piece.name] += change
            now += change
            deepest = max(deepest, now)
    return deepest


def decode_entities(text: str) -> str:
    """Decode character references, including numbers that are too long for Python to convert."""
    return unescape(_LONG_NUMBER.sub("&#1114112", text)) if "&" in text else text


def _end_tag_pattern(name: str) -> re.Pattern[str]:
    return re.compile(rf"</{name}(?=[\t\n\f\r />])", re.IGNORECASE)


def _unquoted(value: str) -> str:
    return value[1:].removesuffix(value[0]) if value[:1] in ('"', "'") else value
