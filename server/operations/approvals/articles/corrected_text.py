"""Prepares a text and its corrected version for a diff that shows words and pictures instead of markup.

Markup that both have is reduced to its bare element. Where they differ, each attribute or block setting that only one
has is written out in angle brackets, except for those that the block editor gives every new block of a kind. An
element is named there too if its change would not alter the readable text.
"""

import re
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from html import escape
from typing import Final
from urllib.parse import unquote

from execution.articles.text.reading.html_text import readable_lines
from execution.articles.text.reading.saved_blocks import Token, matching_ranges, normalized_tokens

_SHOWN_BY_THEIR_HTML: Final = frozenset(
    {"code", "heading", "image", "list", "list-item", "paragraph", "quote", "separator", "table"}
)
_IN_THE_TEXT: Final = frozenset({("a", "href"), ("img", "src"), ("img", "alt"), ("ol", "start"), ("li", "value")})
_ROUTINE: Final = re.compile(
    r"class=(?:wp-block-(?:code|image|quote|separator|table)|has-alpha-channel-opacity|has-fixed-layout|size-\w+"
    r'|wp-element-caption|fn)|sizeSlug="\w+"|linkDestination="none"|level=\d|ordered=true'
    r"|data-(?:type|id|fn)=.*|id=[0-9a-f-]{36}-link"
)
_LIBRARY_ID: Final = re.compile(r"class=wp-image-\d+|id=\d+")
_FOOTNOTE_LINK: Final = re.compile(r"#[0-9a-f-]{36}")
_SHOWN_BY_THEIR_ITEMS: Final = frozenset({"ol", "ul"})
_ELEMENT_NAMES: Final = {
    "br": "line break",
    "em": "italic",
    "figcaption": "caption",
    "p": "paragraph",
    "s": "strikethrough",
    "strong": "bold",
    "tbody": "table body",
    "td": "cell",
    "th": "header cell",
    "thead": "table header",
    "tr": "row",
}
_PICTURE_DISTANCE_MAX: Final = 4
"""An image block's start, its figure and a link precede the picture."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadableChange:
    """Two versions as HTML for `readable_lines`. `pictures` has the source of each changed picture by its name."""

    before: str
    after: str
    pictures: Mapping[str, str]


def readable_change(before: str, after: str) -> ReadableChange:
    """Return both versions without the editor's rewriting and the markup that they share."""
    old, new = normalized_tokens(before), normalized_tokens(after)
    old_sources, new_sources = _picture_sources(old), _picture_sources(new)
    names = _picture_names(old_sources | new_sources)
    old_writer = _Writer(old, names, own_pictures=old_sources - new_sources)
    new_writer = _Writer(new, names, own_pictures=new_sources - old_sources)
    for is_same, old_range, new_range in matching_ranges(old, new):
        is_hidden = not is_same and _bare_lines(old[old_range]) == _bare_lines(new[new_range])
        old_writer.add(old_range, old[old_range] if is_same else new[new_range], names_elements=is_hidden)
        new_writer.add(new_range, new[new_range] if is_same else old[old_range], names_elements=is_hidden)
    return ReadableChange(
        before="".join(old_writer.parts),
        after="".join(new_writer.parts),
        pictures=old_writer.pictures | new_writer.pictures,
    )


def _bare_lines(tokens: Sequence[Token]) -> list[str]:
    """Return the readable text of the tokens without their attributes."""
    parts = []
    for token in tokens:
        if token.kind in ("text", "source"):
            parts.append(escape(token.value, quote=False))
        elif token.kind in ("tag", "end_tag"):
            parts.append(f"<{'/' if token.kind == 'end_tag' else ''}{token.value}>")
    return readable_lines("".join(parts))


def _attribute(token: Token, name: str) -> str:
    return next((value for key, value in token.details if key == name), "")


def _is_picture(token: Token) -> bool:
    return (token.kind, token.value) == ("tag", "img")


def _picture_sources(tokens: Sequence[Token]) -> set[str]:
    return {_attribute(token, "src") for token in tokens if _is_picture(token)}


