"""Recognizes the secrets that Remit has read wherever they appear again. They are kept only in memory."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import lru_cache
from typing import Final

from adapters.database.privacy.origins import Origins

_SECRETS_MAX: Final = 50_000
_SEARCHED_MAX: Final = 50
"""More secrets than this are first narrowed down through the index."""
_PIECE_CHARS: Final = 4
_PIECE: Final = re.compile(f".{{{_PIECE_CHARS}}}", re.S)
_DISTINCTIVE_CHARS_MIN: Final = 8
_LONG_CHARS_MIN: Final = 20
_SECRET_CHARS_MAX: Final = 10_000
_QUOTING: Final = "[\\\\\"']"


class KnownSecrets:
    """A set of secrets, found in any case and under any layers of quoting, as in a row value or an array.

    A set for one statement has the database's set as `shared`. It passes on only distinctive secrets, because masking
    a word such as `admin` in unrelated tables would hide ordinary data and tell what the password is.
    """

    def __init__(self, shared: KnownSecrets | None = None) -> None:
        self.origins = Origins()
        self._shared = shared
        self._secrets: dict[str, bool] = {}
        self._short: set[str] = set()
        self._by_piece: defaultdict[str, list[str]] = defaultdict(list)

    def add(self, secrets: Iterable[str], *, shares: bool = True) -> None:
        """Remember secrets. Without `shares`, they are forgotten with this set."""
        for secret in secrets:
            if len(secret) > _SECRET_CHARS_MAX:
                continue
            is_distinctive = _is_distinctive(secret)
            target = self._shared if self._shared and shares and is_distinctive else self
            for spelling in {secret, json.dumps(secret)[1:-1], json.dumps(secret, ensure_ascii=False)[1:-1]}:
                target._index(_folded(spelling), is_distinctive)

    def spans(self, text: str, *, finds_weak: bool = True) -> list[tuple[int, int]]:
        """Return the start and end of each secret in a text. They may overlap. A weak secret is not distinctive."""
        found = self._shared.spans(text) if self._shared else []
        for secret in self._occurring(text):
            if finds_weak or self._secrets[secret]:
                found += (match.span() for match in _pattern(secret, self._secrets[secret]).finditer(text))
        return found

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
            self._short.add(secret)
            return
        for offset in range(_PIECE_CHARS):  # however a text is cut into pieces, one of these is among them
            self._by_piece[secret[: len(secret) - offset][-_PIECE_CHARS:]].append(secret)

    def _forget_older_half(self) -> None:
        newer = list(self._secrets.items())[_SECRETS_MAX // 2 :]
        self._secrets.clear()
        self._short.clear()
        self._by_piece.clear()
        for secret, is_distinctive in newer:
            self._index(secret, is_distinctive)

    def _occurring(self, text: str) -> Iterator[str]:
        if not self._secrets:
            return iter(())
        text = _folded(text)
        candidates: Iterable[str] = self._secrets
        if len(self._secrets) > _SEARCHED_MAX:
            pieces = self._by_piece.keys() & _PIECE.findall(text)
            candidates = self._short.union(*(self._by_piece[piece] for piece in pieces))
        return (secret for secret in candidates if secret in text)


def _is_distinctive(secret: str) -> bool:
    """Whether ordinary data is unlikely to contain it."""
    is_mixed = any(map(str.isalpha, secret)) and any(map(str.isdigit, secret))
    return len(secret) >= (_DISTINCTIVE_CHARS_MIN if is_mixed else _LONG_CHARS_MIN)


def _folded(text: str) -> str:
    return text.replace("\\", "").replace('"', "").replace("'", "").lower()


@lru_cache(maxsize=1024)
def _pattern(secret: str, is_distinctive: bool) -> re.Pattern[str]:
    """A weak secret counts only as a value of its own, and not as a key, a word in a sentence or part of a number."""
    body = f"{_QUOTING}*+".join(map(re.escape, secret))
    return re.compile(body if is_distinctive else rf'(?<!\w)(?<!\w[ .@-]){body}(?![ .@-]?\w|\\*+"++ ?:)', re.I)
