"""Find the places in a paragraph where the author probably did not mean what Markdown makes of them."""

# ruff: noqa: RUF001 - the patterns contain CJK punctuation

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from typing import Final

from markdown_it.token import Token

from execution.articles.text.as_written.scripts import CJK_LETTER, CJK_LETTERS

CONTEXT_CHARS: Final = 12
SPAN_CHARS_MAX: Final = 200
_OTHER: Final = "…"
"""Stands for code, a formula or a picture."""
_SEPARATORS: Final = "、，。；,;"
_STARTS_NO_PHRASE: Final = re.compile(rf"[{_SEPARATORS}：！？）】」』:!?)\]}}^=@%]|[./](?![a-zA-Z])|-[\W_]|/.*[/.]\Z")
_ENDS_NO_PHRASE: Final = re.compile(r"[（(\[{/^=]\Z")
_OPERAND_END: Final = re.compile(r"[0-9A-Za-z)\]]\Z")
_OPERAND_START: Final = re.compile(r"[0-9A-Za-z(]")
_TWO_PHRASES: Final = re.compile(rf".*[{_SEPARATORS}]")
_SECOND_NAME: Final = re.compile(r".?[和与及と].{1,2}")
"""What stands between the asterisks of two masked names."""
_ARITHMETIC: Final = re.compile(r"[=＝+＋÷]")
_IDENTIFIER: Final = re.compile(r"[a-z][a-z0-9_]*+|[A-Z][A-Z0-9_]*+")
_DRAWLED: Final = re.compile(r"[呀啊哦啦呢吧嘛哈哟喔噢嗯呐咯嘞喽耶哇呦唷ねよぁぇぉー]\Z")
"""Interjections and particles, which writers lengthen with tildes."""
_WORD_WITH_BACKSLASH: Final = re.compile(r"(?<!\S)[^\s\\]*+\\\S*+")
_DRIVE: Final = re.compile(r"(?<![A-Za-z])[A-Za-z]:\\(?!\\)")
_PATH: Final = re.compile(rf"{_DRIVE.pattern}|(?<!\\)\\(?>\\\\)*+\w(?<!_)")
"""Its author does not escape backslashes: one stands alone after a drive or before a letter."""
_ESCAPED: Final = re.compile(r"\\[!-/:-@\[-`{-~]")
_LEFTOVER: Final = re.compile(
    r"(?<![_0-9A-Za-z])__(?![_\s]|[0-9A-Za-z_]+__)[^_\n]{1,200}+__(?!_)"
    rf"|(?<!\w)_[{CJK_LETTERS}][^_\n]{{0,200}}+_(?!_)"
    r"|(?<!\S)\*[^\s*.][^*\n]{0,200}[.,:!?]\*(?=[A-Za-z])"
    rf"|(?<![^\s{_SEPARATORS}：])\*\*[{CJK_LETTERS}][^*\n]*+$|(?<=[。！？：])\*\*$"
    rf"|\A#[{CJK_LETTERS}][^#\n]{{0,40}}+$",
    re.MULTILINE,
)
_SWALLOWED: Final = re.compile(
    rf"[!-~]*[0-9A-Za-z,.;:!?()][{CJK_LETTERS}]|[a-z]++://[^/]++/[{CJK_LETTERS}]++\Z|.*[{CJK_LETTERS}][,;!]"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class _Span:
    """Emphasized or struck-out text as it was written, with a little of what surrounds it."""

    before: str
    markup: str
    text: str
    after: str

    @property
    def written(self) -> str:
        return f"{self.before}{self.markup}{self.text}{self.markup}{self.after}"


def inline_doubts(children: Sequence[Token]) -> Iterator[tuple[str, str]]:
    """Yield the code of a note and the place to quote."""
    parts = [_as_written(child) for child in children]
    written = "".join(parts)
    for span in _spans(children, parts):
        if span.markup == "~~" and _is_doubtful_strikethrough(span):
            yield "doubtful_strikethrough", span.written
        elif span.markup != "~~" and _is_doubtful_emphasis(span):
            yield "doubtful_emphasis", span.written
    if "\\" in written:
        words = _WORD_WITH_BACKSLASH.findall(written)
        for before, word in pairwise(["", *words]):
            is_path = _PATH.search(word) or (_DRIVE.search(before) and word[0].isalnum())  # a folder may have a space
            if is_path and _ESCAPED.search(word):
                yield "lost_backslash", word
    shown = "".join(
        part if child.type == "text" or part in "\n" else _OTHER for child, part in zip(children, parts, strict=True)
    )
    yield from (("leftover_markup", found) for found in _LEFTOVER.findall(shown))
    for at, child in enumerate(children):
        if child.type == "link_open" and child.markup == "linkify":
            url = children[at + 1].content
            is_inside_sentence = at > 0 and CJK_LETTER.match(parts[at - 1][-1:]) and CJK_LETTER.match(url[-1])
            if _SWALLOWED.match(url) or is_inside_sentence:
                yield "url_with_text", url


def _as_written(token: Token) -> str:
    if token.type == "text":
        return token.content
    if token.type in ("softbreak", "hardbreak"):
        return "\n"
    if token.type == "text_special" or token.tag in ("em", "strong", "s"):
        return token.markup
    return "" if token.tag == "a" else _OTHER


def _spans(children: Sequence[Token], parts: list[str]) -> Iterator[_Span]:
    written = "".join(parts)
    offsets = [0, *accumulate(map(len, parts))]
    opened: list[int] = []
    for at, child in enumerate(children):
        if child.tag not in ("em", "strong", "s"):
            continue
        if child.nesting > 0:
            opened.append(at)
        elif opened:
            first = opened.pop()
            start = offsets[first]
            end = offsets[at + 1]
            yield _Span(
                before=written[max(0, start - CONTEXT_CHARS) : start].rpartition("\n")[2],
                markup=child.markup,
                text=_excerpt(written, offsets[first + 1], offsets[at]),
                after=written[end : end + CONTEXT_CHARS].partition("\n")[0],
            )


def _excerpt(written: str, start: int, end: int) -> str:
    """Keep only both ends of a long span. Nested spans would otherwise take quadratic time and memory."""
    if end - start <= SPAN_CHARS_MAX:
        return written[start:end]
    half = SPAN_CHARS_MAX // 2
    return written[start : start + half] + _OTHER + written[end - half : end]


def _is_doubtful_emphasis(span: _Span) -> bool:
    if span.markup == "__":
        is_in_code = span.before.endswith((".", "/")) or re.match(r"\(|[./]\w", span.after) is not None
        return _IDENTIFIER.fullmatch(span.text) is not None or (is_in_code and " " not in span.text)
    if span.markup == "**":
        is_power = _OPERAND_END.search(span.before) and _OPERAND_START.match(span.after) and " " in span.text
        return bool(is_power) or span.text.startswith((*_SEPARATORS, "/*"))
    if _STARTS_NO_PHRASE.match(span.text) or _ENDS_NO_PHRASE.search(span.text[-1:]):
        return True
    if _OPERAND_END.search(span.before) and _OPERAND_START.match(span.text):
        return True
    if span.before[-1:].isalnum() and _SECOND_NAME.fullmatch(span.text):
        return True
    if not (span.before[-1:].isalnum() and span.text[-1:].isalnum() and span.after[:1].isalnum()):
        return False
    # Emphasis inside a CJK sentence has no spaces around it either, so that alone proves nothing.
    is_product = len(span.text) == 1 or span.text[0].isdecimal() or _ARITHMETIC.search(span.written) is not None
    return is_product or _TWO_PHRASES.match(span.text) is not None


def _is_doubtful_strikethrough(span: _Span) -> bool:
    if not span.before.rstrip("~")[-1:].isalnum():
        return False
    ends_line = not span.after.strip("~ !！")
    return ends_line or span.text.startswith(tuple(_SEPARATORS)) or _DRAWLED.search(span.before) is not None
