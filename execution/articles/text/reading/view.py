"""Rewrite untrusted HTML for an approver to read.

No markup is copied from the input. Known elements are written again without their classes and styles, so they can
neither hide text nor look like a part of Remit. Whatever is not known is shown as source, because a reader's browser or
the site may turn it into text. The result loads only the pictures that the caller supplies.

The classes `note`, `source`, `target`, `picture`, `missing`, `wide` and `gap` mark what this module adds.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Mapping
from html import escape
from typing import Final

from execution.articles.text.reading.markup import KNOWN_ELEMENTS, block_delimiter, unknown_attributes
from execution.articles.text.reading.saved_blocks import without_repeated_anchors
from execution.text.diffs.line_diff import collapse_whitespace
from execution.text.html_tokens import (
    BLOCK_LEVEL,
    VOID,
    HtmlTag,
    decode_entities,
    tokenize_html,
    tokenize_with_source,
)
from execution.text.invisible_chars import escape_invisible

INDENTS_MAX: Final = 6
"""Deeper lists, quotations and tables are not indented further, because that would push their text out of view."""
_INDENTING: Final = frozenset({"blockquote", "dd", "details", "ol", "table", "ul"})
_RENAMED: Final = {
    **dict.fromkeys(("address", "article", "aside", "center", "footer", "header", "main", "nav", "section"), "div"),
    **dict.fromkeys(("big", "font", "rp"), "span"),
    "h1": "h2",  # the title is the only one of its rank
}
_WITHOUT_EFFECT: Final = frozenset({"col", "colgroup"})
_MEDIA: Final = frozenset({"audio", "embed", "iframe", "object", "video"})
_CODE: Final = frozenset({"script", "style"})
_KEPT_ATTRIBUTES: Final = {
    "colspan": re.compile(r"[1-9]\d?"),
    "rowspan": re.compile(r"[1-9]\d?"),
    "start": re.compile(r"-?\d{1,4}"),
    "value": re.compile(r"-?\d{1,4}"),
    "type": re.compile(r"[1aAiI]"),
    "reversed": re.compile(r"(?:reversed)?"),
    "dir": re.compile(r"ltr|rtl|auto"),
    "lang": re.compile(r"[a-zA-Z]{2,3}(?:-[a-zA-Z0-9]{2,8}){0,2}"),
}
_ALIGNMENT: Final = re.compile(r"text-align(?:-|: ?)(center|right)")
_HOST: Final = re.compile(r"https?://(?:www\.)?([A-Za-z0-9.-]+(?::\d+)?)(?:[/?#]|\Z)")
_EMBED_SETTINGS: Final = frozenset({"url", "type", "providerNameSlug", "responsive", "className", "align"})
_MARKERS: Final = {"<!--more-->": "“Read more” break", "<!--nextpage-->": "Page break"}
_DATA_URL_CHARS_MAX: Final = 40
_DIRECTION_SAMPLE_CHARS: Final = 4_000


def reading_html(html: str, pictures: Mapping[str, str]) -> str:
    """Return the HTML to show. `pictures` maps an image's source to the URL from which the approver may load it."""
    writer = _Writer(pictures, has_blocks="<!-- wp:" in html)
    for piece, source in tokenize_with_source(collapse_whitespace(without_repeated_anchors(html))):
        if isinstance(piece, str):
            writer.add_text(piece)
        elif isinstance(piece, HtmlTag):
            writer.add_tag(piece, source)
        else:
            writer.add_comment(source)
    return writer.finish()


def picture_html(source: str, alt: str, url: str | None, *, label: str = "") -> str:
    """Return a picture with its alt text. Without a `url` to load it from, its source is named in its place."""
    caption = f"Alt text: {visible_text(alt)}" if alt.strip() else "No alt text"
    if label:
        caption = f"{label}. {caption}"
    if url is not None:
        image = f'<img src="{escape(url)}" alt="">'
        return f'<span class="picture">{image}<span class="note" dir="auto">{caption}</span></span>'
    if source.startswith("data:"):
        source = f"{source[:_DATA_URL_CHARS_MAX]}…"
    origin = f"Picture, not loaded here: {visible_text(source)}"
    return f'<span class="note missing" dir="ltr">{origin}<br>{caption}</span>'


def visible_text(text: str) -> str:
    """Escape text, and spell out its invisible characters."""
    return escape(escape_invisible(text, keep="\n\r\t"))


def link_targets(html: str) -> list[str]:
    """Return where the links lead, each place once, apart from places in the same page."""
    return [target for target in attribute_values(html, "a", "href") if not target.startswith("#")]


def attribute_values(html: str, element: str, attribute: str) -> list[str]:
    """Return each value that the attribute has on these elements, once."""
    tags = (piece for piece in tokenize_html(html) if isinstance(piece, HtmlTag) and piece.name == element)
    return list(dict.fromkeys(value for tag in tags for name, value in tag.attributes if name == attribute and value))


def text_direction(html: str) -> str:
    """Return `rtl` if most words at the beginning are written from right to left, as a theme would lay it out."""
    text = "".join(piece for piece in tokenize_html(html[: 10 * _DIRECTION_SAMPLE_CHARS]) if isinstance(piece, str))
    kinds = Counter(map(unicodedata.bidirectional, decode_entities(text[:_DIRECTION_SAMPLE_CHARS])))
    return "rtl" if kinds["R"] + kinds["AL"] > kinds["L"] else "ltr"


