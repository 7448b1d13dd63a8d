"""The list of sources and the structured data are stored in a post's content, but proposals treat them as fields.

An edit replaces each one that it sends, removes each one that it clears, and otherwise keeps it.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from execution.articles.publishing.content.content import RenderedContent, with_structured_data
from execution.articles.publishing.content.sources import find_sources, with_sources
from execution.articles.text.elements import spans_outside, without_elements
from execution.articles.text.json_ld.documents import find_scripts, removed_types
from execution.articles.text.notices import notice_listing
from execution.articles.text.replacements import append_html, in_style_of
from execution.articles.text.visible_text import Span

_FINDERS: Final = {"sources": find_sources, "structured_data": find_scripts}
_REPLACED: Final = "The new structured data also replaces that of the type {}. To keep it, send both in one @graph."


def with_appendices(content: RenderedContent, arguments: Mapping[str, Any], content_format: str) -> RenderedContent:
    """Add what the proposal sends, in place of any that the content has. Raises IntakeRefused."""
    html = with_sources(content.html, arguments)
    html = with_structured_data(html, arguments.get("structured_data") or None, content_format)
    lost = notice_listing(removed_types(content.html, html), "html_removed", _REPLACED)
    return replace(content, html=html, warnings=(*content.warnings, *lost))


def with_appendices_of(base: str, html: str) -> str:
    """Carry the post's appendices over to a new text that has none of its own."""
    for find in _FINDERS.values():
        if not find(html) and (elements := find(base)):
            markup = "\n\n".join(base[slice(*each.block)] for each in elements)
            html = f"{html}\n\n{in_style_of(html, markup)}"
    return html


def append_to_body(html: str, addition: str) -> str:
    """Add HTML at the end, but above a list of sources that ends the post. Raises ReplacementRefused."""
    sources = find_sources(html)
    if not sources:
        return append_html(html, addition)
    start = sources[0].block[0]
    rest = html[start:]
    for find in _FINDERS.values():
        rest = without_elements(rest, find(rest))
    if rest.strip():
        return append_html(html, addition)
    return f"{append_html(html[:start], addition)}\n\n{html[start:]}"


def edited_appendices(content: RenderedContent, arguments: Mapping[str, Any]) -> RenderedContent:
    """Apply what an edit clears and sends. Raises IntakeRefused."""
    html = content.html
    for name, find in _FINDERS.items():
        if name in arguments.get("clear", ()):
            html = without_elements(html, find(html))
    return with_appendices(replace(content, html=html), arguments, "blocks" if "<!-- wp:" in html else "html")


def still_kept(kept: tuple[Span, ...], base: str, arguments: Mapping[str, Any]) -> tuple[Span, ...]:
    """Return the spans of the post that an edit keeps, without the appendices that it may change or move."""
    kept = spans_outside(kept, find_sources(base))
    if arguments.get("structured_data") or "structured_data" in arguments.get("clear", ()):
        return spans_outside(kept, find_scripts(base))
    return kept
