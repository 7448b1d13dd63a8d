"""Convert sanitized HTML to WordPress block markup.

WordPress adds no paragraphs or line breaks to a post that has blocks. Its editor accepts a block only if the markup
equals what the editor itself would save, so an element becomes a native block only when that block can hold all of it.
Anything else, such as a list item with a code sample, becomes a Custom HTML block. The markup is that of WordPress 6.1.
"""

import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from html import escape
from itertools import groupby
from typing import Final
from urllib.parse import quote

from execution.articles.text.escaping import (
    escape_attribute,
    escape_code,
    escape_text,
    escape_verbatim,
    prevent_embeds,
)
from execution.articles.text.notices import ContentRefused
from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag, decode_entities, tokenize_html

# Classes by which the Markdown renderer marks what HTML has no element for.
MORE: Final = "remit-more"
EMBED: Final = "remit-embed"
SHORTCODE: Final = "remit-shortcode"
MATH: Final = "math"

NESTING_MAX: Final = 100
_SPACE: Final = " \t\n"
_PROVIDER: Final = re.compile(
    r"https?://(?:www\.|m\.|open\.)?(?:youtube\.com/(?:watch|playlist|shorts)|youtu\.be/|twitter\.com/\w+/status"
    r"|(?:vimeo|dailymotion|soundcloud|spotify|speakerdeck|tiktok)\.com/.|ted\.com/talks/|wordpress\.tv/.)"
)
_ALIGNMENTS: Final = {f"text-align:{side}": side for side in ("left", "center", "right")}


@dataclass(slots=True)
class _Element:
    name: str
    attributes: dict[str, str] = field(default_factory=dict)
    children: list[_Element | str] = field(default_factory=list)

    @property
    def content(self) -> list[_Element | str]:
        """The children, without the whitespace between tags."""
        return [child for child in self.children if not isinstance(child, str) or child.strip(_SPACE)]

    @property
    def elements(self) -> list[_Element]:
        return [child for child in self.children if isinstance(child, _Element)]

    def only_child(self, name: str) -> _Element | None:
        """Return the child with this name if there is no other content."""
        return next((child for child in self.elements if child.name == name), None) if len(self.content) == 1 else None

    def has_only_attributes(self, *attributes: str) -> bool:
        """Whether the element has no attributes other than these."""
        return self.attributes.keys() <= set(attributes)


def to_blocks(html: str) -> str:
    """Convert the sanitizer's output, in which every element is closed. Raises ContentRefused (too_complex)."""
    return "\n".join(f"{one}\n" for one in _convert_nodes(_parse_html(html).children))


def text_to_blocks(text: str) -> str:
    """Convert plain text. Blank lines separate paragraphs; other line breaks and indentation are kept."""
    lines = (escape_text(line.rstrip().expandtabs(4)) for line in text.split("\n"))
    spaced = (re.sub(r"(?<![^ ]) ", "&nbsp;", line) for line in lines)
    paragraphs = ("<br>".join(group) for filled, group in groupby(spaced, bool) if filled)
    return "\n".join(wrap_block("paragraph", prevent_embeds(f"<p>{one}</p>")) + "\n" for one in paragraphs)


def wrap_block(name: str, html: str, settings: Mapping[str, object] | None = None) -> str:
    """Wrap HTML in block delimiters."""
    return f"{block_start(name, settings)}\n{html}\n<!-- /wp:{name} -->"


def block_start(name: str, settings: Mapping[str, object] | None) -> str:
    """Return a block's opening delimiter. The settings are escaped so that they cannot end the comment."""
    encoded = json.dumps(settings, separators=(",", ":")) + " " if settings else ""
    encoded = re.sub(r"--|[<>&\[]", lambda found: "".join(f"\\u{ord(char):04x}" for char in found[0]), encoded)
    return f"<!-- wp:{name} {encoded}-->"


