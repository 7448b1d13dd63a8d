"""Finds and replaces the sources of the pictures in HTML. A text that merely quotes a source is left alone."""

import re
from collections.abc import Mapping, Sequence
from html import escape
from typing import Final

from execution.text.html_tokens import HtmlTag, Piece, tokenize_html, tokenize_with_source

STORED_IMAGE: Final = re.compile(r"artifact://(?:(?:sha256|uploads)/[0-9a-f]{64}|pictures/[a-z0-9][a-z0-9._-]{0,63})")


def source_of(piece: Piece) -> str:
    """Return the source of an `img` tag, or an empty string. One that is loaded lazily has it in `data-src`."""
    if not isinstance(piece, HtmlTag) or piece.name != "img" or piece.ends:
        return ""
    attributes = dict(reversed(piece.attributes))
    return attributes.get("src") or attributes.get("data-src", "")


def picture_sources(html: str) -> list[str]:
    """Return each source once, in the order of the text."""
    sources = map(source_of, tokenize_html(html))
    return list(dict.fromkeys(filter(None, sources)))


def stored_sources(html: str) -> list[str]:
    """Return the sources that name a file in the journal."""
    return [source for source in picture_sources(html) if source.startswith("artifact://")]


def with_sources(html: str, replacements: Mapping[str, str]) -> str:
    """Return the HTML with other sources for these pictures."""
    parts = []
    for piece, written in tokenize_with_source(html):
        replacement = replacements.get(source_of(piece))
        if replacement is None or not isinstance(piece, HtmlTag):
            parts.append(written)
            continue
        others = (f' {name}="{escape(value)}"' for name, value in piece.attributes if name not in ("src", "data-src"))
        parts.append(f'<img src="{escape(replacement)}"{"".join(others)}>')
    return "".join(parts)


def length_with_urls(html: str, url_chars: int) -> int:
    """Return the length that the HTML has once each stored picture has a URL of that length."""
    return text_length(with_sources(html, dict.fromkeys(stored_sources(html), "x" * url_chars)))


def text_length(text: str) -> int:
    """Count as UTF-16 does, where an emoji is two characters. A system that counts it as one accepts that too."""
    return len(text.encode("utf-16-le", errors="replace")) // 2


def hosted_url(source: str, hosts: Sequence[str]) -> str | None:
    """Return the HTTPS URL of a picture that is on one of the hosts, otherwise None."""
    found = re.fullmatch(r"https?://([^/]+)(/\S*)", source)
    return f"https://{found[1]}{found[2]}" if found and found[1] in hosts else None
