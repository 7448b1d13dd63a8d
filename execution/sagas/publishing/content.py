"""Texts as values: Markdown to HTML, titles to slugs, what a reader would see, what hides from a reader. Pure.

Three formats come in. `html` and `blocks` (WordPress block markup) pass through byte for byte: the site stores them and
a person approves them. `markdown` is CommonMark with tables and strikethrough; raw HTML inside it goes through an
allow-list, because an author of Markdown means text, and a script between two paragraphs is not text. What the list
took away is named in `Rendered.removed`, so that an approver sees it. Comments are taken away as well, `<!--more-->`
included.

Rendering is done once, when a proposal is planned, and the result is frozen: a later version of a library never changes
bytes that were approved. Its cost is bounded (`ContentRefused`, too_complex): the parser takes time in proportion to
the length of a paragraph times the number of its delimiters, and to the number of lines, and hostile text could keep a
processor busy for minutes.

What hides is looked for in `execution.text.invisible_chars`, slugs are made in `execution.sagas.publishing.slugs`.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

import nh3

from execution.text.html_tokens import Comment, Piece, Tag, depth, meant, pieces

if TYPE_CHECKING:
    from markdown_it import MarkdownIt
    from markdown_it.token import Token

FORMATS: Final = ("markdown", "html", "blocks")
COST_MAX: Final = 6_000_000_000
"""Characters looked at while rendering: about three seconds at worst. A mebibyte of prose with links takes half."""
DELIMITER_COST: Final = 24_000
LINE_COST: Final = 60_000
"""What the parser makes of each costs as much as looking at so many characters, however short its paragraph is."""
RAW_TAGS_MAX: Final = 2_000
"""Raw HTML tags in one Markdown text; whoever needs more writes `html`."""

DEPTH_MAX: Final = 1_000
REFERENCES_MAX: Final = 200_000
"""Of elements in each other, and of `&` in one text: cleaning takes time in proportion to the square of either."""

_DELIMITERS: Final = "[]!*_~`<&|:"
_PARAGRAPHS: Final = re.compile(r"\n[ \t]*\n")
_TAG: Final = re.compile(r"</?[a-zA-Z]")

_ANYWHERE: Final = frozenset({"class", "dir", "id", "lang", "title"})
_ATTRIBUTES: Final[Mapping[str, frozenset[str]]] = {
    "a": frozenset({"href", "hreflang"}),
    "blockquote": frozenset({"cite"}),
    "col": frozenset({"span"}),
    "colgroup": frozenset({"span"}),
    "del": frozenset({"cite", "datetime"}),
    "details": frozenset({"open"}),
    "img": frozenset({"alt", "height", "src", "width"}),
    "ins": frozenset({"cite", "datetime"}),
    "li": frozenset({"value"}),
    "ol": frozenset({"reversed", "start", "type"}),
    "q": frozenset({"cite"}),
    "td": frozenset({"colspan", "headers", "rowspan", "style"}),
    "th": frozenset({"colspan", "headers", "rowspan", "scope", "style"}),
    "time": frozenset({"datetime"}),
}
_TEXT_TAGS: Final = (
    "abbr aside b bdi br caption cite code dd dfn div dl dt em figcaption figure h1 h2 h3 h4 h5 h6 hr i kbd mark p pre "
    "rp rt ruby s samp section small span strong sub summary sup table tbody tfoot thead tr u ul var wbr"
)
_TAGS: Final = frozenset(_ATTRIBUTES) | frozenset(_TEXT_TAGS.split())
_SCHEMES: Final = frozenset({"http", "https", "mailto", "tel"})


class ContentRefused(ValueError):
    """The bytes cannot be an article. `code`: not_utf8, too_complex."""

    def __init__(self, code: str) -> None:
        super().__init__(code)
        self.code = code


@dataclass(frozen=True, slots=True, kw_only=True)
class Rendered:
    """What the site is to store. `removed` names what the allow-list took out of raw HTML: `script`, `a[onclick]`."""

    html: str
    removed: tuple[str, ...] = ()


def render(content: bytes, content_format: str) -> Rendered:
    """The article's HTML or block markup. Raises ContentRefused."""
    assert content_format in FORMATS, content_format
    try:
        text = content.decode()
    except UnicodeDecodeError:
        raise ContentRefused("not_utf8") from None
    if content_format != "markdown":
        return Rendered(html=text)
    return _markdown(text.removeprefix("\ufeff"))


def _markdown(text: str) -> Rendered:
    if cost(text) > COST_MAX:
        raise ContentRefused("too_complex")
    markdown = _commonmark()
    tokens = markdown.parse(text)
    raw = raw_html(tokens)
    if len(_TAG.findall(raw)) > RAW_TAGS_MAX:
        raise ContentRefused("too_complex")
    html = markdown.renderer.render(tokens, markdown.options, {})
    return Rendered(html=clean(html), removed=_removed(raw))


def cost(text: str) -> int:
    """An upper estimate of the work of rendering, in characters looked at."""
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    paragraphs = [(len(p), sum(map(p.count, _DELIMITERS))) for p in _PARAGRAPHS.split(text)]
    return text.count("\n") * LINE_COST + sum(delimiters * (size + DELIMITER_COST) for size, delimiters in paragraphs)


@lru_cache(maxsize=1)
def _commonmark() -> MarkdownIt:
    """Loaded when the first text is rendered: most processes render none."""
    from markdown_it import MarkdownIt

    return MarkdownIt("commonmark", {"html": True}).enable(["table", "strikethrough"])


