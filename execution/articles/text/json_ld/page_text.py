"""Decide whether the text that readers get has a number or a statement, however it is spelled.

This compares words and numbers. It does not understand them.
"""

import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Iterator
from decimal import Decimal
from typing import Final

from execution.articles.text.outline import parse_outline

SHARED_WORDS_MIN: Final = 0.6
"""The share of a statement's words that one passage must have."""
PASSAGE_TERMS_MIN: Final = 30
STEM_CHARS: Final = 5
CONTEXT_CHARS: Final = 60
COMMON_NUMBER_MAX: Final = 100
"""A whole number up to this is in many texts by chance, so it counts only beside a fitting word."""
UNIT_TERMS_MAX: Final = 3
"""How far a number can be ahead of what it counts, as in "2 large fresh eggs"."""
COMPARISONS_MAX: Final = 300_000
"""After this many, nothing more is found, so that repetitive text cannot hold up a page."""

_UNSPACED: Final = r"\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3040-\u9fff\uac00-\ud7af"
_TERM: Final = re.compile(
    r"(?P<number>\d{1,3}(?:[.,'\u2019]\d{3}){1,5}(?!\d)(?:[.,]\d{1,2})?|\d{1,18}(?:[.,]\d{1,6})?)"
    rf"|(?P<stars>[★⭐]++)|(?P<unspaced>[{_UNSPACED}]++)|[^\W\d_{_UNSPACED}]++"
)
_SPACED_NUMBER: Final = re.compile(r"(?<!\d)\d{1,3}(?: \d{3}){1,5}(?!\d)(?:[.,]\d{1,2})?")
_NUMBERS_LISTED: Final = "zero one two three four five six seven eight nine ten eleven twelve"
_NUMBER_WORDS: Final = {word: Decimal(value) for value, word in enumerate(_NUMBERS_LISTED.split())}
_FILLERS_LISTED: Final = (
    "a about an and are as at be but by can do does for from has have how i if in is it its my of on or s should so "
    "that the their them then they this to up was we what when which will with yes you your"
)
_FILLERS: Final = frozenset(_FILLERS_LISTED.split())
_ENDING: Final = re.compile(r"(?<=\w{3})(?:ing|e[ds]?|s)$")
_NO_QUANTITY: Final = re.compile(r"^(?:step \d+\b|\d+[.)] )|\b(?:which|this|that|the|each|no) one\b|\bone of\b")
"""Numbers of a statement that the text need not repeat."""
_CLAUSE_END: Final = re.compile(r"[.,;:!?](?!\d)|[。\n]")
_Term = str | Decimal


class PageText:
    """The words and numbers of a post, with their positions."""

    def __init__(self, html: str, title: str) -> None:
        self._text = _fold(f"{title}\n{readable(html)}")
        self._comparisons = 0
        self._words: dict[int, str] = {}
        self._positions = defaultdict[_Term, list[int]](list)
        self._offsets = defaultdict[_Term, list[int]](list)
        for position, (term, offset) in enumerate(_terms(self._text)):
            self._positions[term].append(position)
            self._offsets[term].append(offset)
            if isinstance(term, str):
                self._words[position] = term
        for found in _SPACED_NUMBER.finditer(self._text):
            self._offsets[_number(found[0])].append(found.start())

    def has_number(self, value: str, beside: re.Pattern[str]) -> bool:
        """Whether the text has the first number of the value."""
        number = first_number(value)
        if number is None:
            return self.has_statement(value)
        offsets = self._offsets[number]
        if not _is_common(number):
            return bool(offsets)
        places = (at for at in offsets if self._may_compare(CONTEXT_CHARS))
        return self._may_compare(len(offsets)) and any(
            beside.search(self._text, max(at - CONTEXT_CHARS, 0), at + CONTEXT_CHARS) for at in places
        )

    def has_statement(self, statement: str) -> bool:
        """Whether one passage has all numbers and most words of the statement."""
        stated = _NO_QUANTITY.sub(" ", _fold(statement))
        terms = [term for term, _ in _terms(stated)]
        wanted = set(terms)
        if not self._may_compare(sum(len(self._positions[term]) for term in wanted)):
            return False
        units = _units(stated)
        hits = sorted(
            (position, term)
            for term in wanted
            for position in self._positions[term]
            if term not in units or self._is_beside(position, units[term])
        )
        numbers = {term for term in wanted if isinstance(term, Decimal)}
        width = max(PASSAGE_TERMS_MIN, 3 * len(terms))
        passage = Counter[_Term]()
        lacking = set(numbers)
        first = 0
        for position, term in hits:
            passage[term] += 1
            lacking.discard(term)
            while hits[first][0] < position - width:
                left = hits[first][1]
                first += 1
                passage[left] -= 1
                if not passage[left]:
                    del passage[left]
                    lacking |= numbers & {left}
            if not lacking and len(passage) >= SHARED_WORDS_MIN * len(wanted):
                return True
        return not wanted

    def _is_beside(self, position: int, units: list[str]) -> bool:
        """Whether one of the units, or its abbreviation, follows the position or comes just before it."""
        places = range(position - 1, position + UNIT_TERMS_MAX + 1)
        words = [self._words[at] for at in places if at in self._words]
        return any(word.startswith(unit) or unit.startswith(word) for word in words for unit in units)

    def _may_compare(self, count: int) -> bool:
        self._comparisons += count
        return self._comparisons <= COMPARISONS_MAX


def readable(html: str) -> str:
    """Return the text without markup, scripts and comments."""
    return "\n".join(passage.text for passage in parse_outline(html).passages)


def first_number(text: str) -> Decimal | None:
    """Return the first number of a value such as `4,5 / 5`."""
    return next((term for term, _ in _terms(_fold(text)) if isinstance(term, Decimal)), None)


def _is_common(number: Decimal) -> bool:
    return number <= COMMON_NUMBER_MAX and not number % 1


def _units(statement: str) -> dict[_Term, list[str]]:
    """Map each common number to the words that say what it counts: those among the next two terms of its clause."""
    units: dict[_Term, list[str]] = {}
    for clause in _CLAUSE_END.split(statement):
        terms = [term for term, _ in _terms(clause)]
        for at, term in enumerate(terms):
            words = [each for each in terms[at + 1 : at + 3] if isinstance(each, str)]
            if words and isinstance(term, Decimal) and _is_common(term):
                units.setdefault(term, words)
    return units


def _fold(text: str) -> str:
    spaced = re.sub("(?=[¼-¾⅐-⅞])", " ", text)  # or 1½ would become 11/2
    return unicodedata.normalize("NFKC", spaced).casefold().replace("\ufe0f", "")


def _terms(text: str) -> Iterator[tuple[_Term, int]]:
    """Yield numbers and the stems of words. Scripts without spaces are taken two characters at a time."""
    for found in _TERM.finditer(text):
        word = found[0]
        if found["number"]:
            yield _number(word), found.start()
        elif found["stars"]:
            yield Decimal(len(word)), found.start()
        elif found["unspaced"]:
            yield from ((word[at : at + 2], found.start()) for at in range(max(len(word) - 1, 1)))
        elif word in _NUMBER_WORDS:
            yield _NUMBER_WORDS[word], found.start()
        elif word not in _FILLERS:
            yield _ENDING.sub("", word)[:STEM_CHARS], found.start()


def _number(written: str) -> Decimal:
    """Three digits after the last separator are thousands. Any other count is a fraction."""
    *groups, last = re.split(r"\D", written)
    if not groups or (len(last) == 3 and groups != ["0"]):
        return Decimal("".join(groups) + last)
    return Decimal(f"{''.join(groups)}.{last}")
