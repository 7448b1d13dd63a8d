"""Finds the texts that differ between two JSON values, however deep they are."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class TextPair:
    """`path` is empty if the value itself is the text. A text that is absent or null counts as empty."""

    path: str
    before: str
    after: str


def text_pairs(before: Any, after: Any, path: str = "") -> Iterator[TextPair]:
    """Yield each text with the one that replaces it."""
    if before == after:
        return
    if isinstance(before, str) or isinstance(after, str):
        yield TextPair(path, _text_of(before), _text_of(after))
    elif isinstance(before, Mapping) or isinstance(after, Mapping):
        old = before if isinstance(before, Mapping) else {}
        new = after if isinstance(after, Mapping) else {}
        for name in {**old, **new}:
            yield from text_pairs(old.get(name), new.get(name), f"{path}.{name}" if path else str(name))
    elif isinstance(before, list) or isinstance(after, list):
        yield from _item_pairs(
            before if isinstance(before, list) else [], after if isinstance(after, list) else [], path
        )


def texts_in(value: Any) -> Iterator[str]:
    """Yield every text in a value, but not the names of members."""
    if isinstance(value, Mapping):
        value = list(value.values())
    if isinstance(value, list):
        for child in value:
            yield from texts_in(child)
    elif isinstance(value, str):
        yield value


def _item_pairs(before: list[Any], after: list[Any], path: str) -> Iterator[TextPair]:
    """Items that only move are no change. If the others cannot be matched one to one, they are compared as a whole."""
    old = _items_not_in(before, after)
    new = _items_not_in(after, before)
    if len(old) != len(new):
        yield TextPair(path, _text_of(before), _text_of(after))
        return
    for old_item, new_item in zip(old, new, strict=True):
        yield from text_pairs(old_item, new_item, path)


def _items_not_in(items: list[Any], others: list[Any]) -> list[Any]:
    known = set(map(repr, others))
    return [item for item in items if repr(item) not in known]


def _text_of(value: Any) -> str:
    return "\n".join(texts_in(value))