def raw_html(tokens: list[Token]) -> str:
    """The raw HTML that stood in a Markdown text, one piece a line."""
    nested = [child for token in tokens for child in (token, *(token.children or ()))]
    return "\n".join(token.content for token in nested if token.type in ("html_block", "html_inline"))


def clean(html: str) -> str:
    """The allow-list: no scripts, frames, forms, event handlers or styles (but the alignment of table cells)."""
    return nh3.clean(
        html,
        tags=set(_TAGS),
        attributes={tag: set(names) for tag, names in _ATTRIBUTES.items()} | {"*": set(_ANYWHERE)},
        clean_content_tags={"script", "style"},
        filter_style_properties={"text-align"},
        url_schemes=set(_SCHEMES),
        link_rel=None,
    )


def inert(html: str) -> str:
    """The same for looking alone, whatever format it came in: structure and text. Where links and pictures lead stands
    in `data-to` and `data-from`, which no browser follows. Raises ContentRefused (too_complex)."""
    found = tuple(pieces(html))
    references = sum(piece.count("&") ** 2 for piece in found if isinstance(piece, str))
    if depth(found) > DEPTH_MAX or references > REFERENCES_MAX**2:
        raise ContentRefused("too_complex")
    bare = nh3.clean(clean(html), tags=set(_TAGS), attributes={"*": set(), **_INERT}, link_rel=None)
    return _IMG.sub(_named_picture, bare.replace('<a href="', '<a data-to="'))


_INERT: Final[dict[str, set[str]]] = {"a": {"href"}, "img": {"alt", "src"}, "td": {"colspan"}, "th": {"colspan"}}
_IMG: Final = re.compile(r"<img([^>]*)>")
"""Cleaned HTML has no bare `>` within a tag."""
_IMG_ATTRIBUTE: Final = re.compile(r' (alt|src)="([^"]*)"')


def _named_picture(found: re.Match[str]) -> str:
    said = dict(_IMG_ATTRIBUTE.findall(found[1]))
    return f'<i data-from="{said.get("src", "")}">Picture: {said.get("alt") or "(no description)"}</i>'


def _removed(raw: str) -> tuple[str, ...]:
    """Names what stands in raw HTML and is not on the allow-list."""
    return tuple(sorted({name for piece in pieces(raw) for name in _refused(piece)}))


def _refused(piece: Piece) -> Iterator[str]:
    if isinstance(piece, Comment):
        yield "comment"
    elif isinstance(piece, Tag) and not piece.ends and piece.name not in _TAGS:
        yield piece.name
    elif isinstance(piece, Tag) and not piece.ends:
        allowed = _ANYWHERE | _ATTRIBUTES.get(piece.name, frozenset())
        bad = (name for name, value in piece.attributes if name not in allowed or _is_bad_link(name, value))
        yield from (f"{piece.name}[{name}]" for name in bad)


def _is_bad_link(name: str, value: str) -> bool:
    scheme, colon, _ = value.strip().partition(":")
    is_scheme = colon == ":" and not set(scheme) & set("/?#")
    return name in ("href", "src", "cite") and is_scheme and scheme.lower() not in _SCHEMES


def with_structured_data(html: str, data: Mapping[str, Any] | None, content_format: str) -> str:
    """The content with its JSON-LD as one script element at the end, in a block of its own where blocks are used.

    `<`, `>` and `&` are escaped inside the JSON, so that no text in it can end the element.
    """
    if data is None:
        return html
    text = json.dumps(data, ensure_ascii=False, sort_keys=True, separators=(",", ":"), allow_nan=False)
    for char in "<>&\u2028\u2029":
        text = text.replace(char, f"\\u{ord(char):04x}")
    script = f'<script type="application/ld+json">{text}</script>'
    if content_format == "blocks":
        script = f"<!-- wp:html -->\n{script}\n<!-- /wp:html -->"
    return f"{html}{'' if html.endswith(chr(10)) else chr(10)}{script}\n"


_SET_APART: Final = (
    "address article aside blockquote br caption dd details div dl dt figcaption figure footer h1 h2 h3 h4 h5 h6 "
    "header hr li main nav ol p pre section summary table tbody td tfoot th thead tr ul"
)
_BLOCK_LEVEL: Final = frozenset(_SET_APART.split())
_UNREAD: Final = frozenset({"script", "style", "template", "noscript"})
_SHOWN: Final = frozenset({"audio", "canvas", "embed", "iframe", "img", "object", "picture", "svg", "video"})


@dataclass(frozen=True, slots=True, kw_only=True)
class Reading:
    """What HTML says to a reader. text: white space collapsed. links: of href and src. shows: has media to look at."""

    text: str
    links: tuple[str, ...]
    shows: bool


def read(html: str) -> Reading:
    """The text, links and media of HTML or block markup."""
    text: list[str] = []
    links: list[str] = []
    shows, unread = False, 0
    for piece in pieces(html):
        if isinstance(piece, str) and not unread:
            text.append(meant(piece))
        if not isinstance(piece, Tag):
            continue
        if piece.name in _UNREAD:
            unread = max(0, unread + (-1 if piece.ends else 1))
        if piece.name in _BLOCK_LEVEL:
            text.append("\n")
        if not piece.ends:
            shows = shows or piece.name in _SHOWN
            links += [value for name, value in piece.attributes if name in ("href", "src")]
    return Reading(text=" ".join("".join(text).split()), links=tuple(links), shows=shows)


def plain_text(html: str) -> str:
    """What a reader reads: no markup, no scripts, white space collapsed."""
    return read(html).text
