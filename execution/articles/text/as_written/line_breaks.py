"""Decide which line ends in a paragraph of a wrapped Markdown document are meant as line breaks.

CommonMark joins all lines, which suits wrapped prose and ruins addresses, sign-offs, verse and lists of facts. A line
end is kept only if wrapping, at a column or after each sentence, does not explain it.

Do not change the results: plans of 0.11.0 and earlier are rendered again with this rule, and must get the same text.
"""

import re
import unicodedata
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from execution.articles.text.as_written.cjk_lines import cjk_breaks_to_keep
from execution.articles.text.as_written.scripts import display_width

SHORT_COLUMNS_MAX: Final = 60
"""Prose is rarely wrapped narrower than this."""
PHRASE_COLUMNS_MAX: Final = 32

_BOLD_LABEL: Final = re.compile(r"(\*\*?|__)[^*_]{1,60}(?:[:\uff1a]\1|\1 ?[:\uff1a]|\1 [-\u2013\u2014] )")
_LABEL: Final = re.compile(r"[\w.&/'()-]{1,24}(?: [\w.&/'()\u2013-]{1,24}){0,3} ?(?::\s|\uff1a)")
_MARKER: Final = re.compile(r"[\u2022\u2023\u2013\u2014\u2192\xb7]|\(?\w\) |\d\d?\. |\[\d+\] |\d\ufe0f|\d\d?:\d\d\b")
_BOLD_LINE: Final = re.compile(r"\*\*[^*]+\*\*:?")
_IMAGE_LINE: Final = re.compile(r"!\[[^\[\]]*+\]\([^()]++\)")
_LINK_LINE: Final = re.compile(r"\[[^\[\]]++\]\([^()]++\)|<?(?:https?://|www\.|[\w.+-]*+@)\S++(?<![.,])")
_OPEN_PHRASE: Final = re.compile(
    r" (?:a|an|and|are|as|at|by|for|from|in|is|of|on|or|than|the|to|was|with"
    r"|auf|das|dem|den|der|die|für|mit|und|von|zu|à|de|des|du|el|en|et|la|le|les|y)\Z"
)
"""Words that cannot end a phrase."""
_QUANTITY: Final = re.compile(r"\d[\d.,]{0,5}(?: ?[a-zA-Z%]{1,8})?")
_SENTENCE_END: Final = re.compile(r"(?<!Inc|Ltd|[ap]\.m| St| Jr| Co)[.!?\u3002\uff01\uff1f][\"'\u2019\u201d)*_]*\Z")


def line_breaks_to_keep(source_lines: Sequence[str]) -> list[bool]:
    """Return, for each line of a paragraph except the last, whether a line break follows it."""
    reasons = zip(_breaks_in_any_language(source_lines), cjk_breaks_to_keep(source_lines), strict=True)
    return list(map(any, reasons))


def _breaks_in_any_language(source_lines: Sequence[str]) -> list[bool]:
    lines = [line.strip() for line in source_lines]
    explicit = any(line.endswith(("  ", "\\")) for line in source_lines[:-1])
    if not explicit and _are_short_lines(lines):
        return [True] * (len(lines) - 1)
    items = [starts_item(line) for line in lines]
    listed = sum(items) > 1 and (items[0] or any(map(all, pairwise(items))))
    return [(listed and items[at]) or _is_standalone_line(lines, at) for at in range(1, len(lines))]


def _display_width(line: str) -> int:
    """The display width, exact only for short lines."""
    return display_width(line[: SHORT_COLUMNS_MAX + 1])


def first_character(line: str) -> str:
    """Return the first character after any opening marks."""
    return line.lstrip("*_[(\"'\u201c")[:1]


def ends_in_open_phrase(line: str) -> bool:
    """Whether the last word is one that cannot end a phrase."""
    return _OPEN_PHRASE.search(line[-8:]) is not None


def ends_sentence(line: str) -> bool:
    """Whether the line ends with a full stop, a question mark or an exclamation mark."""
    return _SENTENCE_END.search(line[-12:]) is not None


def starts_item(line: str) -> bool:
    """Whether the line starts with a label, a time, a bullet character or an emoji."""
    labelled = _BOLD_LABEL.match(line) or (_LABEL.match(line) and not line[0].islower())
    return bool(labelled or _MARKER.match(line) or (line and unicodedata.category(line[0]) == "So"))


def _are_short_lines(lines: list[str]) -> bool:
    """Whether the whole paragraph is an address, a signature, a stanza or a list without markers."""
    texts = [line for line in lines if not _LINK_LINE.fullmatch(line)]
    widest = max(map(_display_width, texts), default=0)
    if widest > SHORT_COLUMNS_MAX or any(line.startswith(("<", "![", "[![")) for line in texts):
        return False
    if len(lines) > 2 and widest <= PHRASE_COLUMNS_MAX and not any(map(ends_sentence, lines)):
        return not lines[-1].endswith(":")
    if not all(_starts_new_sentence(line) for line in lines[1:]) or is_one_wrapped_sentence(lines):
        return False
    if not ends_sentence(lines[-1]):
        return not lines[-1].endswith(":")
    unfinished = [line for line in texts if not ends_sentence(line)]
    return len(texts) == len(lines) and (len(unfinished) > 1 or any(line.endswith(",") for line in unfinished))


def is_one_wrapped_sentence(lines: list[str]) -> bool:
    """Whether the second of two lines starts with a number or a name only because the sentence goes on with one."""
    if len(lines) != 2 or starts_item(lines[1]):
        return False
    *words, last_word = lines[0].split() or [""]
    is_unfinished = len(words) > 2 and last_word.isalpha() and last_word.islower() and not words[0][0].isdigit()
    return bool(_OPEN_PHRASE.search(lines[0]) or (is_unfinished and _QUANTITY.fullmatch(lines[1])))


def _starts_new_sentence(line: str) -> bool:
    first = first_character(line)
    return first.isupper() or first.isnumeric() or first == "+" or starts_item(line) or bool(_LINK_LINE.fullmatch(line))


def _is_standalone_line(lines: list[str], at: int) -> bool:
    """Whether line `at` follows a bold title, a greeting or an image, or is a note, a sign-off or an attribution."""
    before, line = lines[at - 1], lines[at]
    if _BOLD_LINE.fullmatch(before) and _BOLD_LINE.fullmatch(line):
        return True
    if first_character(line).islower():
        return False
    if ends_sentence(before) and (
        _BOLD_LABEL.match(line) or _BOLD_LINE.fullmatch(line) or _is_sign_off_or_attribution(lines, at)
    ):
        return True
    if at > 1 and not ends_sentence(lines[at - 2]):
        return False
    if _IMAGE_LINE.fullmatch(before):
        return line.startswith(("*", "_"))
    greeting = at == 1 and _is_salutation(before) and first_character(line).isupper()
    return greeting or _is_sign_off_or_attribution(lines, at - 1) or _BOLD_LINE.fullmatch(before) is not None


def _is_salutation(line: str) -> bool:
    return line.endswith(",") and 0 < line.count(" ") < 4 and _display_width(line) <= PHRASE_COLUMNS_MAX


def _is_sign_off_or_attribution(lines: list[str], at: int) -> bool:
    """Whether the paragraph ends, from this line on, with an attribution or with a sign-off and a name."""
    if at == len(lines) - 1:
        return lines[at].startswith(("\u2014", "\u2013", "-- "))
    if at != len(lines) - 2 or ends_sentence(lines[-1]) or not _starts_new_sentence(lines[-1]):
        return False
    return lines[at].endswith(",") and max(map(_display_width, lines[at:])) <= PHRASE_COLUMNS_MAX
