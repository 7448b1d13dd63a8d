"""Find the lines that Markdown probably puts in another block than their author meant."""

# ruff: noqa: RUF001 - the patterns contain CJK punctuation

import re
from collections.abc import Iterator, Sequence
from typing import Final

from markdown_it.token import Token

from execution.articles.text.as_written.line_breaks import line_breaks_to_keep
from execution.articles.text.as_written.scripts import CJK_LETTER, CJK_LETTERS
from execution.text.html_tokens import ELEMENTS

_GREATER_THAN: Final = re.compile(
    r"(?:[\s>]|[-+*] |\d{1,9}[.)] )*?(>(?:=|[_.]<|[$¥￥€£]\d|(?!\d++[.)、）](?!\d)|\d{4}[年/-])\d).*)"
)
_ELEMENT: Final = re.compile(r"<([a-z][a-z0-9]*+)[\s/>]")
_PROSE: Final = re.compile(rf"!\[[^\[\]]*+\]\(|```|(?:[-*] |\d\. )?[{CJK_LETTERS}][^=;{{}}]*[。！？]\Z")
_SENTENCE_END: Final = re.compile(r"[.。！？!?][\"'”’)）」*_]*\Z")
_LEADING_QUOTES: Final = re.compile(r"(?> {0,3}> ?)*+")


def block_doubts(tokens: Sequence[Token], lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    """Yield the code of a note and the place to quote."""
    for at, token in enumerate(tokens):
        if token.map is None:
            continue
        first_line = lines[token.map[0]]
        if token.type == "blockquote_open" and (sign := _GREATER_THAN.match(first_line)):
            yield "doubtful_quote", sign[1]
        elif token.type == "code_block" and _is_indented_content(token.content):
            yield "indented_as_code", token.content
        elif token.type == "fence" and CJK_LETTER.search(token.info) and not re.search("[:=]", token.info):
            yield "fence_text", token.markup + token.info
        elif token.type == "heading_open" and token.markup in ("-", "=") and _is_paragraph(tokens[at + 1].content):
            yield "doubtful_heading", tokens[at + 1].content
        elif token.type == "tr_open" and "|" not in first_line:
            yield "joined_line", first_line
    yield from (("joined_line", line) for line in _lines_after_lists(tokens, lines))


def _is_indented_content(code: str) -> bool:
    """Whether indented code starts with an HTML element, a picture, a fence or a CJK sentence."""
    first_line = code.partition("\n")[0].strip()
    element = _ELEMENT.match(first_line)
    return element[1] in ELEMENTS if element else _PROSE.match(first_line) is not None


def _is_paragraph(heading: str) -> bool:
    return "\n" in heading or heading.endswith((".", "。"))


def _lines_after_lists(tokens: Sequence[Token], lines: Sequence[str]) -> list[str]:
    """Return each unindented line that continues a list's last item, unless the author writes other items that way."""
    found = []
    depth = 0
    for at, token in enumerate(tokens):
        if token.type in ("list_item_open", "list_item_close"):
            depth += token.nesting
        if not depth or token.type != "paragraph_open" or not (line := _unindented_line(tokens[at + 1], lines)):
            continue
        after = at + 3
        while after < len(tokens) and tokens[after].nesting < 0:
            after += 1
        if after < len(tokens) and tokens[after].type == "list_item_open":
            return []
        found.append(line)
    return found


def _unindented_line(inline: Token, lines: Sequence[str]) -> str:
    """Return the paragraph's first such line that is not the rest of a wrapped sentence."""
    texts = inline.content.split("\n")
    if inline.map is None or len(texts) < 2:
        return ""
    sources = lines[inline.map[0] + 1 : inline.map[1]]
    for before, source, is_kept in zip(texts, sources, line_breaks_to_keep(texts), strict=False):
        line = _LEADING_QUOTES.sub("", source, count=1)
        starts_sentence = line[:1].isupper() and (_SENTENCE_END.search(before[-8:]) or len(before) < len(line))
        if line[:1].strip() and (is_kept or starts_sentence):
            return line
    return ""