def _parse_html(html: str) -> _Element:
    stack = [_Element("")]
    for piece in tokenize_html(html):
        if isinstance(piece, str):
            stack[-1].children.append(decode_entities(piece))
        elif isinstance(piece, HtmlTag) and piece.ends:
            if stack[-1].name == piece.name:
                stack.pop()
        elif isinstance(piece, HtmlTag):
            element = _Element(piece.name, dict(piece.attributes))
            # A teaser that ended inside a list or quote would leave that element open on archive pages.
            stack[0 if _is_more_tag(element) else -1].children.append(element)
            if piece.name not in VOID:
                stack.append(element)
            if len(stack) > NESTING_MAX:
                raise ContentRefused("too_complex")
    return stack[0]


def _is_more_tag(element: _Element) -> bool:
    return element.name == "hr" and element.attributes.get("class") == MORE


def _is_inline(node: _Element | str) -> bool:
    return isinstance(node, str) or (node.name not in BLOCK_LEVEL and all(map(_is_inline, node.children)))


def _node_to_html(node: _Element | str, escaped: Callable[[str], str] = escape_text) -> str:
    if isinstance(node, str):
        return escaped(node)
    if node.attributes == {"class": EMBED} and not node.elements:
        return f"<p>[embed]{escape(_embedded_url(node))}[/embed]</p>"
    if node.name in ("pre", "code", "kbd"):
        escaped = escape_code
    elif node.name == "samp" or node.attributes.get("class") == MATH or node.children == [node.attributes.get("href")]:
        escaped = escape_verbatim
    attributes = "".join(f' {name}="{escape_attribute(value)}"' for name, value in node.attributes.items())
    if node.name in VOID:
        return f"<{node.name}{attributes}>"
    return (
        f"<{node.name}{attributes}>{''.join([_node_to_html(child, escaped) for child in node.children])}</{node.name}>"
    )


def _rich_text(nodes: Iterable[_Element | str]) -> str:
    """Serialize on one line, because the editor shows a newline as a line break."""
    return "".join(map(_node_to_html, nodes)).replace("<br>\n", "<br>").replace("\n", " ").strip(_SPACE)


def _convert_nodes(nodes: Iterable[_Element | str]) -> Iterator[str]:
    for inline, group in groupby(nodes, _is_inline):
        run = list(group)
        for element in [_Element("p", {}, run)] if inline else run:
            assert isinstance(element, _Element)
            if element.name != "p" or element.content or element.attributes:
                native = _NATIVE[element.name](element) if element.name in _NATIVE else None
                yield native or wrap_block("html", prevent_embeds(_node_to_html(element)))


def _paragraph_block(element: _Element) -> str | None:
    if element.attributes == {"class": EMBED} and not element.elements:
        return _embed_block(_embedded_url(element))
    if element.attributes == {"class": SHORTCODE}:
        parts = (
            escape(node, quote=False) if isinstance(node, str) else _node_to_html(node) for node in element.children
        )
        return wrap_block("shortcode", "".join(parts))
    if not element.has_only_attributes() or any(child.name in ("video", "audio") for child in element.elements):
        return None
    holder = element.only_child("a") or element
    if (
        (image := holder.only_child("img"))
        and holder.has_only_attributes("href")
        and image.has_only_attributes("src", "alt", "title")
    ):
        image.attributes.setdefault("alt", "")
        if image.attributes.get("src") and (holder is element or holder.attributes.get("href")):
            figure = f'<figure class="wp-block-image">{_rich_text(element.children)}</figure>'
            return wrap_block("image", figure, None if holder is element else {"linkDestination": "custom"})
    return wrap_block("paragraph", prevent_embeds(f"<p>{_rich_text(element.children)}</p>"))


def _embedded_url(element: _Element) -> str:
    return quote("".join(map(str, element.children)), safe="%/:?#@!$&()*+,;=")


def _embed_block(url: str) -> str:
    """Unknown hosts get the shortcode: if embedding fails it leaves a link, where the block leaves plain text."""
    if not _PROVIDER.match(url):
        return wrap_block("shortcode", f"[embed]{escape(url)}[/embed]")
    figure = f'<figure class="wp-block-embed"><div class="wp-block-embed__wrapper">\n{escape(url)}\n</div></figure>'
    return wrap_block("embed", figure, {"url": url})


