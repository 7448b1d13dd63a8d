"""Rewrites an article's HTML so that it is short and readable without the site's style sheet. All text stays."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Final
from urllib.parse import urldefrag, urljoin

from execution.articles.text.as_written.scripts import CJK_LETTERS
from execution.articles.text.copies.addresses import AddressNotes
from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag, decode_entities, tokenize_with_source
from execution.text.picture_sources import source_of

SCROLLING_SECTION: Final = '<section style="overflow-x:auto">'
"""Lets a wide table scroll on a phone."""
_WRAPPING_SECTION: Final = '<section style="overflow-wrap:break-word">'
_LONG_WORD: Final = re.compile(rf"[^ \t\r\n{CJK_LETTERS}]{{20}}")
"""A URL or a name in code can be wider than a phone. Only a copy with such a word spends room on wrapping it."""
_KEPT_NAMES: Final = (
    "b blockquote br caption code dd dl dt h1 h2 h3 h4 h5 h6 hr i li mark ol p pre q rp rt ruby s small sub sup "
    "table td th tr u ul"
)
_KEPT: Final = frozenset(_KEPT_NAMES.split())
_RENAMED: Final = {
    "strong": "b",
    "em": "i",
    "cite": "i",
    "del": "s",
    "strike": "s",
    "ins": "u",
    "kbd": "code",
    "samp": "code",
    "figcaption": "p",
    "summary": "p",
}
_ROW_GROUPS: Final = frozenset({"thead", "tbody", "tfoot"})
_ATTRIBUTES: Final = frozenset({"colspan", "rowspan", "start", "reversed", "value", "type", "dir"})
_WITHOUT_TEXT: Final = frozenset({"script", "style", "iframe"})
_EMBEDDED: Final = frozenset({"audio", "canvas", "embed", "form", "iframe", "math", "object", "svg", "video"})
_LEAN_STYLES: Final = {
    "pre": "white-space:pre-wrap",
    "table": "border-collapse:collapse",
    "img": "max-width:100%",
}
_FULL_STYLES: Final = {
    **_LEAN_STYLES,
    "pre": "white-space:pre-wrap;background:#f5f5f5;padding:8px;font-size:13px",
    "table": "border-collapse:collapse;width:100%;font-size:14px",
    "blockquote": "margin:1em 0;padding-left:1em;border-left:3px solid #ccc",
    "h2": "margin:1.4em 0 .6em;font-size:20px;font-weight:bold",
    "h3": "margin:1.2em 0 .5em;font-size:17px;font-weight:bold",
    "p": "margin:1em 0",
}
_OPTIONAL_END_TAG: Final = re.compile(
    r"</p>(?=<(?:p|h[1-6]|pre|ul|ol|section|blockquote|hr)[ >])"
    r"|</(?:li|td|th|tr)>(?=</?(?:li|ul|ol|td|th|tr|table)[ >])"
)
_SPACES: Final = " \t\r\n\f"
_EMBED: Final = re.compile(r"\[embed\b[^\[\]]*+\]([^\[\]]*+)\[/embed\]")
_BLOCK_NAME: Final = re.compile(r"<!--\s+wp:([a-z0-9/_-]{1,80})")
_SHORTCODE: Final = re.compile(r"\[(?:/([a-z][\w-]{0,40})\]|([a-z][\w-]{0,40}) [a-z_]{1,40}=)", re.ASCII)


@dataclass(frozen=True, slots=True, kw_only=True)
class PlainMarkup:
    """`missing` names what only the site can show. `unlinked` counts the links that became plain text.

    addresses: the targets of the links that the system removes, unless their text shows them.
    """

    html: str
    missing: list[str]
    unlinked: int
    addresses: list[str]


def plain_markup(
    html: str,
    url: str,
    pictures: Mapping[str, str],
    *,
    is_lean: bool,
    link_hosts: Sequence[str] | None = None,
    lists_addresses: bool = True,
) -> PlainMarkup:
    """Rewrite the article at `url`. A picture without a new source in `pictures` is replaced by its alt text.

    If the system keeps only links to `link_hosts`, the others become text, with numbered notes if `lists_addresses`.
    """
    notes = AddressNotes(html, link_hosts, is_listed=lists_addresses)
    styles = _LEAN_STYLES if is_lean else _FULL_STYLES
    # WordPress turns the line breaks of a text without blocks into markup only when it shows the post.
    writer = _Writer(url, pictures, styles, notes, breaks_lines="<!-- wp:" not in html)
    is_readable = True
    for piece, written in tokenize_with_source(html):
        if isinstance(piece, HtmlTag):
            is_readable = piece.ends or piece.name not in _WITHOUT_TEXT
            writer.add_tag(piece)
        elif not isinstance(piece, str):
            writer.note_comment(written)
        elif is_readable:
            writer.add_text(piece)
    return writer.finish()


def without_optional_end_tags(plain_html: str) -> str:
    """Shorten what `plain_markup` wrote. The HTML standard implies these tags, so a browser shows the same page."""
    return _OPTIONAL_END_TAG.sub("", plain_html)


def absolute_url(base: str, target: str) -> str:
    """Return an empty string if the target is malformed."""
    try:
        return urljoin(base, target.strip())
    except ValueError:
        return ""


class _Writer:
    def __init__(
        self,
        url: str,
        pictures: Mapping[str, str],
        styles: Mapping[str, str],
        notes: AddressNotes,
        *,
        breaks_lines: bool,
    ) -> None:
        self._url = url
        self._pictures = pictures
        self._styles = styles
        self._notes = notes
        self._removed_link = ""
        self._link_text: list[str] = []
        self._has_long_word = False
        self._breaks_lines = breaks_lines
        self._parts: list[str] = []
        self._pending_text: list[str] = []
        self._missing: list[str] = []
        self._unlinked = 0
        self._starts_line = True
        self._open: set[str] = set()

    def finish(self) -> PlainMarkup:
        self._add_link("")
        listing = self._notes.listing()
        self._write(listing, ends_line=True)
        html = "".join(self._parts)
        if self._has_long_word or listing:
            html = f"{_WRAPPING_SECTION}{html}</section>"
        missing = list(dict.fromkeys(self._missing))
        return PlainMarkup(html=html, missing=missing, unlinked=self._unlinked, addresses=list(self._notes.numbers))

    def note_comment(self, comment: str) -> None:
        """A block without content is made by the site each time that it shows the post."""
        block = _BLOCK_NAME.match(comment)
        if block and (comment.endswith("/-->") or block[1] == "embed"):
            self._missing.append(f"the block {block[1]}")

    def add_text(self, written: str) -> None:
        if self._open.isdisjoint({"pre", "code"}):
            written = _EMBED.sub(r"\1", written)
            self._missing += [f"the shortcode [{end or start}]" for end, start in _SHORTCODE.findall(written)]
        text = decode_entities(written)
        self._pending_text.append(text)
        if self._removed_link:
            self._link_text.append(text)

    def add_tag(self, tag: HtmlTag) -> None:
        name = _RENAMED.get(tag.name, tag.name)
        attributes = dict(reversed(tag.attributes))
        if tag.ends and name in VOID:
            return
        if name in _EMBEDDED:
            self._missing.append(f"the element <{name}>")
        elif name == "img":
            self._add_picture(source_of(tag), attributes.get("alt", ""))
        elif name == "a":
            self._add_link(attributes.get("href", ""))
        elif name == "input" and attributes.get("type") == "checkbox":
            self._pending_text.append("☑" if "checked" in attributes else "☐")
        elif name in _KEPT and not (name == "code" and "pre" in self._open):
            self._add_element(name, attributes, ends=tag.ends)
        elif name in BLOCK_LEVEL and name not in _ROW_GROUPS:
            self._add_element("section", attributes, ends=tag.ends)

    def _add_element(self, name: str, attributes: Mapping[str, str], *, ends: bool) -> None:
        ends_line = name in BLOCK_LEVEL or name == "br"
        if ends:
            self._write("</table></section>" if name == "table" else f"</{name}>", ends_line=ends_line)
            self._open.discard(name)
            return
        kept = {key: value for key, value in attributes.items() if key in _ATTRIBUTES}
        if name == "table":
            self._write(SCROLLING_SECTION, ends_line=True)
            kept |= {"border": "1", "cellpadding": "4"}
        self._write(self._start_tag(name, kept), ends_line=ends_line)
        self._open.add(name)

    def _add_picture(self, source: str, alt: str) -> None:
        if source in self._pictures:
            described = {"alt": alt} if alt else {}
            self._write(self._start_tag("img", {"src": self._pictures[source], **described}))
        elif alt:
            self._pending_text.append(f"[{alt}]")

    def _add_link(self, target: str) -> None:
        """End the open link, and start one if there is a target. The copy has no IDs that a link could lead to."""
        if "a" in self._open:
            self._write("</a>")
            self._open.remove("a")
        if self._removed_link and (mark := self._notes.mark_for(self._removed_link, "".join(self._link_text))):
            self._write(mark)
        self._removed_link = ""
        self._link_text = []
        if not target:
            return
        url = absolute_url(self._url, target)
        is_on_page = "#" in target and urldefrag(url).url == self._url
        if is_on_page or not url.lower().startswith(("http://", "https://", "mailto:", "tel:")):
            self._unlinked += 1
            return
        if not self._notes.keeps_link(url):
            self._removed_link = url
            return
        self._write(self._start_tag("a", {"href": url}))
        self._open.add("a")

    def _start_tag(self, name: str, attributes: Mapping[str, str]) -> str:
        if name in self._styles:
            attributes = {**attributes, "style": self._styles[name]}
        written = "".join(f' {key}="{escape(value)}"' for key, value in attributes.items())
        return f"<{name}{written}>"

    def _write(self, tag: str, *, ends_line: bool = False) -> None:
        """Write the text before the tag too. Only now is it known whether a reader would see its last spaces."""
        text = escape("".join(self._pending_text), quote=False)
        if "pre" not in self._open:
            text = self._without_spare_spaces(text, ends_line=ends_line)
        self._has_long_word = self._has_long_word or _LONG_WORD.search(text) is not None
        self._parts += [text, tag]
        self._pending_text = []
        self._starts_line = ends_line

    def _without_spare_spaces(self, text: str, *, ends_line: bool) -> str:
        if self._starts_line:
            text = text.lstrip(_SPACES)
        if ends_line:
            text = text.rstrip(_SPACES)
        if self._breaks_lines:
            text = text.replace("\n", "<br>")
        return re.sub(f"[{_SPACES}]+", " ", text)
