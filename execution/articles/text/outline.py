"""Extract what a reader gets from HTML: passages of text, code, links and media. Takes linear time."""

import re
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Final

from execution.articles.text.document_cache import document_cache
from execution.text.html_tokens import BLOCK_LEVEL, VOID, HtmlTag, decode_entities, tokenize_with_source

OBJECT: Final = "\ufffc"
"""Takes the place of something that is not prose."""
_UNSEEN: Final = frozenset({"iframe", "noscript", "script", "style", "template", "title"})
_MEDIA: Final = frozenset(
    {"audio", "canvas", "embed", "form", "iframe", "img", "input", "object", "source", "svg", "video"}
)
_FORMATTING: Final = ("b", "code", "del", "em", "i", "s", "strong")
_SOURCES: Final = ("src", "data", "data-src", "data-lazy-src", "data-orig-src", "data-original")
_DYNAMIC_BLOCK: Final = re.compile(r"<!--\s+wp:.*/-->", re.DOTALL)
_OBFUSCATED_LINK: Final = "/cdn-cgi/l/email-protection#"


@dataclass(frozen=True, slots=True, kw_only=True)
class Passage:
    """The text between two block boundaries.

    source: with character references as written, so that escaped brackets can be told from shortcodes. prose: the same,
    with OBJECT in place of code and formulas. linked: some of it is the text of a link.
    """

    source: str
    prose: str
    linked: bool = False

    @property
    def text(self) -> str:
        return decode_entities(self.source)


@dataclass(frozen=True, slots=True, kw_only=True)
class MediaElement:
    """An image, player, frame, form or script. `urls` starts with its source, followed by those of lazy loaders."""

    element: str
    urls: tuple[str, ...]


@dataclass(slots=True, kw_only=True)
class Outline:
    """The parts of a document in order. dynamic: it has a block whose content the site generates."""

    passages: list[Passage] = field(default_factory=list)
    code: list[str] = field(default_factory=list)
    links: list[str] = field(default_factory=list)
    media: list[MediaElement] = field(default_factory=list)
    anchors: set[str] = field(default_factory=set)
    dynamic: bool = False


@document_cache
def parse_outline(html: str) -> Outline:
    """Read a fragment, block markup or a whole page. The result is shared, so do not modify it."""
    reader = _OutlineParser()
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, str):
            reader.text(piece)
        elif not isinstance(piece, HtmlTag):
            if source.endswith("/-->") and _DYNAMIC_BLOCK.fullmatch(source):
                reader.found.dynamic = True
                reader.end_passage()
        elif piece.ends:
            reader.end(piece.name)
        else:
            reader.start(piece.name, dict(reversed(piece.attributes)))
    reader.end_passage()
    return reader.found


class _OutlineParser:
    def __init__(self) -> None:
        self.found = Outline()
        self._open = defaultdict[str, int](int)
        self._inside: dict[str, tuple[str, int]] = {}  # "unseen", "code" or "math": the element and its depth
        self._source: list[str] = []
        self._prose: list[str] = []
        self._code: list[str] = []
        self._linked = False

    def text(self, source: str) -> None:
        if "unseen" in self._inside:
            return
        if "code" in self._inside:
            self._code.append(decode_entities(source))
        literal = source.replace("[", "&#091;") if self._inside else source
        if "://" in source and "\n" not in source and any(self._open[name] for name in _FORMATTING):
            literal = literal.replace("://", ":&#047;/")  # WordPress embeds no URL that has a tag on its line
        self._source.append(literal)
        self._prose.append(OBJECT if self._inside else source)
        self._linked |= self._open["a"] > 0

    def start(self, name: str, attributes: dict[str, str]) -> None:
        classes = attributes.get("class", "").split()
        self._on_block_boundary(name)
        if attributes:
            self.found.anchors.update(attributes[key] for key in ("id", "name") if key in attributes)
        if name == "a" and "href" in attributes:
            _, obfuscated, address = attributes["href"].partition(_OBFUSCATED_LINK)
            self.found.links.append(
                f"mailto:{_decode_obfuscated_email(address)}" if obfuscated else attributes["href"].strip()
            )
        elif name == "img" and {"emoji", "wp-smiley"}.intersection(classes):
            self.text(attributes.get("alt", ""))
        elif name in _MEDIA or (name == "script" and attributes.get("type") != "application/ld+json"):
            urls = tuple(attributes[key].strip() for key in _SOURCES if attributes.get(key))
            self.found.media.append(MediaElement(element=name, urls=urls))
            self._source.append(OBJECT)
        if name in VOID:
            return
        self._open[name] += 1
        if "data-cfemail" in attributes:
            self.text(_decode_obfuscated_email(attributes["data-cfemail"]))
        if name in _UNSEEN or "data-cfemail" in attributes:
            self._inside.setdefault("unseen", (name, self._open[name]))
        elif name in ("pre", "code") or "math" in classes:
            self._inside.setdefault("math" if "math" in classes else "code", (name, self._open[name]))

    def end(self, name: str) -> None:
        if self._inside:
            self._leave_element(name)
        if self._open[name]:
            self._open[name] -= 1
        self._on_block_boundary(name)

    def _leave_element(self, name: str) -> None:
        for kind in [kind for kind, element in self._inside.items() if element == (name, self._open[name])]:
            del self._inside[kind]
            if kind == "code":
                code = "".join(self._code)
                self.found.code.append(code if name == "pre" else " ".join(code.split()))
                self._code = []

    def _on_block_boundary(self, name: str) -> None:
        if name == "br" or name in BLOCK_LEVEL:
            if "code" in self._inside:
                self.text("\n")
            else:
                self.end_passage()

    def end_passage(self) -> None:
        if source := "".join(self._source).strip():
            self.found.passages.append(Passage(source=source, prose="".join(self._prose).strip(), linked=self._linked))
        self._source, self._prose, self._linked = [], [], False


def _decode_obfuscated_email(encoded: str) -> str:
    """Undo Cloudflare's email obfuscation, as its script does in the reader's browser."""
    try:
        key, *rest = bytes.fromhex(encoded)
    except ValueError:
        return ""
    return bytes(byte ^ key for byte in rest).decode(errors="replace")
