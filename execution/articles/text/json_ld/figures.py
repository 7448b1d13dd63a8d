"""List the ratings and prices in structured data, and find the ratings that a change adds or raises.

They are recognized by the words in a property's name, at any depth and under any type. None is compared with the text.
"""

import re
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any, Final, NamedTuple

from execution.articles.text.json_ld.documents import Node, documents_in, types_of, values_of
from execution.articles.text.json_ld.page_text import first_number
from execution.articles.text.json_ld.words import DEFAULT_BEST_RATING, label_of
from execution.articles.text.notices import VALUES_MAX, quote_excerpt
from execution.text.plurals import list_first

_WORD: Final = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")
_RATING_WORDS: Final = frozenset({"rating", "ratings"})
_PRICE_WORDS: Final = frozenset({"price", "prices", "cost", "fee", "salary", "amount"})
_DESCRIBE_A_FIGURE: Final = frozenset(
    {
        *("bestRating", "worstRating", "ratingCount", "ratingExplanation", "contentRating"),
        *("priceCurrency", "priceType", "priceComponentType", "priceValidUntil", "salaryCurrency"),
    }
)
_AMOUNTS: Final = frozenset({"value", "minValue", "maxValue"})
_COUNTS: Final = {"ratingCount": "ratings", "reviewCount": "reviews"}
_CURRENCIES: Final = ("priceCurrency", "currency", "salaryCurrency")
_NOT_CHECKED: Final = "Search engines may show it, and Remit cannot tell whether it is true."


class Figure(NamedTuple):
    """A rating or a price.

    owner: the name or type of what it is about. path: the properties that lead to it from there.
    sizes: for a rating, its value, its share of the scale and its number of votes. Empty if it has no number.
    """

    label: str
    value: str
    owner: str
    path: tuple[str, ...]
    is_rating: bool
    sizes: tuple[Decimal, ...] = ()

    @property
    def caption(self) -> str:
        return f"{self.label} of {self.owner}" if self.owner else self.label


class _Place(NamedTuple):
    """What a node inherits from those that hold it."""

    owner: str = ""
    path: tuple[str, ...] = ()
    currency: str = ""


def figures_in(documents: list[Any]) -> list[Figure]:
    """Return the ratings and prices in the order of the documents."""
    return list(_figures(documents, _Place(), {}))


def rating_warnings(html: str, before: str = "") -> list[str]:
    """Return a sentence about the ratings that `before` lacks, and one about those that are higher than there."""
    earlier = _ratings(before)
    changed = []
    for rating in _ratings(html):
        if rating in earlier:
            earlier.remove(rating)
        else:
            changed.append(rating)

    added = []
    raised = []
    for rating in changed:
        old = next((each for each in earlier if (each.owner, each.path) == (rating.owner, rating.path)), None)
        if old is None:
            added.append(_describe(rating))
            continue
        earlier.remove(old)
        if _may_be_higher(rating, old):
            raised.append(f"{_describe(rating)} (was: {quote_excerpt(old.value)})")

    return [
        f"The structured data {verb} a rating: {list_first(found, VALUES_MAX)}. {_NOT_CHECKED}"
        for verb, found in (("adds", added), ("raises", raised))
        if found
    ]


def _ratings(html: str) -> list[Figure]:
    return [each for each in figures_in(documents_in(html)) if each.is_rating]


def _describe(rating: Figure) -> str:
    if not rating.owner:
        return quote_excerpt(rating.value)
    return f"{quote_excerpt(rating.value)} for {quote_excerpt(rating.owner)}"


def _may_be_higher(new: Figure, old: Figure) -> bool:
    if not new.sizes or not old.sizes:
        return True
    return any(now > then for now, then in zip(new.sizes, old.sizes, strict=True))


