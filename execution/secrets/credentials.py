"""Finds and masks the secrets inside a text, without knowing them."""

import hashlib
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from itertools import repeat
from operator import eq
from typing import Final

from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.secrets.key_files import Span, credential_spans

NEW_VALUE_MASK: Final = f"{CREDENTIAL_MASK} (new value)"

_REMEMBERED_CHARS_MIN: Final = 32
_REMEMBERED_SPANS_MAX: Final = 20_000
_ignores_nesting: Final = ContextVar("ignores_nesting", default=False)


class _RecentScans:
    """The spans of the latest texts by their digest, name and path. No text is kept, as it may hold secrets."""

    def __init__(self) -> None:
        self.spans: dict[Hashable, tuple[Span, ...]] = {}
        self._size = 0

    def add(self, key: Hashable, spans: tuple[Span, ...]) -> None:
        if self._size > _REMEMBERED_SPANS_MAX:
            self.spans.clear()
            self._size = 0
        self.spans[key] = spans
        self._size += 1 + len(spans)


_recent_scans: Final = _RecentScans()


def find_secrets(text: str, *, name: str = "", path: Sequence[str | int] = ()) -> list[tuple[int, int]]:
    """Return the start and end of each secret in a value or a document, in order and without overlaps.

    Args:
        text: A single value, or a document such as JSON, YAML, a configuration file, a command line or a log.
        name: The column, setting or variable that holds the text. With a name, the text counts as data, where a plain
            word can be a password and a long random value is a secret. Without one, it may be prose or source code.
        path: The keys and list indexes that lead to the text, if it is a value of a parsed document. The value at
            `("passwords", "admin")` is a secret, although its own name does not say so.
    """
    return _merged(_scan(text, name, path))


@contextmanager
def without_nesting() -> Iterator[None]:
    """Judge each value by its own name only, to reproduce a preview that a release up to 0.11.0 has signed."""
    token = _ignores_nesting.set(True)
    try:
        yield
    finally:
        _ignores_nesting.reset(token)


def _scan(text: str, name: str, path: Sequence[str | int] = ()) -> Iterable[Span]:
    """Scan a text only once, although a read, a preview, a write and an undo each ask several times."""
    if _ignores_nesting.get():
        return _scanner()(text, name, None)
    if len(text) < _REMEMBERED_CHARS_MIN:
        return _scanner()(text, name, path)
    key = (hashlib.sha256(text.encode(errors="surrogatepass")).digest(), name, *path)
    spans = _recent_scans.spans.get(key)
    if spans is None:
        spans = tuple(_scanner()(text, name, path))
        _recent_scans.add(key, spans)
    return spans


@cache
def _scanner() -> Callable[[str, str, Sequence[str | int] | None], Iterable[Span]]:
    """Its patterns take long to compile, and most commands scan nothing."""
    from execution.secrets.scan import secret_spans

    return secret_spans


def _merged(found: Iterable[Span]) -> list[Span]:
    spans: list[Span] = []
    for start, end in sorted(found):
        if spans and start < spans[-1][1]:
            spans[-1] = (spans[-1][0], max(end, spans[-1][1]))
        else:
            spans.append((start, end))
    return spans


def mask_credentials(text: str) -> str:
    """Replace each secret that `find_secrets` finds with `CREDENTIAL_MASK`."""
    return _replaced(text, find_secrets(text), repeat(CREDENTIAL_MASK))


def mask_keys(text: str) -> str:
    """Mask only private keys, kubeconfig credentials and authorization values."""
    return _replaced(text, _merged(credential_spans(text)), repeat(CREDENTIAL_MASK))


def mask_new_text(old: str, new: str) -> str:
    """Mask the second text of a diff, and mark each secret that differs, so that the diff shows its line."""
    earlier = [old[start:end] for start, end in find_secrets(old)]
    spans = find_secrets(new)
    later = [new[start:end] for start, end in spans]
    known = set(earlier)
    are_kept = map(eq, earlier, later) if len(earlier) == len(later) else (each in known for each in later)
    return _replaced(new, spans, (CREDENTIAL_MASK if is_kept else NEW_VALUE_MASK for is_kept in are_kept))


def _replaced(text: str, spans: Iterable[Span], masks: Iterable[str]) -> str:
    parts = []
    position = 0
    for (start, end), mask in zip(spans, masks, strict=False):
        parts += [text[position:start], mask]
        position = end
    return "".join([*parts, text[position:]])


def contains_credential(text: str) -> bool:
    """Whether `mask_credentials` would change the text."""
    return any(_scan(text, ""))
