"""Tell a person's changes from the block editor's own rewriting of the text that it saves.

The editor writes every block again, also those that nobody touched. It reorders attributes, decodes character
references, closes empty elements with `/>`, changes the white space around blocks, gives headings and lists their
classes, and repeats an element's `id` as the block's `anchor`. Blocks that differ only in these ways are the same.

The decoding is not always harmless: `&#091;gallery]` becomes a shortcode. So an untouched block keeps its first form.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Final, Literal, NamedTuple

from execution.articles.text.blocks import block_start
from execution.articles.text.escaping import escape_attribute
from execution.articles.text.reading.markup import block_delimiter
from execution.text.diffs.matcher import FastMatcher
from execution.text.html_tokens import HtmlTag, decode_entities, tokenize_with_source

_SPACE: Final = " \t\r\n"
_NESTING_MAX: Final = 50
"""Blocks below this depth are compared as part of their parent."""
_COMPARISONS_MAX: Final = 250_000
"""Longer sequences are matched by their rare items only, which is coarser but fast."""
_RAW_TEXT: Final = frozenset({"iframe", "noembed", "noframes", "script", "style", "xmp"})
"""A browser decodes no character references in these elements."""
_EDITOR_CLASSES: Final = {
    **dict.fromkeys(("h1", "h2", "h3", "h4", "h5", "h6"), "wp-block-heading"),
    **dict.fromkeys(("ul", "ol"), "wp-block-list"),
}


class Token(NamedTuple):
    """A piece of markup without the editor's rewriting.

    value: the name of an element or block, or the text. `text` is decoded, and `source` is as written.
    details: a tag's attributes with one entry for each class, or a block's settings as JSON. They are sorted by name.
    """

    kind: Literal["text", "source", "tag", "end_tag", "block", "end_block", "empty_block"]
    value: str
    details: tuple[tuple[str, str], ...] = ()


@dataclass(slots=True)
class _Part:
    """A block, one of its delimiters, or the HTML between two delimiters. `space` is the white space after it."""

    source: str
    children: list[_Part] = field(default_factory=list)
    space: str = ""
    name: str = ""


def keep_untouched_blocks(proposed: str, saved: str) -> str:
    """Return the saved text with each block that is the same as in the proposal taken from there."""
    if is_same_markup(proposed, saved):
        return proposed
    before, after = _parse_blocks(proposed), _parse_blocks(saved)
    return after.space + _merge_parts(before.children, after.children)


def is_same_markup(one: str, other: str) -> bool:
    """Whether two texts differ in no more than the editor's rewriting."""
    return one == other or normalized_tokens(one) == normalized_tokens(other)


def normalized_tokens(html: str) -> tuple[Token, ...]:
    """Parse HTML or block markup into tokens that the editor's rewriting does not change."""
    tokens = list(_tokens(without_repeated_anchors(html)))
    kept = []
    for at, token in enumerate(tokens):
        if token.kind != "text":
            kept.append(token)
            continue
        text = token.value
        if at == 0 or _is_delimiter(tokens[at - 1]):
            text = text.lstrip(_SPACE)
        if at == len(tokens) - 1 or _is_delimiter(tokens[at + 1]):
            text = text.rstrip(_SPACE)
        if text:
            kept.append(Token("text", text))
    return tuple(kept)


def normalized_html(html: str) -> str:
    """Write the markup again in one form, for comparing and showing it. The result is not meant for a site."""
    return "".join(map(_markup_of, normalized_tokens(html)))


def without_repeated_anchors(html: str) -> str:
    """Remove each block's `anchor` setting that only repeats the `id` of its element."""
    if '"anchor"' not in html:
        return html
    pieces = list(tokenize_with_source(html))
    sources = [source for _, source in pieces]
    for at, source in enumerate(sources):
        block = block_delimiter(source) if '"anchor"' in source else None
        if block is None or block.ends or source.endswith("/-->"):
            continue
        following = (piece for piece, text in pieces[at + 1 : at + 3] if text.strip(_SPACE))
        element = next(following, None)
        if not isinstance(element, HtmlTag) or ("id", block.settings.get("anchor")) not in element.attributes:
            continue
        settings = {name: value for name, value in block.settings.items() if name != "anchor"}
        sources[at] = block_start(block.name, settings)
    return "".join(sources)


def matching_ranges(old: Sequence[object], new: Sequence[object]) -> Iterator[tuple[bool, slice, slice]]:
    """Split two sequences into consecutive ranges, each with whether it is the same in both."""
    matcher = FastMatcher(None, old, new, autojunk=len(old) * len(new) > _COMPARISONS_MAX)
    for kind, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        yield kind == "equal", slice(old_start, old_end), slice(new_start, new_end)


