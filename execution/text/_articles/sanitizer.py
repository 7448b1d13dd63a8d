"""The allow-list for raw HTML in Markdown, and the inert copy of an article that approvers are shown."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import nh3

from execution.text._articles.html_tokens import HtmlComment, HtmlTag, Piece, nesting_depth, tokenize_html
from execution.text._articles.notices import ContentRefused

DEPTH_MAX: Final = 1_000
REFERENCES_MAX: Final = 200_000
"""Limits on nested elements and on `&` in one text node: sanitizing takes quadratic time in both."""

_ANYWHERE: Final = frozenset({"class", "dir", "id", "lang", "title"})
_ATTRIBUTES: Final[Mapping[str, frozenset[str]]] = {
    "a": frozenset({"href", "hreflang", "name"}),
    "audio": frozenset({"controls", "loop", "src"}),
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
    "source": frozenset({"src", "type"}),
    "td": frozenset({"colspan", "headers", "rowspan", "style"}),
    "th": frozenset({"colspan", "headers", "rowspan", "scope", "style"}),
    "time": frozenset({"datetime"}),
    "video": frozenset({"controls", "height", "loop", "muted", "poster", "src", "width"}),
}
_TEXT_TAGS: Final = (
    "abbr aside b bdi br caption cite code dd dfn div dl dt em figcaption figure h1 h2 h3 h4 h5 h6 hr i kbd mark p pre "
    "rp rt ruby s samp section small span strike strong sub summary sup table tbody tfoot thead tr tt u ul var wbr"
)
ALLOWED_TAGS: Final = frozenset(_ATTRIBUTES) | frozenset(_TEXT_TAGS.split())
_SCHEMES: Final = frozenset({"artifact", "http", "https", "mailto", "media", "tel"})


def sanitize_html(html: str) -> str:
    """Remove scripts, frames, forms, event handlers, comments and styles, except the alignment of table cells."""
    return nh3.clean(
        html,
        tags=set(ALLOWED_TAGS),
        attributes={tag: set(names) for tag, names in _ATTRIBUTES.items()} | {"*": set(_ANYWHERE)},
        clean_content_tags={"script", "style"},
        filter_style_properties={"text-align"},
        url_schemes=set(_SCHEMES),
        link_rel=None,
    )


def inert_preview_html(html: str, pictures: Mapping[str, str] | None = None) -> str:
    """Rewrite HTML for a preview that runs nothing and hides nothing. Raises ContentRefused (too_complex).

    It loads only the images in `pictures`, which maps each one's source to the URL of a copy.
    """
    from execution.text._articles.reading.view import reading_html

    found = tuple(tokenize_html(html))
    references = sum(piece.count("&") ** 2 for piece in found if isinstance(piece, str))
    if nesting_depth(found) > DEPTH_MAX or references > REFERENCES_MAX**2:
        raise ContentRefused("too_complex")
    return reading_html(html, pictures or {})


def removed_by_clean(raw: str) -> tuple[str, ...]:
    """Name the elements and attributes that `sanitize_html` removes, such as `script` and `a[onclick]`."""
    return tuple(sorted({name for piece in tokenize_html(raw) for name in _removed_names(piece)}))


def _removed_names(piece: Piece) -> Iterator[str]:
    if isinstance(piece, HtmlComment):
        yield "comment"
    elif isinstance(piece, HtmlTag) and not piece.ends and piece.name not in ALLOWED_TAGS:
        yield piece.name
    elif isinstance(piece, HtmlTag) and not piece.ends:
        allowed = _ANYWHERE | _ATTRIBUTES.get(piece.name, frozenset())
        bad = (name for name, value in piece.attributes if name not in allowed or _is_bad_link(name, value))
        yield from (f"{piece.name}[{name}]" for name in bad)


def _is_bad_link(name: str, value: str) -> bool:
    scheme, colon, _ = value.strip().partition(":")
    is_scheme = colon == ":" and not set(scheme) & set("/?#")
    return name in ("href", "src", "cite", "poster") and is_scheme and scheme.lower() not in _SCHEMES