def _figures(value: Any, outer: _Place, outer_aliases: Mapping[str, str]) -> Iterator[Figure]:
    for given in values_of(value):
        if not isinstance(given, dict):
            continue
        aliases = {**outer_aliases, **_aliases(given)}
        own: Node = {key: each for key, each in given.items() if key != "@context"}
        properties = [(_plain_name(aliases.get(key, key)), each) for key, each in own.items()]
        node = dict(properties)
        place = _place_of(node, outer)

        for name, values in properties:
            for scalar in _scalars(values):
                if figure := _figure(name, scalar, node, place):
                    yield figure
            yield from _figures(values, place._replace(path=(*place.path, name)), aliases)


def _aliases(node: Node) -> dict[str, str]:
    """A context can give a property another name, as in `{"stars": "schema:ratingValue"}`."""
    aliases = {}
    for context in values_of(node.get("@context")):
        for alias, meaning in context.items() if isinstance(context, dict) else ():
            name = meaning.get("@id") if isinstance(meaning, dict) else meaning
            if isinstance(name, str):
                aliases[alias] = name
    return aliases


def _plain_name(name: str) -> str:
    """Remove the URL or prefix of any vocabulary."""
    return re.split(r"[:/#]", name)[-1]


def _place_of(node: Node, outer: _Place) -> _Place:
    currency = next(filter(None, (_text(node, name) for name in _CURRENCIES)), outer.currency)
    # The name of a review or of an offer is a heading. The figure is still about the item that holds it.
    name = _name_of(node.get("itemReviewed")) or ("" if outer.owner and _is_about_holder(node) else _name_of(node))
    if name:
        return _Place(name, (), currency)
    if not outer.owner and (types := types_of(node)):
        return _Place(label_of(types[0]), (), currency)
    return outer._replace(currency=currency)


def _is_about_holder(node: Node) -> bool:
    return any(kind.endswith(("Review", "Rating", "Offer", "Specification")) for kind in types_of(node))


def _name_of(value: Any) -> str:
    for each in values_of(value):
        if isinstance(each, dict):
            return _text(each, "name") or _text(each, "headline")
        return str(each)
    return ""


def _figure(name: str, value: str, node: Node, place: _Place) -> Figure | None:
    if name in _DESCRIBE_A_FIGURE:
        return None
    path = tuple(each for each in (*place.path, name) if not each.startswith("@"))
    # A bare value, as in a MonetaryAmount, means what the property that holds it says.
    holders = [each for each in path if each not in _AMOUNTS]
    meaning = holders[-1] if name in _AMOUNTS and holders else name
    words = {word.lower() for word in _WORD.findall(meaning)}

    if words & _RATING_WORDS and meaning != "contentRating":
        return _rating(value, node, place.owner, path)
    if words & _PRICE_WORDS or (name in _AMOUNTS and _text(node, "currency")):
        return Figure(label_of(meaning), f"{value} {place.currency}".strip(), place.owner, path, is_rating=False)
    return None


def _rating(value: str, node: Node, owner: str, path: tuple[str, ...]) -> Figure:
    best = _text(node, "bestRating")
    if not best and re.fullmatch(r"[\d.,]+", value):
        best = str(DEFAULT_BEST_RATING)
    text = f"{value} out of {best}" if best else value
    votes = Decimal(0)
    for name, noun in _COUNTS.items():
        if count := _text(node, name):
            text += f", from {count} {noun}"
            votes += _number(count) or 0

    number = _number(value)
    if number is None:
        return Figure("Rating", text, owner, path, is_rating=True)
    share = number / (_number(best) or DEFAULT_BEST_RATING)
    # Without a stated scale, "4/10" becoming "4/5" is a rise that the numbers do not show.
    sizes = (number, share, votes) if best else ()
    return Figure("Rating", text, owner, path, is_rating=True, sizes=sizes)


def _number(text: str) -> Decimal | None:
    """In JSON, 4.125 is a fraction, although running text would mean thousands."""
    return Decimal(text) if re.fullmatch(r"[0-9]{1,18}(?:\.[0-9]{1,18})?", text) else first_number(text)


def _text(node: Node, name: str) -> str:
    return next(iter(_scalars(node.get(name))), "")


def _scalars(values: Any) -> list[str]:
    return [str(each) for each in values_of(values) if not isinstance(each, dict)]
