"""Decide which line ends in Chinese, Japanese or Korean text are meant as line breaks.

Few authors wrap these languages, and joined lines have no space between them. So the default is the opposite of that
for English: a line end is kept unless the line looks wrapped.
"""

# ruff: noqa: RUF001 - the patterns contain CJK punctuation

import re
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from execution.articles.text.as_written.scripts import CJK_LETTER, CJK_LETTERS, display_width, is_cjk

WRAPPED_COLUMNS_MIN: Final = 56
WRAPPED_COLUMNS_MAX: Final = 170
"""A line of 80 characters has up to 160 columns. A longer one is a paragraph without its full stop."""
EVEN_COLUMNS_MIN: Final = 30
"""Narrower lines of equal length are verse."""
SLACK_COLUMNS: Final = 6
"""Wrapped lines differ a little, because a Latin word or a punctuation mark is not split from its neighbour."""
UNEVEN_FACTOR_MAX: Final = 1.4
CJK_SHARE_MIN: Final = 0.15

_NOT_PROSE: Final = re.compile(r"`[^`]*+`|\]\([^()]*+\)|<[^<>]*+>|https?://[!-~]++")
_MARKUP_ONLY: Final = re.compile(r"(?><(?!img|https?:)[^<>]*+>\s*+)*+")
_FINISHED: Final = re.compile(r"[。．！？!?…：:；;～~♪.][」』）)】”’\"'*_]*\Z")
_COMMAS: Final = ("，", "、", ",")
_PHRASE_END: Final = re.compile(r"[^\w*`]\**\Z")
_PUNCTUATION: Final = re.compile(r"[，、。．！？；]|[,.!?;] ")
_ITEM: Final = re.compile(
    r"[-+#・･※●○◎■□◆◇▲△▼▽▶★☆→⇒•·①-⓿❶-➓㈠-㈩\u3000]|——|[(（【][\d一二三四五六七八九十a-zA-Z注]{1,3}[)）】]"
    r"|[\d一二三四五六七八九十]{1,3}(?:[、)）]|[.．](?!\d))|第[\d一二三四五六七八九十]{1,3}[，、：:步条章]"
    rf"|\**[{CJK_LETTERS}A-Za-z\d]{{1,8}}\**(?:：|:(?!//))"
)
_OWN_LINE: Final = re.compile(r"\[?!\[[^\[\]]*+\]\(.*\)|<img\b.*>|<?https?://[!-~]++|\*\*[^*]++\*\*|【[^【】]++】")
_LINK_END: Final = re.compile(r"(?:\]\([^()]++\)|https?://[!-~]++)\Z")


def cjk_breaks_to_keep(source_lines: Sequence[str]) -> list[bool]:
    """Return, for each line of a paragraph except the last, whether CJK text gives a reason to keep its end."""
    lines = [line.strip(" \t") for line in source_lines]
    is_mostly_cjk = is_cjk_paragraph(lines)
    if not is_mostly_cjk and _NOT_PROSE.sub("", "".join(lines)).isascii():
        return [False] * (len(lines) - 1)
    wrapped = _wrapped_ends(lines)
    return [
        (is_mostly_cjk or is_cjk(line[-1:]) or is_cjk(following[:1]))
        and not is_wrapped
        and not any(map(_MARKUP_ONLY.fullmatch, (line, following)))
        for (line, following), is_wrapped in zip(pairwise(lines), wrapped, strict=True)
    ]


def is_cjk_paragraph(lines: Sequence[str]) -> bool:
    """Whether enough of the paragraph's prose is in Chinese, Japanese or Korean."""
    prose = _NOT_PROSE.sub("", "".join(lines))
    return len(CJK_LETTER.findall(prose)) > CJK_SHARE_MIN * len(prose)


def _wrapped_ends(lines: list[str]) -> list[bool]:
    widths = list(map(display_width, lines))
    widest = max(widths)
    continues = [not _separates(line, following) for line, following in pairwise(lines)]
    if all(continues) and _is_evenly_wrapped(lines, widths):
        return continues
    # A wrapped line is full, so one that is far shorter than another was ended by its author.
    columns_min = max(WRAPPED_COLUMNS_MIN, min(widest, WRAPPED_COLUMNS_MAX) // 2)
    unpunctuated = sum(widths[at] < columns_min and lines[at][-1:].isalnum() for at in range(len(continues)))
    is_prose = unpunctuated < 2 and _FINISHED.search(lines[-1][-8:]) is not None
    return [
        continues[at]
        and columns_min <= widths[at] <= WRAPPED_COLUMNS_MAX
        and _ends_in_mid_sentence(lines[at])
        and (lines[at].endswith(_COMMAS) or _fills_line(lines, widths, at, is_prose=is_prose))
        for at in range(len(continues))
    ]


def _fills_line(lines: list[str], widths: list[int], at: int, *, is_prose: bool) -> bool:
    """Many authors leave out the full stop, so a paragraph with such lines needs more signs of wrapping."""
    if widths[at + 1] > widths[at] * UNEVEN_FACTOR_MAX:
        return False
    splits_text = CJK_LETTER.match(lines[at][-1]) and CJK_LETTER.match(lines[at + 1])
    return is_prose or bool(splits_text and _PUNCTUATION.search(lines[at]) and len(lines) == 2)


def _separates(line: str, following: str) -> bool:
    """Whether the next line starts an item, or one of the two is a picture, an address or a title."""
    return bool(_ITEM.match(following) or _OWN_LINE.fullmatch(line) or _OWN_LINE.fullmatch(following))


def _ends_in_mid_sentence(line: str) -> bool:
    return not _FINISHED.search(line[-8:]) and not _LINK_END.search(line[-WRAPPED_COLUMNS_MAX:])


def _is_evenly_wrapped(lines: list[str], widths: list[int]) -> bool:
    """Whether sentences fill lines of one length. The lines of verse are even too, but they end with a phrase."""
    full = widths[:-1]
    is_even = max(widths) - min(full) <= SLACK_COLUMNS
    if not is_even or not EVEN_COLUMNS_MIN <= min(full) <= WRAPPED_COLUMNS_MAX:
        return False
    breaks_phrase = any(not _PHRASE_END.search(line[-4:]) for line in lines[:-1])
    has_sentences = any(_PUNCTUATION.search(line[:-1]) for line in lines) or len(lines) > 2
    return breaks_phrase and has_sentences and _FINISHED.search(lines[-1][-8:]) is not None