def _note(text: str, source: str = "") -> str:
    return f'<span class="note" dir="ltr">{text} {_source(source) if source else ""}</span>'


def _source(text: str) -> str:
    return f'<span class="source" dir="ltr">{visible_text(text)}</span>'


def _link_label(target: str) -> str:
    """Name the host. A URL that a browser might read in another way is shown whole."""
    if not target or target.startswith("#"):
        return ""
    if target.startswith(("artifact:", "media:")):
        target = "picture file"
    elif found := _HOST.match(target):
        target = found[1]
    return f'<span class="target" dir="ltr">{visible_text(target)}</span>'


class _Writer:
    """Collects the output, in which every element is closed."""

    def __init__(self, pictures: Mapping[str, str], *, has_blocks: bool) -> None:
        self._pictures = pictures
        self._has_blocks = has_blocks
        self._parts: list[str] = []
        self._open: list[tuple[str, str]] = []  # each element's name in the input, and the output that ends it
        self._counts = Counter[str]()
        self._is_in_code = False

    def finish(self) -> str:
        while self._open:
            self._close_innermost()
        return "".join(self._parts)

    def add_text(self, source: str) -> None:
        if self._is_in_code:
            self._parts.append(_source(source))
            return
        text = visible_text(decode_entities(source))
        if not self._has_blocks and "\n" in text and not any(self._counts[name] for name in BLOCK_LEVEL):
            # WordPress makes paragraphs of the lines of a post without blocks.
            text = re.sub(r"\n\s*\n", '<span class="gap"></span>', text)
            text = re.sub(r"(?<=\S)\r?\n(?=\S)", "<br>", text)
        self._parts.append(text)

    def add_comment(self, source: str) -> None:
        block = block_delimiter(source)
        if source in _MARKERS:
            self._parts.append(_note(_MARKERS[source]))
        elif block is None:
            self._parts.append(_source(source))
        elif block.is_static or (block.ends and not block.settings):
            return
        elif block.name == "embed" and block.settings.keys() <= _EMBED_SETTINGS:
            self._parts.append(_note("Embedded content, which readers load from:"))
        elif block.name == "shortcode" and not block.settings:
            self._parts.append(_note("A shortcode, which the site replaces:"))
        else:
            self._parts.append(_note("The site may add content for this block:", source[5:-3].rstrip("/ ")))

    def add_tag(self, tag: HtmlTag, source: str) -> None:
        self._is_in_code = tag.name in _CODE and not tag.ends
        if tag.name in _MEDIA and not tag.ends:
            self._parts.append(_note("Embedded media, not loaded here:", source))
        elif tag.name in _MEDIA and not tag.more:
            return
        elif tag.name not in KNOWN_ELEMENTS or (tag.ends and tag.more.strip()):
            self._parts.append(_source(source))
        elif tag.ends:
            self._close(tag.name)
        else:
            self._start(tag)
            self._parts += [_source(f'{name}="{value}"') for name, value in unknown_attributes(tag)]

    def _start(self, tag: HtmlTag) -> None:
        attributes = dict(reversed(tag.attributes))
        if tag.name in _WITHOUT_EFFECT:
            return
        if tag.name == "img":
            source = attributes.get("src") or attributes.get("data-src", "")
            self._parts.append(picture_html(source, attributes.get("alt", ""), self._pictures.get(source)))
            return
        if tag.name in VOID:
            self._parts.append(f"<{tag.name}>")
            return
        if tag.name == "a":
            self._close("a")
        start, end = self._tags_for(tag.name, attributes)
        self._parts.append(start)
        self._open.append((tag.name, end))
        self._counts[tag.name] += 1

    def _tags_for(self, name: str, attributes: Mapping[str, str]) -> tuple[str, str]:
        if name in _INDENTING and sum(self._counts[each] for each in _INDENTING) >= INDENTS_MAX:
            return "<div>", "</div>"
        if name == "a":
            target = attributes.get("href", "")
            start = f'<a title="{visible_text(target)}">' if target else "<a>"
            return start, f"</a>{_link_label(target)}"
        kept = _kept_attributes(attributes)
        if name == "table":
            return f'<div class="wide" tabindex="0"><table{kept}>', "</table></div>"
        if name == "details":
            kept += " open"
        shown = _RENAMED.get(name, name)
        return f"<{shown}{kept}>", f"</{shown}>"

    def _close(self, name: str) -> None:
        if not self._counts[name]:
            return
        while self._close_innermost() != name:
            pass

    def _close_innermost(self) -> str:
        name, end = self._open.pop()
        self._counts[name] -= 1
        self._parts.append(end)
        return name


def _kept_attributes(attributes: Mapping[str, str]) -> str:
    kept = ""
    for name, value in attributes.items():
        if name in _KEPT_ATTRIBUTES and _KEPT_ATTRIBUTES[name].fullmatch(value):
            kept += f' {name}="{value}"'
    if side := _ALIGNMENT.search(f"{attributes.get('class', '')} {attributes.get('style', '')}"):
        kept += f' data-align="{side[1]}"'
    return kept
