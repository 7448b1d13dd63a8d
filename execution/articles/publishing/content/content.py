"""Turn proposed content into the markup that the site stores, with warnings about anything that will not work.

`markdown` and `text` become WordPress blocks. Raw HTML in Markdown passes an allow-list, and whatever is removed is
reported. `html` and `blocks` are stored byte for byte. Content is rendered once, when the proposal is planned, and the
result is frozen, so a library upgrade never changes approved bytes. Nothing here does I/O.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from execution.articles.publishing.content.data_urls import hide_data_urls, restore_data_urls
from execution.articles.text.as_written.quotes import curl_blocks
from execution.articles.text.as_written.whole_text import fenced_article_notes, stray_markup_notes
from execution.articles.text.blocks import text_to_blocks, to_blocks, wrap_block
from execution.articles.text.elements import replace_elements
from execution.articles.text.front_matter import split_front_matter
from execution.articles.text.json_ld.documents import START_TAG, find_scripts
from execution.articles.text.lint import lint
from execution.articles.text.markdown_cost import COST_MAX, DELIMITER_COST, LINE_COST, RAW_TAGS_MAX, estimated_cost
from execution.articles.text.notices import ContentNotice, ContentRefused, notice_listing
from execution.articles.text.outline import parse_outline
from execution.articles.text.sanitizer import (
    DEPTH_MAX,
    REFERENCES_MAX,
    inert_preview_html,
    removed_by_clean,
    removed_layout,
    sanitize_html,
)
from execution.articles.text.titles import TEXT_BEFORE_TITLE, preamble_notes, title_warnings, without_title_heading
from execution.core.events import canonical
from execution.text.html_tokens import BLOCK_LEVEL, HtmlTag, decode_entities, tokenize_html

__all__ = [
    "COST_MAX",
    "DELIMITER_COST",
    "DEPTH_MAX",
    "FORMATS",
    "LINE_COST",
    "RAW_TAGS_MAX",
    "REFERENCES_MAX",
    "ContentNotice",
    "ContentRefused",
    "ParsedContent",
    "RenderedContent",
    "estimated_cost",
    "inert_preview_html",
    "parse_content",
    "plain_text",
    "render",
    "sanitize_html",
    "with_structured_data",
]  # fmt: skip

FORMATS: Final = ("markdown", "html", "blocks", "text")
_END: Final = '<wbr class="remit-end">'
"""Appended before sanitizing. If it does not come out again, unclosed HTML has swallowed the end of the article."""
_JSON_STRING: Final = re.compile(r'"(?:[^"\\]|\\.)*"')


@dataclass(frozen=True, slots=True, kw_only=True)
class RenderedContent:
    """The markup to store. `removed` names what the allow-list took out of raw HTML: `script`, `a[onclick]`.

    `removed_layout` has those of the names that changed only the layout, and get no warning.
    """

    html: str
    removed: tuple[str, ...] = ()
    warnings: tuple[ContentNotice, ...] = ()
    removed_layout: tuple[str, ...] = ()

    @property
    def removed_content(self) -> tuple[str, ...]:
        """The removals that may change what readers learn."""
        return tuple(name for name in self.removed if name not in self.removed_layout)

    def followed_by(self, other: RenderedContent, html: str) -> RenderedContent:
        """Return the reports on both parts, for the `html` that was made of them."""
        doubtful = {*self.removed_content, *other.removed_content}
        layout = dict.fromkeys((*self.removed_layout, *other.removed_layout))
        return RenderedContent(
            html=html,
            removed=(*self.removed, *other.removed),
            warnings=(*self.warnings, *other.warnings),
            removed_layout=tuple(name for name in layout if name not in doubtful),
        )

    def messages(self, *, notes: bool) -> tuple[str, ...]:
        """Return the messages of either the notes or the other warnings."""
        return tuple(each.message for each in self.warnings if each.is_note == notes)


def render(
    content: bytes, content_format: str, *, title: str = "", is_part: bool = False, assume_wrapped: bool = False
) -> RenderedContent:
    """Return the article as HTML or block markup. Blocking warnings come first, notes last. Raises ContentRefused.

    `is_part` means that the content is added to an article. `assume_wrapped` joins the lines of Markdown as releases
    up to 0.12.0 did.
    """
    assert content_format in FORMATS, content_format
    try:
        text = content.decode()
    except UnicodeDecodeError:
        raise ContentRefused("not_utf8") from None
    source = re.sub(r"\r\n?", "\n", text.lstrip("\ufeff"))
    if content_format == "text":
        html = curl_blocks(text_to_blocks(source))
        return RenderedContent(html=html, warnings=(*lint(html, content_format), *title_warnings("", title)))
    if content_format == "markdown":
        rendered = _render_markdown(source, title, assume_wrapped=assume_wrapped)
    else:
        rendered = RenderedContent(html=text, warnings=tuple(preamble_notes(text)))
    warnings = (*rendered.warnings, *lint(rendered.html, content_format), *title_warnings(rendered.html, title))
    if content_format != "markdown":
        warnings += tuple(stray_markup_notes(text))
    elif not is_part and not any(each.code == "code_fence" for each in warnings):
        warnings += tuple(fenced_article_notes(split_front_matter(source)[1]))
    if is_part:
        warnings = tuple(each for each in warnings if each.code != TEXT_BEFORE_TITLE)
    return replace(rendered, warnings=tuple(sorted(warnings, key=lambda notice: (not notice.blocking, notice.is_note))))


def _render_markdown(text: str, title: str, *, assume_wrapped: bool) -> RenderedContent:
    from execution.articles.text import markdown

    keys, body = split_front_matter(text)
    body, hidden = hide_data_urls(body)
    converted = markdown.to_html(body, assume_wrapped=assume_wrapped)
    before, end, after = sanitize_html(converted.html + _END).rpartition(_END)
    if not end:
        raise ContentRefused("unclosed_html")
    removed = removed_by_clean(converted.html)
    layout = removed_layout(converted.html) if removed else ()
    doubtful = tuple(name for name in removed if name not in layout)
    warnings = (
        *_omission_notices(keys, doubtful, converted.html),
        *converted.warnings,
        *preamble_notes(before + after),
    )
    html = curl_blocks(to_blocks(without_title_heading(before + after, title)))
    return RenderedContent(
        html=restore_data_urls(html, hidden), removed=removed, warnings=warnings, removed_layout=layout
    )


def _omission_notices(keys: tuple[str, ...], removed: tuple[str, ...], html: str) -> Iterator[ContentNotice]:
    yield from notice_listing(
        keys,
        "front_matter",
        "The front matter ({}) is neither published nor applied. Pass the title, tags and other fields as arguments.",
    )
    needed = "blocks" if "<!-- wp:" in html else "html"
    media = parse_outline(html).media if removed else ()
    yield from notice_listing(
        (*(f"{one.element} {one.urls[0]}" for one in media if one.urls and one.element in removed), *removed),
        "html_removed",
        f'HTML that is not allowed in Markdown was removed: {{}}. To keep it, use content_format "{needed}".',
    )


def with_structured_data(html: str, data: Mapping[str, Any] | None, content_format: str) -> str:
    """Replace the content's JSON-LD, or append it as a script, in its own block unless the format is `html`.

    `<`, `>` and `&` are escaped inside the JSON, so that no value can end the element. `[` is escaped inside
    strings, so that no value runs as a shortcode.
    """
    if data is None:
        return html
    text = canonical(data)
    for char in "<>&\u2028\u2029":
        text = text.replace(char, f"\\u{ord(char):04x}")
    text = _JSON_STRING.sub(lambda string: string[0].replace("[", "\\u005b"), text)
    if earlier := find_scripts(html):
        return replace_elements(html, earlier, text)
    script = f"{START_TAG}{text}</script>"
    if content_format != "html":
        script = wrap_block("html", script)
    return f"{html}{'' if html.endswith(chr(10)) else chr(10)}{script}\n"


_UNREAD: Final = frozenset({"script", "style", "template", "noscript"})
_SHOWN: Final = frozenset({"audio", "canvas", "embed", "iframe", "img", "object", "picture", "svg", "video"})


@dataclass(frozen=True, slots=True, kw_only=True)
class ParsedContent:
    """text: the visible text, whitespace collapsed. links: all href and src values. shows: there is media."""

    text: str
    links: tuple[str, ...]
    shows: bool


def parse_content(html: str) -> ParsedContent:
    """Return the text, links and media of HTML or block markup."""
    text: list[str] = []
    links: list[str] = []
    shows, unread = False, 0
    for piece in tokenize_html(html):
        if isinstance(piece, str) and not unread:
            text.append(decode_entities(piece))
        if not isinstance(piece, HtmlTag):
            continue
        if piece.name in _UNREAD:
            unread = max(0, unread + (-1 if piece.ends else 1))
        if piece.name in BLOCK_LEVEL or piece.name == "br":
            text.append("\n")
        if not piece.ends:
            shows = shows or piece.name in _SHOWN
            links += [value for name, value in piece.attributes if name in ("href", "src")]
    return ParsedContent(text=" ".join("".join(text).split()), links=tuple(links), shows=shows)


def plain_text(html: str) -> str:
    """Return the visible text, with whitespace collapsed."""
    return parse_content(html).text
