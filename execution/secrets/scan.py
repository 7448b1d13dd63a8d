"""Combines the ways to find secrets in a text."""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final

from execution.secrets.assignments import assigned_spans
from execution.secrets.encodings import encoded_strings
from execution.secrets.formats import format_spans
from execution.secrets.json_strings import embedded_strings, json_strings
from execution.secrets.key_files import Span, credential_spans
from execution.secrets.key_records import key_spans
from execution.secrets.names import SECRET_KEYWORD, Naming, naming_of
from execution.secrets.nesting import OUTSIDE, Nesting
from execution.secrets.values import is_secret_value
from execution.secrets.yaml_values import nested_yaml_values

_DEPTH_MAX: Final = 8
_LONG_KEY: Final = re.compile(r'"([\w+/=.-]{16,512}+)"\s*+:', re.ASCII)
_MAY_HAVE_FORMAT: Final = re.compile(r"""[\w+/=$.-]{20}|://|@[tu]|=| -| >|["']|:[^\s:]*+:[^\s:]*+:|Basic """, re.ASCII)
"""Most short values have neither this nor a keyword, and need no other pattern."""


def secret_spans(text: str, name: str, path: Sequence[str | int] | None) -> Iterator[Span]:
    """Yield the spans of a text's secrets. They may overlap. In JSON, each is inside one string.

    `path` leads to the text in its document. With None, the objects around a value do not count at any depth.
    """
    nesting = None if path is None else OUTSIDE.along(path or [name])
    is_plain = not (SECRET_KEYWORD.search(_lower(text)) or _MAY_HAVE_FORMAT.search(text))
    if not is_plain:
        yield from credential_spans(text)
    is_nested = nesting is not None and bool(nesting.container)
    if not is_plain or is_nested or naming_of(name) not in (Naming.NEUTRAL, Naming.HARMLESS):
        yield from _spans(text, name, nesting, is_data=bool(name), depth=0)


def _spans(text: str, name: str, nesting: Nesting | None, *, is_data: bool, depth: int) -> Iterator[Span]:
    if name and is_secret_value(name, text, is_data=is_data):
        yield 0, len(text)
        return
    lower = _lower(text)
    yield from key_spans(text, lower)
    strings = json_strings(text, name, nesting or OUTSIDE) if depth < _DEPTH_MAX else None
    if strings is not None:
        spans: list[Span] = []
        for string in strings:
            inner = None if nesting is None else string.nesting
            if found := list(_spans(string.decoded(), string.name, inner, is_data=is_data, depth=depth + 1)):
                spans += string.in_document(found)
        yield from spans
        yield from _keys_that_repeat(text, spans)
        return
    if nesting is not None and nesting.is_secret(text, is_data=is_data):
        yield 0, len(text)
        return
    if SECRET_KEYWORD.search(lower) or _MAY_HAVE_FORMAT.search(text):
        if nesting is not None:
            yield from _embedded_spans(text, is_data=is_data)
        yield from format_spans(text, lower, name, is_data=is_data)
        yield from assigned_spans(text, lower, is_data=is_data)
        if depth < _DEPTH_MAX:
            yield from _encoded_spans(text, None if nesting is None else OUTSIDE, depth + 1)


def _embedded_spans(text: str, *, is_data: bool) -> Iterator[Span]:
    for string in embedded_strings(text):
        if string.nesting.is_secret(string.decoded(), is_data=is_data):
            yield string.start, string.start + len(string.raw)
    for (start, end), nesting in nested_yaml_values(text):
        if nesting.is_secret(text[start:end], is_data=is_data):
            yield start, end


def _keys_that_repeat(document: str, spans: list[Span]) -> Iterator[Span]:
    """A document may file each secret under its own value."""
    secrets = {document[start:end] for start, end in spans}
    if secrets:
        yield from (key.span(1) for key in _LONG_KEY.finditer(document) if key[1] in secrets)


def _encoded_spans(text: str, nesting: Nesting | None, depth: int) -> Iterator[Span]:
    """An encoded value is masked as a whole. In a pickle, a key comes just before its value."""
    for span, strings in encoded_strings(text):
        named = (pair for pair in pairwise(["", *strings]) if pair[1])
        if any(any(_spans(value, name, nesting, is_data=bool(name), depth=depth)) for name, value in named):
            yield span


def _lower(text: str) -> str:
    """Keep every position, which `str.lower` does not for all letters."""
    return text.lower() if text.isascii() else text.encode("ascii", "replace").decode().lower()
