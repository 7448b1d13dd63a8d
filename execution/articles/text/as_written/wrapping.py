"""Decide whether a Markdown document is wrapped, and which line ends are meant in one that is not.

People often wrap their text, and models almost never do. One paragraph rarely shows which it is: a stanza looks like
wrapped prose. The whole document does, because a wrapped one has few paragraphs on a single long line.
"""

import re
from collections.abc import Iterable, Sequence
from itertools import pairwise
from statistics import median_low
from typing import Final

from execution.articles.text.as_written.cjk_lines import is_cjk_paragraph
from execution.articles.text.as_written.line_breaks import (
    ends_in_open_phrase,
    ends_sentence,
    first_character,
    is_one_wrapped_sentence,
    line_breaks_to_keep,
    starts_item,
)
from execution.articles.text.as_written.scripts import is_cjk

WRAPPED_CHARS_MIN: Final = 28
"""A line of a text that is wrapped at 40 columns can be this short."""
WRAPPED_SHARE_MIN: Final = 0.25
"""A document is wrapped if this share of its line ends interrupts a phrase of prose."""
VERSE_CHARS_MAX: Final = 60
STANZA_LINES_MIN: Final = 4
LONG_SENTENCE_CHARS_MIN: Final = 60
SLACK_CHARS: Final = 12
"""Someone who wraps by hand ends some lines early."""

_FORCED_BREAK: Final = ("  ", "\\")
_WORD_END: Final = re.compile(r"[\w`][*_]*\Z|\]\([^()]*+\)\Z|\]\Z")
_INNER_SENTENCE_END: Final = re.compile(r"[^\W\d_]{2}[.!?][\"'\u2019\u201d)*_]* +[^\W\d_]")
_FOOTNOTE_MARK: Final = re.compile(r"\[\^[\w-]{1,40}+\]")
_OWN_LINE: Final = re.compile(r"(?:[a-zA-Z]|[ivx]{2,4})\. |<?https?://\S++\Z")
_MARKUP_ONLY: Final = re.compile(r"(?><(?!https?:)[^<>]*+>\s*+|\[?!\[[^\[\]]*+\]\([^()]*+\)(?:\]\([^()]*+\))?\s*+)++")


def is_wrapped(paragraphs: Iterable[Sequence[str]]) -> bool:
    """Whether the document with these paragraphs, each a list of lines, was wrapped by its author."""
    ends = 0
    interruptions = 0
    for source_lines in paragraphs:
        lines = [line.strip() for line in source_lines]
        is_prose = _is_prose(lines)
        for source, (line, following) in zip(source_lines, pairwise(lines), strict=False):
            if source.endswith(_FORCED_BREAK):
                continue
            ends += 1
            if is_prose and _interrupts_phrase(line, following):
                interruptions += 1
    return interruptions > 0 and interruptions >= WRAPPED_SHARE_MIN * ends


def unwrapped_breaks_to_keep(source_lines: Sequence[str]) -> list[bool]:
    """Like `line_breaks_to_keep`, for a document that is not wrapped. A line end is kept unless there is a reason."""
    lines = [line.strip() for line in source_lines]
    kept_anyway = line_breaks_to_keep(source_lines)
    if is_cjk_paragraph(lines) or _is_wrapped_paragraph(lines) or _has_one_sentence_on_each_line(lines):
        return kept_anyway
    is_prose = _is_prose(lines)
    has_forced_breaks = any(line.endswith(_FORCED_BREAK) for line in source_lines[:-1])
    kept = []
    for (line, following), is_kept in zip(pairwise(lines), kept_anyway, strict=True):
        goes_on = is_prose and _sentence_goes_on(line, following)
        if has_forced_breaks and following[:1].islower() and not _starts_own_line(following):
            goes_on = True  # its author marks the breaks that are meant
        kept.append(is_kept or not (goes_on or _is_cjk_or_markup(line, following)))
    return kept


def _starts_own_line(line: str) -> bool:
    return starts_item(line) or _OWN_LINE.match(line) is not None


def _is_finished(line: str) -> bool:
    return ends_sentence(line) or line.rstrip("*_").endswith((":", ";"))


def _is_filled(lines: list[str], slack_chars: int) -> bool:
    """Whether each line ends only because the next word would not have fitted."""
    width = max(map(len, lines)) - slack_chars
    return all(len(line) + 1 + len(following.partition(" ")[0]) > width for line, following in pairwise(lines))


def _is_prose(lines: list[str]) -> bool:
    """Verse has short lines of uneven length, or longer ones without a full stop."""
    has_end = _is_finished(lines[-1]) or ends_in_open_phrase(lines[-1])  # as in "; and" before the next item
    if max(map(len, lines)) <= VERSE_CHARS_MAX:
        return has_end and _is_filled(lines, 2)
    return len(lines) < STANZA_LINES_MIN or has_end or any(map(_INNER_SENTENCE_END.search, lines))


def _interrupts_phrase(line: str, following: str) -> bool:
    if len(line) < WRAPPED_CHARS_MIN or _starts_own_line(following):
        return False
    if line[-12:].isupper() and following[:12].isupper():  # as in a disclaimer
        return not _is_finished(line)
    if not _WORD_END.search(line[-200:]):
        return False
    return first_character(following).islower() or ends_in_open_phrase(line)


def _is_wrapped_paragraph(lines: list[str]) -> bool:
    """A quotation or a licence may be pasted with its line ends."""
    if is_one_wrapped_sentence(lines) and not starts_item(lines[0]):
        return ends_sentence(lines[1]) or len(lines[1]) < WRAPPED_CHARS_MIN
    if len(lines) == 2 and _is_one_short_sentence(*lines):
        return True
    if len(lines) < STANZA_LINES_MIN and ends_in_open_phrase(lines[0]) and ends_sentence(lines[-1]):
        return not any(line[:1].isupper() or _starts_own_line(line) for line in lines[1:])
    return _is_filled(lines, SLACK_CHARS) and is_wrapped([lines])


def _is_one_short_sentence(line: str, following: str) -> bool:
    """Whether a sentence stops after an ordinary word, and ends on the next line."""
    last_word = line.rpartition(" ")[2]
    if not (line[:1].isupper() and last_word.isalpha() and last_word.islower()) or _starts_own_line(following):
        return False
    rest = _FOOTNOTE_MARK.sub("", following)
    return ends_sentence(rest) and (rest[:1].islower() or " " not in rest)


def _has_one_sentence_on_each_line(lines: list[str]) -> bool:
    """Some authors start a line for each sentence, to get smaller diffs. Speech, items and questions do not count."""
    if lines[0].endswith("?") or not _is_finished(lines[-1]) or median_low(map(len, lines)) < LONG_SENTENCE_CHARS_MIN:
        return False
    if any(_starts_own_line(line) or line.startswith(('"', "\u201c", "*", "(")) for line in lines):
        return False
    return all(ends_sentence(line) and not _INNER_SENTENCE_END.search(line) for line in lines[:-1])


def _sentence_goes_on(line: str, following: str) -> bool:
    if len(line) <= VERSE_CHARS_MAX or _is_finished(line) or _starts_own_line(following):
        return False
    return following[:1].islower() or ends_in_open_phrase(line)


def _is_cjk_or_markup(line: str, following: str) -> bool:
    """CJK text has its own rule, and rows of badges or tags are no lines of text."""
    return is_cjk(line[-1:]) or is_cjk(following[:1]) or any(map(_MARKUP_ONLY.fullmatch, (line, following)))
