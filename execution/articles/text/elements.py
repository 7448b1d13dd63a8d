"""Find, replace and remove whole elements of stored HTML. Everything else stays byte for byte."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from execution.articles.text.visible_text import DELIMITER, Span
from execution.text.html_tokens import HtmlTag, tokenize_with_source

_BLOCK_END: Final = re.compile(r"\s*+<!--\s++/wp:(?:html|heading|list)\s++-->")


@dataclass(frozen=True, slots=True, kw_only=True)
class Element:
    """`inner` lies between the tags, and `outer` includes them. `block` adds a block that holds nothing else."""

    inner: Span
    outer: Span
    block: Span


def find_elements(html: str, is_wanted: Callable[[HtmlTag], bool]) -> list[Element]:
    """Return the outermost elements whose start tag is wanted. One without an end tag is left out."""
    found = []
    block_start = None
    at = 0
    pieces = tokenize_with_source(html)
    for piece, source in pieces:
        start = at
        at += len(source)
        if isinstance(piece, HtmlTag) and not piece.ends and is_wanted(piece):
            inner_start = at
            depth = 1
            for inside, inside_source in pieces:
                at += len(inside_source)
                if isinstance(inside, HtmlTag) and inside.name == piece.name:
                    depth += -1 if inside.ends else 1
                if not depth:
                    found.append(_element(html, (inner_start, at - len(inside_source)), (start, at), block_start))
                    break
        if not source.isspace():
            block_start = start if _starts_block(source) else None
    return found


def _starts_block(source: str) -> bool:
    delimiter = DELIMITER.fullmatch(source)
    return delimiter is not None and not delimiter["ends"] and not delimiter["void"]


def _element(html: str, inner: Span, outer: Span, block_start: int | None) -> Element:
    block_end = _BLOCK_END.match(html, outer[1])
    if block_start is None or block_end is None:
        return Element(inner=inner, outer=outer, block=outer)
    return Element(inner=inner, outer=outer, block=(block_start, block_end.end()))


def spans_outside(spans: Sequence[Span], elements: Sequence[Element]) -> tuple[Span, ...]:
    """Return what is left of the spans without the elements, which must be in order."""
    left = []
    for start, end in spans:
        at = start
        for cut_start, cut_end in (each.block for each in elements):
            if cut_start < end and cut_end > at:
                left.append((at, max(at, cut_start)))
                at = min(cut_end, end)
        left.append((at, end))
    return tuple(left)


def without_elements(html: str, elements: Sequence[Element]) -> str:
    """Remove the elements with their blocks."""
    return "".join(html[start:end] for start, end in spans_outside([(0, len(html))], elements))


def replace_elements(html: str, elements: Sequence[Element], inner: str) -> str:
    """Give the first element this content, and remove the others."""
    start, end = elements[0].inner
    rest = without_elements(html, elements[1:])
    return rest[:start] + inner + rest[end:]


def count_nested_links(html: str) -> int:
    """Count the links that enclose another one."""
    encloses_link: list[bool] = []
    count = 0
    for piece, _ in tokenize_with_source(html):
        if not isinstance(piece, HtmlTag) or piece.name != "a":
            continue
        if not piece.ends:
            if encloses_link:
                encloses_link[-1] = True
            encloses_link.append(False)
        elif encloses_link:
            count += encloses_link.pop()
    return count