def _heading_block(element: _Element) -> str | None:
    if not element.has_only_attributes("id") or not all(map(_is_inline, element.children)):
        return None
    return wrap_block(
        "heading", _rich_text([element]), None if element.name == "h2" else {"level": int(element.name[1])}
    )


def _code_block(element: _Element) -> str | None:
    code = element.only_child("code")
    first, _, language = element.attributes.get("class", "").partition(" ")
    if (
        code is None
        or code.elements
        or not code.has_only_attributes()
        or not element.has_only_attributes("class")
        or first != "wp-block-code"
    ):
        return None
    return wrap_block("code", prevent_embeds(_node_to_html(element)), {"className": language} if language else None)


def _quote_block(element: _Element) -> str | None:
    if not element.has_only_attributes():
        return None
    inner = "\n\n".join(_convert_nodes(element.children))
    return wrap_block("quote", f'<blockquote class="wp-block-quote">{inner}</blockquote>')


def _separator_block(element: _Element) -> str | None:
    if _is_more_tag(element):
        return wrap_block("more", "<!--more-->")
    return (
        wrap_block("separator", '<hr class="wp-block-separator has-alpha-channel-opacity">')
        if element.has_only_attributes()
        else None
    )


def _list_block(element: _Element) -> str | None:
    settings: dict[str, object] = {"ordered": True} if element.name == "ol" else {}
    if re.fullmatch(r"[0-9]{1,9}", start := element.attributes.get("start", "")):
        settings["start"] = int(start)
    items = [_list_item_block(child) for child in element.content]
    if not element.has_only_attributes(*settings) or not items or None in items:
        return None
    opening = f'<ol start="{int(start)}">' if start else f"<{element.name}>"
    return wrap_block("list", opening + "\n\n".join(filter(None, items)) + f"</{element.name}>", settings)


def _list_item_block(item: _Element | str) -> str | None:
    """A native item holds one run of text followed by nested lists."""
    if isinstance(item, str) or item.name != "li" or not item.has_only_attributes():
        return None
    lists = (at for at, node in enumerate(item.children) if isinstance(node, _Element) and node.name in ("ul", "ol"))
    split = next(lists, len(item.children))
    text, rest = _Element("", {}, item.children[:split]), _Element("", {}, item.children[split:])
    text = text.only_child("p") or text
    nested = [
        _list_block(node) if isinstance(node, _Element) and node.name in ("ul", "ol") else None for node in rest.content
    ]
    if None in nested or not text.has_only_attributes() or not all(map(_is_inline, text.children)):
        return None
    return wrap_block("list-item", f"<li>{_rich_text(text.children)}{''.join(filter(None, nested))}</li>")


def _table_block(element: _Element) -> str | None:
    sections = element.elements
    rows = [row for section in sections for row in section.elements]
    cells = [cell for row in rows for cell in row.elements]
    if (
        [section.name for section in sections] not in (["thead"], ["tbody"], ["thead", "tbody"])
        or not all(part.has_only_attributes() and part.elements for part in (element, *sections, *rows))
        or not all(cell.has_only_attributes("style") and all(map(_is_inline, cell.children)) for cell in cells)
    ):
        return None
    for part in (element, *sections, *rows):
        part.children = part.content
    for cell in cells:
        side = _ALIGNMENTS.get(cell.attributes.get("style", ""))
        cell.attributes = {"class": f"has-text-align-{side}", "data-align": side} if side else {}
    return wrap_block(
        "table", f'<figure class="wp-block-table">{_rich_text([element])}</figure>', {"hasFixedLayout": False}
    )


_NATIVE: Final[Mapping[str, Callable[[_Element], str | None]]] = {
    "p": _paragraph_block,
    "pre": _code_block,
    "blockquote": _quote_block,
    "hr": _separator_block,
    "ul": _list_block,
    "ol": _list_block,
    "table": _table_block,
    **{f"h{level}": _heading_block for level in range(1, 7)},
}
