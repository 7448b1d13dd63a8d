"""Recognizes the secrets that Remit has read wherever they appear again. They are kept only in memory."""

import json
import re
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import compress, count
from typing import Final

from adapters.database.privacy.origins import Origins

_SECRETS_MAX: Final = 50_000
_SEARCHED_MAX: Final = 50
"""With more secrets than this, the parts of a text are looked up among them, instead of each secret in the text."""
_PIECE_CHARS: Final = 4
_PIECE: Final = re.compile(f".{{{_PIECE_CHARS}}}", re.S)
_DISTINCTIVE_CHARS_MIN: Final = 8
_LONG_CHARS_MIN: Final = 20
_SECRET_CHARS_MAX: Final = 10_000
_QUOTING: Final = re.compile(r"[\\\"']")
_VALUE_START: Final = re.compile(r"(?<!\w)(?<!\w[ .@-])")
_VALUE_END: Final = re.compile(r'(?![ .@-]?\w|\\*+"++ ?:)')


class KnownSecrets:
    """A set of secrets, found in any case and under any layers of quoting, as in a row value or an array.

    A set for one statement has the database's set as `shared`. It passes on only distinctive secrets, because masking
    a word such as `admin` in unrelated tables would hide ordinary data and tell what the password is.
    """

    def __init__(self, shared: KnownSecrets | None = None) -> None:
        self.origins = Origins()
        self._shared = shared
        self._secrets: dict[str, bool] = {}
        self._short_by_length: defaultdict[int, list[str]] = defaultdict(list)
        self._places_by_piece: defaultdict[str, list[tuple[int, int]]] = defaultdict(list)

    def add(self, secrets: Iterable[str], *, shares: bool = True) -> None:
        """Remember secrets. Without `shares`, they are forgotten with this set."""
        for secret in secrets:
            if len(secret) > _SECRET_CHARS_MAX:
                continue
            is_distinctive = _is_distinctive(secret)
            target = self._shared if self._shared and shares and is_distinctive else self
            for spelling in _spellings(secret):
                target._index(_folded(spelling), is_distinctive)

    def spans(self, text: str, *, finds_weak: bool = True) -> list[tuple[int, int]]:
        """Return the start and end of each secret in a text. They may overlap. A weak secret is not distinctive."""
        found = self._shared.spans(text) if self._shared else []
        secrets = {each: self._secrets[each] for each in self._occurring(text) if finds_weak or self._secrets[each]}
        return [*found, *_spans(text, secrets)] if secrets else found

    def may_be_in(self, text: str) -> bool:
        """Return False if no part of the text has a secret."""
        if self._secrets and any(self._occurring(text)):
            return True
        return self._shared is not None and self._shared.may_be_in(text)

    def _index(self, secret: str, is_distinctive: bool) -> None:
        if not secret or secret in self._secrets:
            return
        if len(self._secrets) >= _SECRETS_MAX:
            self._forget_older_half()
        self._secrets[secret] = is_distinctive
        if len(secret) < 2 * _PIECE_CHARS:
            self._short_by_length[len(secret)].append(secret)
            return
        last = len(secret) - _PIECE_CHARS
        for offset in range(last, last - _PIECE_CHARS, -1):  # however a text is cut into pieces, it has one of these
            places = self._places_by_piece[secret[offset : offset + _PIECE_CHARS]]
            if (offset, len(secret)) not in places:
                places.append((offset, len(secret)))

    def _forget_older_half(self) -> None:
        newer = list(self._secrets.items())[_SECRETS_MAX // 2 :]
        self._secrets.clear()
        self._short_by_length.clear()
        self._places_by_piece.clear()
        for secret, is_distinctive in newer:
            self._index(secret, is_distinctive)

    def _occurring(self, text: str) -> Iterator[str]:
        if not self._secrets:
            return iter(())
        text = _folded(text)
        candidates: Iterable[str] = self._secrets
        if len(self._secrets) > _SEARCHED_MAX:
            candidates = self._secrets.keys() & self._candidates(text)
        return (secret for secret in candidates if secret in text)

    def _candidates(self, text: str) -> Iterator[str]:
        """Yield strings among which are all the secrets of a text. Their number does not grow with the secrets."""
        for length, secrets in self._short_by_length.items():
            parts = (text[start : start + length] for start in range(len(text) - length + 1))
            yield from parts if len(secrets) > _SEARCHED_MAX else secrets
        pieces = _PIECE.findall(text)
        for number in compress(count(), map(self._places_by_piece.__contains__, pieces)):
            for offset, length in self._places_by_piece[pieces[number]]:
                start = number * _PIECE_CHARS - offset
                yield text[start : start + length]


def _is_distinctive(secret: str) -> bool:
    """Whether ordinary data is unlikely to contain it."""
    is_mixed = any(map(str.isalpha, secret)) and any(map(str.isdigit, secret))
    return len(secret) >= (_DISTINCTIVE_CHARS_MIN if is_mixed else _LONG_CHARS_MIN)


def _spellings(secret: str) -> set[str]:
    """In printable ASCII, JSON adds only backslashes, which folding removes."""
    if secret.isascii() and secret.isprintable():
        return {secret}
    return {secret, json.dumps(secret)[1:-1], json.dumps(secret, ensure_ascii=False)[1:-1]}


def _folded(text: str) -> str:
    """Every character but quoting stays one character. The lower case of İ has two, and that of Σ has two forms."""
    unquoted = text.replace("\\", "").replace('"', "").replace("'", "")
    return unquoted.replace("İ", "i").lower().replace("ς", "\N{GREEK SMALL LETTER SIGMA}")


def _spans(text: str, occurring: dict[str, bool]) -> Iterator[tuple[int, int]]:
    """A weak secret counts only as a value of its own, and not as a key, a word in a sentence or part of a number."""
    folded = _folded(text)
    gaps = [match.start() - earlier for earlier, match in enumerate(_QUOTING.finditer(text))]
    for secret, is_distinctive in occurring.items():
        position = 0
        while (first := folded.find(secret, position)) >= 0:
            last = first + len(secret) - 1
            start = first + bisect_right(gaps, first)
            end = last + bisect_right(gaps, last) + 1
            position = first + 1
            if is_distinctive or (_VALUE_START.match(text, start) and _VALUE_END.match(text, end)):
                yield start, end
                position = last + 1
