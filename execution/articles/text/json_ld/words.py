"""Put structured data into words for an approver. Every value is shown."""

import json
import re
from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from execution.articles.text.json_ld.documents import Node, short_name, top_items, types_of, values_of

_WORD_START: Final = re.compile(r"(?<=[a-z])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])")
_SCHEMA_ORG: Final = re.compile(r"https?://schema\.org/?")
_LABELS: Final = {
    "@id": "ID",
    "url": "URL",
    "AggregateRating": "Overall rating",
    "HowTo": "How-to",
    "HowToStep": "Step",
    "recipeIngredient": "Ingredient",
}
_NAMED_BY_TYPE: Final = frozenset(
    {"", "acceptedAnswer", "aggregateRating", "itemListElement", "mainEntity", "offers", "reviewRating"}
)
"""Properties whose values are better labelled with their type."""
_PHRASES: Final = (
    {
        "ratingValue": "{}",
        "bestRating": " out of {}",
        "ratingCount": ", from {} ratings",
        "reviewCount": ", from {} reviews",
    },
    {"price": "{}", "priceCurrency": " {}"},
    {"name": "{}"},
    {"headline": "{}"},
    {"text": "{}"},
)
"""Properties that sum up a node. The first of each must be present."""
DEFAULT_BEST_RATING: Final = 5


class DataLine(NamedTuple):
    """A line belongs to the nearest earlier one of a smaller depth."""

    depth: int
    label: str
    text: str

    def __str__(self) -> str:
        return "  " * self.depth + ": ".join(filter(None, (self.label, self.text)))


def in_words(documents: list[Any]) -> list[DataLine]:
    """Return an outline of the documents."""
    return list(_lines("", list(top_items(documents)), 0))


def _lines(name: str, values: Any, depth: int) -> Iterator[DataLine]:
    for value in values_of(values):
        if isinstance(value, dict):
            yield from _node_lines(name, value, depth)
        elif name != "@context" or not _SCHEMA_ORG.fullmatch(str(value)):
            text = short_name(value) if isinstance(value, str) else json.dumps(value)
            yield DataLine(depth, label_of(name) or "Unreadable", text)


def _node_lines(name: str, node: Node, depth: int) -> Iterator[DataLine]:
    kind = ", ".join(map(label_of, types_of(node)))
    label = label_of(name) or "Item"
    if kind:
        label = kind if name in _NAMED_BY_TYPE or kind == label else f"{label} ({kind})"
    summary = _summary(node)
    yield DataLine(depth, label, "".join(summary.values()))
    for key, values in node.items():
        if key not in summary and not (key == "@type" and kind):
            yield from _lines(key, values, depth + 1)


def _summary(node: Node) -> dict[str, str]:
    """Return the parts of a node's first line, by the property that each shows."""
    simple = {name: value for name, value in node.items() if isinstance(value, str | int | float)}
    if "bestRating" not in node and re.fullmatch(r"[\d.,]+", str(simple.get("ratingValue"))):
        simple["bestRating"] = DEFAULT_BEST_RATING
    phrase = next((each for each in _PHRASES if next(iter(each)) in simple), {})
    return {name: part.format(simple[name]) for name, part in phrase.items() if name in simple}


def label_of(name: str) -> str:
    """Name a type or a property for a person."""
    words = " ".join(word if word.isupper() else word.lower() for word in _WORD_START.split(short_name(name)))
    return _LABELS.get(name) or words[:1].upper() + words[1:]
