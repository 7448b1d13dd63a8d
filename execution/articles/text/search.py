"""Find what a person searches for in stored HTML, in any spelling, and quote the text around it."""

import re
from dataclasses import dataclass
from itertools import islice
from typing import Final, Self

from execution.articles.text.phone_numbers import digits_of, is_number, spellings_of
from execution.articles.text.visible_text import BREAK, fold, text_runs

EXCERPTS_MAX: Final = 3
CONTEXT_CHARS: Final = 50
WORDS_MAX: Final = 9
"""WordPress searches for a longer text as one phrase, in one spelling."""
_SPELLED_VARIOUSLY: Final = re.compile(r"""[-&<>"'×\u2032\u2033]|\.{3}""")
_TARGET: Final = re.compile(r"""(?:\s(?:href|src)=["']|"url":")([^"']++)""")


@dataclass(frozen=True, slots=True)
class TextSearch:
    """`terms` is what to ask WordPress for. If it `is_wider` than the search, each result must be checked."""

    phrase: re.Pattern[str]
    words: tuple[re.Pattern[str], ...]
    terms: str
    is_wider: bool

    @classmethod
    def of(cls, search: str) -> Self:
        """WordPress compares bytes, and takes a word that begins with a hyphen as one to exclude."""
        text = fold(search).text.strip() or search
        unquoted = text.strip("\"'") or text
        if is_number(unquoted):
            number = spellings_of(digits_of(unquoted).lstrip("0") or unquoted, with_prefix=True)
            return cls(number, (number,), re.findall(r"[0-9]+", unquoted)[-1][-4:], is_wider=True)
        terms = _SPELLED_VARIOUSLY.sub(" ", text).split()
        longest = sorted(terms, key=len, reverse=True)[:WORDS_MAX]
        words = [each for word in text.split() if (each := word.strip("\"'.,;:!?")) and each != "-"]
        return cls(
            phrase=_pattern(unquoted),
            words=tuple(map(_pattern, words)),
            terms=" ".join([each for each in terms if each in longest][:WORDS_MAX]) or search,
            is_wider=any("-" in word for word in words) or len(terms) > WORDS_MAX,
        )

    def has_words(self, text: str) -> bool:
        """Whether a result of `searchable_text` has every word."""
        return all(word.search(text) for word in self.words)

    def excerpts(self, text: str) -> list[str]:
        """Quote the phrase from a result of `searchable_text`, or else the first match of each word."""
        found = list(islice(self.phrase.finditer(text), 20)) or filter(None, (word.search(text) for word in self.words))
        quoted, covered = [], 0
        for match in sorted(found, key=re.Match.start):
            if match.start() >= covered:
                before = text[max(match.start() - CONTEXT_CHARS, 0) : match.start()].rpartition(BREAK)[2]
                after = text[match.end() : match.end() + CONTEXT_CHARS].partition(BREAK)[0]
                start, end = ("…" * (len(side) == CONTEXT_CHARS) for side in (before, after))
                quoted.append(f"{start}{before}{match[0]}{after}{end}".strip())
                covered = match.end() + len(after)
        return list(dict.fromkeys(quoted))[:EXCERPTS_MAX]


def searchable_text(*htmls: str) -> str:
    """Return the folded text of these documents, followed by the targets of their links."""
    texts = [run.text for html in htmls for run in text_runs(html)]
    targets = [fold(target.replace("\\/", "/")).text for html in htmls for target in _TARGET.findall(html)]
    return BREAK.join((*texts, *targets))


def _pattern(text: str) -> re.Pattern[str]:
    return re.compile(
        re.escape(text).replace("×", "[x×]").replace("\\-", "[- ]" if text[:1] != "-" else "-"), re.IGNORECASE
    )