def _markup_of(token: Token) -> str:
    if token.kind == "text":
        return escape(token.value, quote=False)
    if token.kind == "source":
        return token.value
    if _is_delimiter(token):
        settings = ",".join(f"{json.dumps(name)}:{value}" for name, value in token.details)
        start = "<!-- /wp:" if token.kind == "end_block" else "<!-- wp:"
        end = "/-->" if token.kind == "empty_block" else "-->"
        return f"{start}{token.value} {{{settings}}} {end}\n" if settings else f"{start}{token.value} {end}\n"
    attributes = [(name, value) for name, value in token.details if name != "class"]
    attributes.sort(key=lambda attribute: attribute[0] not in ("href", "src"))  # as people write them
    if classes := [value for name, value in token.details if name == "class"]:
        attributes.append(("class", " ".join(classes)))
    written = "".join(f' {name}="{escape_attribute(value)}"' for name, value in attributes)
    return f"<{'/' if token.kind == 'end_tag' else ''}{token.value}{written}>"


def _is_delimiter(token: Token) -> bool:
    return token.kind in ("block", "end_block", "empty_block")


def _tokens(html: str) -> Iterator[Token]:
    is_raw = False
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, str):
            yield Token("source", source) if is_raw else Token("text", decode_entities(source))
        elif isinstance(piece, HtmlTag):
            is_raw = piece.name in _RAW_TEXT and not piece.ends
            yield Token("end_tag" if piece.ends else "tag", piece.name, _attributes(piece))
        else:
            yield _comment_token(source)


def _attributes(tag: HtmlTag) -> tuple[tuple[str, str], ...]:
    """Repeated attributes keep their order, because browsers take the first."""
    names = [name for name, _ in tag.attributes]
    found = []
    for name, value in tag.attributes:
        if name == "class" and names.count(name) == 1:
            classes = set(value.split()) - {_EDITOR_CLASSES.get(tag.name, "")}
            found += [(name, each) for each in sorted(classes)]
        else:
            found.append((name, value))
    return tuple(sorted(found, key=lambda attribute: attribute[0]))


def _comment_token(source: str) -> Token:
    block = block_delimiter(source)
    if block is None:
        return Token("source", source)
    settings = []
    for name, value in sorted(block.settings.items()):
        settings.append((name, json.dumps(value, sort_keys=True, ensure_ascii=False)))
    if block.ends:
        return Token("end_block", block.name, tuple(settings))
    return Token("empty_block" if source.endswith("/-->") else "block", block.name, tuple(settings))


def _parse_blocks(html: str) -> _Part:
    """Return the blocks as the children of one part, whose `space` precedes them. No source text is lost."""
    stack = [_Part("")]
    html_run: list[str] = []
    for piece, source in tokenize_with_source(html):
        token = None if isinstance(piece, str | HtmlTag) else _comment_token(source)
        if token is None or not _is_delimiter(token):
            html_run.append(source)
            continue
        _add_html(stack[-1], "".join(html_run))
        html_run = []
        if token.kind == "block" and len(stack) <= _NESTING_MAX:
            block = _Part("", name=token.value)
            stack[-1].children.append(block)
            stack.append(block)
        stack[-1].children.append(_Part(source))
        if token.kind == "end_block" and stack[-1].name == token.value:
            stack.pop()
    _add_html(stack[-1], "".join(html_run))
    return stack[0]


def _add_html(parent: _Part, html: str) -> None:
    start = len(html) - len(html.lstrip(_SPACE))
    previous = parent.children[-1] if parent.children else parent
    previous.space = html[:start]
    if body := html.strip(_SPACE):
        parent.children.append(_Part(body, space=html[start + len(body) :]))


def _source_of(part: _Part) -> str:
    return part.source + "".join(_source_of(child) + child.space for child in part.children)


def _merge_parts(proposed: list[_Part], saved: list[_Part]) -> str:
    """A moved block is untouched too, so blocks are found by their content before they are paired by position."""
    old = [normalized_tokens(_source_of(part)) for part in proposed]
    new = [normalized_tokens(_source_of(part)) for part in saved]
    by_content = dict(zip(old, proposed, strict=True))
    merged = []
    for is_same, old_range, new_range in matching_ranges(old, new):
        replaced = proposed[old_range]
        for at, (part, content) in enumerate(zip(saved[new_range], new[new_range], strict=True)):
            untouched = replaced[at] if is_same else by_content.get(content)
            source = _source_of(untouched) if untouched else _merge_changed_part(replaced, part)
            merged.append(source + part.space)
    return "".join(merged)


def _merge_changed_part(replaced: list[_Part], saved: _Part) -> str:
    """A changed list or group may still have untouched parts inside."""
    if not any(child.name for child in saved.children):
        return _source_of(saved)
    inner = [child for part in replaced if part.name == saved.name for child in part.children]
    return _merge_parts(inner, saved.children)
