"""The allow-list for raw HTML in Markdown, and the inert copy of an article that approvers are shown."""

from collections.abc import Iterator, Mapping
from typing import Final

import nh3

from execution.articles.text.harmless_removals import (
    is_harmless_attribute,
    is_harmless_comment,
    is_harmless_wrapper,
    is_picture_variant,
)
from execution.articles.text.markup_loss import style_declarations
from execution.articles.text.notices import ContentRefused
from execution.articles.text.raised_text import with_raised_text
from execution.text.html_tokens import (
    HtmlComment,
    HtmlTag,
    nesting_depth,
    tokenize_html,
    tokenize_with_source,
)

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
    from execution.articles.text.reading.view import reading_html

    found = tuple(tokenize_html(html))
    references = sum(piece.count("&") ** 2 for piece in found if isinstance(piece, str))
    if nesting_depth(found) > DEPTH_MAX or references > REFERENCES_MAX**2:
        raise ContentRefused("too_complex")
    return reading_html(with_raised_text(html), pictures or {})


def removed_by_clean(raw: str) -> tuple[str, ...]:
    """Name the elements and attributes that `sanitize_html` removes, such as `script` and `a[onclick]`."""
    return tuple(sorted({name for name, _ in _removals(raw)}))


def removed_layout(raw: str) -> tuple[str, ...]:
    """Return those names of `removed_by_clean` whose removal changes only the layout, wherever they occur."""
    removals = set(_removals(raw))
    return tuple(sorted(name for name, is_harmless in removals if is_harmless and (name, False) not in removals))


def _removals(raw: str) -> Iterator[tuple[str, bool]]:
    """Yield the name of each removal, and whether it is harmless."""
    lacks_image = False
    for piece, source in tokenize_with_source(raw):
        if isinstance(piece, HtmlComment):
            yield "comment", is_harmless_comment(source)
        if not isinstance(piece, HtmlTag):
            continue
        if piece.name == "picture" and piece.ends and lacks_image:
            yield piece.name, False
        if piece.ends:
            continue
        if piece.name in ("picture", "img"):
            lacks_image = piece.name == "picture"
        if piece.name not in ALLOWED_TAGS:
            yield piece.name, is_harmless_wrapper(piece)
            continue
        for name, value in piece.attributes:
            if _is_removed_attribute(piece, name, value):
                is_harmless = is_harmless_attribute(piece, name, value) or is_picture_variant(piece, name)
                yield f"{piece.name}[{name}]", is_harmless


def _is_removed_attribute(tag: HtmlTag, name: str, value: str) -> bool:
    if name not in _ANYWHERE and name not in _ATTRIBUTES.get(tag.name, ()):
        return True
    if name == "style":
        return any(key.lower() != "text-align" for key, _ in style_declarations(value))
    return _is_bad_link(name, value)


def _is_bad_link(name: str, value: str) -> bool:
    scheme, colon, _ = value.strip().partition(":")
    is_scheme = colon == ":" and not set(scheme) & set("/?#")
    return name in ("href", "src", "cite", "poster") and is_scheme and scheme.lower() not in _SCHEMES