def _picture_names(sources: Collection[str]) -> dict[str, str]:
    """Name each picture by its file, or by its whole address if another file has the same name."""
    files = {source: unquote(source.rpartition("/")[2]) for source in sources}
    counts = Counter(files.values())
    return {source: name if name and counts[name] == 1 else source for source, name in files.items()}


class _Writer:
    """Collects one version. `own_pictures` are the sources that the other version lacks."""

    def __init__(self, tokens: Sequence[Token], names: Mapping[str, str], *, own_pictures: Collection[str]) -> None:
        self.parts: list[str] = []
        self.pictures: dict[str, str] = {}
        self._tokens = tokens
        self._names = names
        self._own_pictures = own_pictures
        self._link_ends: list[str] = []

    def add(self, positions: slice, others: Sequence[Token], *, names_elements: bool) -> None:
        """Write these tokens. Each is compared with the next of its kind among those that the other version has."""
        waiting: dict[tuple[str, str], list[Token]] = {}
        for each in reversed(others):
            waiting.setdefault((each.kind, each.value), []).append(each)
        for at in range(positions.start, positions.stop):
            token = self._tokens[at]
            alike = waiting.get((token.kind, token.value))
            other = alike.pop() if alike else None
            remarks = self._remarks(at, other)
            if names_elements and other is None and token.kind == "tag" and token.value not in _SHOWN_BY_THEIR_ITEMS:
                remarks.insert(0, _ELEMENT_NAMES.get(token.value, token.value))
            if remarks:
                self._add_text(f"⟨{', '.join(remarks)}⟩")
            self._add_token(token, other)

    def _remarks(self, at: int, other: Token | None) -> list[str]:
        token = self._tokens[at]
        if token == other:
            return []
        remarks = []
        is_block = token.kind in ("block", "empty_block")
        if is_block and other is None and token.value not in _SHOWN_BY_THEIR_HTML:
            remarks.append(f"{token.value} block")
        own_details = Counter(token.details) - Counter(other.details if other else ())
        names = [name for name, _ in token.details]
        for name, value in own_details:
            detail = f"{name}={value}"
            if (token.value, name) in _IN_THE_TEXT and not is_block and names.count(name) == 1:
                continue
            if other is None and _ROUTINE.fullmatch(detail):
                continue
            if _LIBRARY_ID.fullmatch(detail) and self._starts_own_picture(at):
                continue
            remarks.append(f"{name}: {value}")
        return remarks

    def _starts_own_picture(self, at: int) -> bool:
        if self._tokens[at].value not in ("image", "img"):
            return False
        picture = next(filter(_is_picture, self._tokens[at : at + _PICTURE_DISTANCE_MAX]), None)
        return picture is not None and _attribute(picture, "src") in self._own_pictures

    def _add_token(self, token: Token, other: Token | None) -> None:
        if token.kind == "text":
            self._add_text(token.value)
        elif token.kind == "source":
            self.parts.append(token.value)
        elif _is_picture(token):
            self._add_picture(token, other)
        elif token.kind == "tag" and token.value == "a":
            target = _attribute(token, "href")
            self._link_ends.append("]" if _FOOTNOTE_LINK.fullmatch(target) else f"]({target})")
            self._add_text("[")
        elif token.kind == "end_tag" and token.value == "a" and self._link_ends:
            self._add_text(self._link_ends.pop())
        elif token.kind == "tag":
            kept = (
                f' {name}="{escape(value)}"' for name, value in token.details if (token.value, name) in _IN_THE_TEXT
            )
            self.parts.append(f"<{token.value}{''.join(kept)}>")
        elif token.kind == "end_tag":
            self.parts.append(f"</{token.value}>")
        elif token.kind != "block":
            self.parts.append("\n")

    def _add_picture(self, token: Token, other: Token | None) -> None:
        source, alt = _attribute(token, "src"), _attribute(token, "alt")
        label = "picture"
        if other is None or _attribute(other, "src") != source:
            label = f"picture {self._names[source]}"
            self.pictures[self._names[source]] = source
        self._add_text(f"({label}: {alt})" if alt else f"({label})")

    def _add_text(self, text: str) -> None:
        self.parts.append(text.replace("&", "&amp;").replace("<", "&lt;"))
