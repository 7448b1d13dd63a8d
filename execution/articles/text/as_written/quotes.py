"""Curl the quotation marks that WordPress would curl the wrong way.

WordPress opens a quotation only after a space or at the start of the text between two tags. So every mark in CJK text
closes, and a mark directly after an end tag opens. It leaves curled marks alone. Other marks stay straight here,
because the site curls them as its language requires.
"""

# ruff: noqa: RUF001 - the patterns contain quotation marks and CJK punctuation

import re
from collections.abc import Iterator
from typing import Final

from execution.articles.text.as_written.scripts import CJK_LETTER
from execution.articles.text.blocks import MATH
from execution.text.html_tokens import BLOCK_LEVEL, HtmlTag, tokenize_with_source

_TAG: Final = "\0"
"""Stands for an inline tag in the text of a passage."""
_CODE: Final = "x"
"""Stands for code or a formula, which takes the place of a word."""
_VERBATIM: Final = frozenset({"code", "kbd", "pre", "samp", "tt"})
_STRAIGHT: Final = {'"': "&#034;", "'": "&#039;"}
_CURLED: Final = {'"': ("“", "”"), "'": ("‘", "’")}
_OPENS_ON_SITE: Final = re.compile(r"(?:\A|[\s(\[{\-\0]|&lt;|&#091;)\Z")
_ENDS_PHRASE: Final = re.compile(r"\Z|[\s，。、；：！？）,;:!?)]")
_MEASURE: Final = re.compile(r"(?<![\dA-Za-z])\d{1,2}(?:\.\d+)?\Z")
_LATIN: Final = re.compile(r"[0-9A-Za-z\xc0-\u052f]")
_CONTEXT_CHARS: Final = 12


def curl_plain_text(text: str) -> str:
    """Curl the marks of a title or an excerpt."""
    chars = list(text)
    for at, mark in _replacements(text):
        if len(mark) == 1:
            chars[at] = mark
    return "".join(chars)


def curl_blocks(html: str) -> str:
    """Curl the marks in the prose of block markup that Remit has written."""
    if "'" not in html and '"' not in html:
        return html
    done: list[str] = []
    passage: list[tuple[str, str]] = []
    verbatim: list[str] = []
    is_shortcode = False
    for piece, source in tokenize_with_source(html):
        if isinstance(piece, str):
            passage.append((source, _CODE if verbatim or is_shortcode else source))
            continue
        passage.append((source, _TAG))
        if not isinstance(piece, HtmlTag):
            is_shortcode = source == "<!-- wp:shortcode -->"
        elif piece.ends and verbatim[-1:] == [piece.name]:
            verbatim.pop()
        elif not piece.ends and (piece.name in _VERBATIM or ("class", MATH) in piece.attributes):
            verbatim.append(piece.name)
        if not isinstance(piece, HtmlTag) or piece.name in BLOCK_LEVEL:
            done += _curl_passage(passage)
            passage = []
        elif piece.name == "br":
            passage[-1] = (source, "\n")
    return "".join((*done, *_curl_passage(passage)))


def _curl_passage(pieces: list[tuple[str, str]]) -> Iterator[str]:
    """Each piece is its source and the text that stands for it."""
    replacements = dict(_replacements("".join(text for _, text in pieces)))
    offset = 0
    for source, text in pieces:
        if replacements and source == text:
            yield "".join(replacements.get(at, char) for at, char in enumerate(text, offset))
        else:
            yield source
        offset += len(text)


def _replacements(text: str) -> Iterator[tuple[int, str]]:
    for mark, (opening, closing) in _CURLED.items():
        if mark not in text:
            continue
        has_cjk = CJK_LETTER.search(text) is not None
        paired = set()
        for start, end in _pairs(text, mark):
            paired |= {start, end}
            if _before(text, start).endswith("=") and text[start] == text[end]:  # an attribute or an assignment
                yield from ((start, _STRAIGHT[mark]), (end, _STRAIGHT[mark]))
            elif has_cjk or _site_misjudges(text, start, end):
                yield from ((start, opening), (end, closing))
        if mark == "'":
            after_tag = (found.start() for found in re.finditer("(?<=\0)'", text))
            yield from ((at, closing) for at in after_tag if at not in paired and _before(text, at)[-1:].isalnum())


def _pairs(text: str, mark: str) -> Iterator[tuple[int, int]]:
    """Yield the positions of each quotation's marks. Its author may have curled one of them."""
    opening, closing = _CURLED[mark]
    marks = [found.start() for found in re.finditer(f"[{mark}{opening}{closing}]", text)]
    marks = [at for at in marks if mark == '"' or not _is_inside_word(text, at)]
    start = None
    for number, at in enumerate(marks):
        if text[at] == opening:
            start = at
        elif start is not None and not _starts_inner_quotation(text, start, at):
            if mark in (text[start], text[at]):
                yield start, at
            start = None
        elif text[at] == mark and _can_open(text, at, _partner(marks, number)):
            start = at


def _partner(marks: list[int], number: int) -> int | None:
    """Return the position of the next mark, if the marks from this one on pair up."""
    return None if (len(marks) - number) % 2 else marks[number + 1]


def _can_open(text: str, at: int, partner: int | None) -> bool:
    """A mark after a small number may mean inches. That, or one before a space or a comma, needs a partner."""
    if text[at] == "'" and _follows_word(text, at):
        return False
    if _MEASURE.search(_before(text, at)) and (partner is None or _MEASURE.search(_before(text, partner))):
        return False
    if text[at] == "'" and re.match(r"\d\ds\b", _after(text, at)):  # the '90s
        return False
    return not _ENDS_PHRASE.match(_after(text, at)) or (partner is not None and not _follows_word(text, at))


def _starts_inner_quotation(text: str, start: int, at: int) -> bool:
    """Whether a straight mark opens, as in English, although an earlier one has not been closed."""
    is_spaced = _before(text, at).endswith((" ", "\n")) and _LATIN.match(_after(text, at)) is not None
    return is_spaced and at - start > 2


def _site_misjudges(text: str, start: int, end: int) -> bool:
    def opens(at: int) -> bool:
        follows_space = _OPENS_ON_SITE.search(text[max(0, at - _CONTEXT_CHARS) : at]) is not None
        is_inner = text[at] == "'" and text[at - 1 : at] == '"'
        return is_inner or (follows_space and not (text[at] == '"' and text[at + 1 : at + 2].isspace()))

    return (text[start] in _CURLED and not opens(start)) or (text[end] in _CURLED and opens(end))


def _is_inside_word(text: str, at: int) -> bool:
    return _follows_word(text, at) and _LATIN.match(_after(text, at)) is not None


def _follows_word(text: str, at: int) -> bool:
    return _LATIN.match(_before(text, at)[-1:]) is not None


def _before(text: str, at: int) -> str:
    return text[max(0, at - _CONTEXT_CHARS) : at].replace(_TAG, "")


def _after(text: str, at: int) -> str:
    return text[at + 1 : at + _CONTEXT_CHARS].replace(_TAG, "")
