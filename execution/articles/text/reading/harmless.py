"""Decide whether a post's HTML is known to run no script and to load nothing from another host.

An approver opens a draft while signed in to the site, so a script in it would act with their rights. Only markup that
is known to be harmless passes. A false alarm costs no more than a link.
"""

import json
import re
from collections.abc import Sequence
from typing import Final

from execution.articles.text.json_ld.documents import START_TAG
from execution.articles.text.reading.markup import (
    KNOWN_ELEMENTS,
    block_delimiter,
    site_picture_url,
    unknown_attributes,
)
from execution.articles.text.reading.saved_blocks import without_repeated_anchors
from execution.text.html_tokens import HtmlTag, tokenize_with_source

_COMMENTS: Final = frozenset({"<!--more-->", "<!--nextpage-->"})
_FOOTNOTES: Final = "<!-- wp:footnotes /-->"
"""This block lists the post's own notes, which the rendering has."""
_PLAIN_COMMENT: Final = re.compile(r"<!--[\w .:/-]*-->")
PLAIN_TAG: Final = re.compile(r"""</?[a-zA-Z0-9]++(?> ++[\w-]++(?>="[^"<>\[\n]*+"|='[^'"<>\[\n]*+')?+)*+ *+/?>""")
"""WordPress finds tags, shortcodes and URLs with regular expressions, and would read any other tag unlike a browser."""
_DATA_SCRIPT: Final = re.compile(rf"{re.escape(START_TAG)}([^<]*+)</script>")
_JSON_STRING: Final = re.compile(r'"(?>[^"\\]|\\.)*+"')
_SHORTCODE: Final = re.compile(r"\[(?!\d{1,3}\])")
"""A plugin can register any name. A number in brackets is a citation, unless the site's rendering shows otherwise."""
_URL: Final = re.compile(r"https?://", re.IGNORECASE)
_URL_ON_NEW_LINE: Final = re.compile(r"\n[^\S\n]*+https?://", re.IGNORECASE)
_LINK: Final = re.compile(r"(?:https?://|mailto:|tel:|[/#?]|[\w.-]*(?:[/#?]|\Z))[^\x00-\x1f]*", re.IGNORECASE)
_CLASS: Final = re.compile(
    r"(?:wp-block|wp-element|wp-image|has|is|are|size|columns|footnote|task-list|contains-task|language)-[\w+#-]+"
    r"|align(?:left|right|center|wide|full|none)|footnotes|fn|math|wp-caption(?:-text)?"
)
"""A theme's or plugin's script may act on any other class, for example by loading a widget."""
_DESCRIPTIONS: Final = frozenset({"aria-hidden", "aria-label", "aria-describedby", "data-fn", "role", "title"})


def is_harmless_source(html: str, origins: Sequence[str]) -> bool:
    """Judge HTML as it is stored. WordPress has yet to replace its shortcodes, blocks and bare URLs."""
    return _is_harmless(html, origins, is_source=True)


def is_harmless_rendering(html: str, origins: Sequence[str]) -> bool:
    """Judge HTML as the site has rendered it, with whatever its plugins made of the source."""
    return _is_harmless(html, origins, is_source=False)


def _is_harmless(html: str, origins: Sequence[str], *, is_source: bool) -> bool:
    previous_tag: HtmlTag | None = None
    for piece, source in tokenize_with_source(_DATA_SCRIPT.sub(_without_plain_data, without_repeated_anchors(html))):
        if isinstance(piece, HtmlTag):
            previous_tag = piece
            is_known = _is_harmless_tag(piece, source, origins, is_source=is_source)
        elif isinstance(piece, str):
            is_known = "<" not in piece and not (is_source and _may_be_replaced(piece, previous_tag))
        else:
            previous_tag = None
            is_known = _is_harmless_comment(source, is_source=is_source)
        if not is_known:
            return False
    return True


def _without_plain_data(script: re.Match[str]) -> str:
    """Replace a script that holds only JSON. A tag takes its place, so that it cannot pass inside another tag."""
    try:
        json.loads(script[1])
    except ValueError, RecursionError:
        return script[0]
    has_shortcode = any("[" in string for string in _JSON_STRING.findall(script[1]))
    return script[0] if has_shortcode else "<hr>"


def _may_be_replaced(text: str, previous_tag: HtmlTag | None) -> bool:
    """WordPress embeds a URL that starts a line or a paragraph, and plugins embed one anywhere in prose."""
    if _SHORTCODE.search(text):
        return True
    is_quoted = previous_tag is not None and previous_tag.name in ("a", "code") and not previous_tag.ends
    return bool((_URL_ON_NEW_LINE if is_quoted else _URL).search(text))


def _is_harmless_comment(source: str, *, is_source: bool) -> bool:
    """A plugin may replace a comment in the source. In the rendering, a plain one does nothing."""
    block = block_delimiter(source)
    if block is None:
        return source in _COMMENTS or (not is_source and _PLAIN_COMMENT.fullmatch(source) is not None)
    if source == _FOOTNOTES:
        return True
    return block.is_static and _has_known_classes(str(block.settings.get("className", "")))


def _is_harmless_tag(tag: HtmlTag, source: str, origins: Sequence[str], *, is_source: bool) -> bool:
    if tag.name not in KNOWN_ELEMENTS or not PLAIN_TAG.fullmatch(source):
        return False
    attributes = dict(tag.attributes)
    if len(attributes) != len(tag.attributes):
        return False
    if is_source and not _has_known_classes(attributes.get("class", "")):
        return False
    if not _LINK.fullmatch(attributes.get("href", "")):
        return False
    if tag.name == "img" and site_picture_url(attributes.get("src", ""), origins) is None:
        return False
    return all(_is_harmless_attribute(tag, name, value, origins) for name, value in unknown_attributes(tag))


def _is_harmless_attribute(tag: HtmlTag, name: str, value: str, origins: Sequence[str]) -> bool:
    if (tag.name, name) != ("img", "srcset"):
        return name in _DESCRIPTIONS
    candidates = [re.fullmatch(r" ?(\S+)(?: [\d.]+[wx])?", each) for each in value.split(",")]
    return all(each is not None and site_picture_url(each[1], origins) for each in candidates)


def _has_known_classes(classes: str) -> bool:
    return all(map(_CLASS.fullmatch, classes.split()))
