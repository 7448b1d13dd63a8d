"""Finds request IDs and timings inside the sentences of a raw response, and hides them from its guard.

A token's address is a digest of its text's path and of the words before it. Unlike a position, that survives a plan's
earlier writes to the text, and it reveals nothing of the response.
"""

import re
from collections import Counter
from collections.abc import Collection, Iterator
from typing import Any, Final, NamedTuple

from execution.core.calls.readings import Reading

GENERATED: Final = re.compile(r"\d|[a-f]{6}|[a-z][A-Z].*[a-z][A-Z]")
"""Occurs in numbers and random IDs, and hardly ever in words."""
_WORD: Final = re.compile(r"[\w-]{1,200}(?:[.:+][\w-]{1,200}){0,8}")
_CLAUSE_BREAK: Final = re.compile(r"[.!?]\s|[\n(\[]")
_LEAD_WORDS: Final = 2
_ADDRESS_CHARS: Final = 16
_PLACEHOLDER: Final = "0"
_Path = tuple[str | int, ...]


class Token(NamedTuple):
    """`lead` has the words before it in its clause."""

    address: str
    lead: str
    word: re.Match[str]


def tokens_in(value: Any, path: _Path = ()) -> Iterator[Token]:
    """Yield the tokens of all texts in a response."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from tokens_in(member, (*path, name))
    elif isinstance(value, list):
        for index, member in enumerate(value):
            yield from tokens_in(member, (*path, index))
    elif isinstance(value, str) and not _WORD.fullmatch(value):
        yield from _tokens_in_text(value, path)


def _tokens_in_text(text: str, path: _Path) -> Iterator[Token]:
    occurrences = Counter[str]()
    preceding: list[str] = []
    end = 0
    for word in _WORD.finditer(text):
        if _CLAUSE_BREAK.search(text, end, word.start()):
            preceding = []
        end = word.end()
        if not GENERATED.search(word[0]):
            preceding.append(word[0])
            continue
        lead = " ".join(preceding[-_LEAD_WORDS:])
        preceding = []
        occurrences[lead] += 1
        address = Reading.of([path, lead, occurrences[lead]]).digest[:_ADDRESS_CHARS]
        yield Token(address, lead, word)


def differing_tokens(first: Any, second: Any) -> list[str]:
    """Return the addresses at which two responses have different tokens."""
    others = {each.address: each.word[0] for each in tokens_in(second)}
    shared = (each for each in tokens_in(first) if each.address in others)
    return [each.address for each in shared if each.word[0] != others[each.address]]


def without_tokens(value: Any, addresses: Collection[str], path: _Path = ()) -> Any:
    """Return the response with a placeholder for each of these tokens."""
    if not addresses:
        return value
    if isinstance(value, dict):
        return {name: without_tokens(member, addresses, (*path, name)) for name, member in value.items()}
    if isinstance(value, list):
        return [without_tokens(member, addresses, (*path, index)) for index, member in enumerate(value)]
    hidden = [each.word for each in tokens_in(value, path) if each.address in addresses]
    for word in reversed(hidden):  # from the end, so that the other positions stay valid
        value = value[: word.start()] + _PLACEHOLDER + value[word.end() :]
    return value
