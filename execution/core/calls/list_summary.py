"""Finds the duplicates, outliers and totals of a list: a call's rows, a plan's edits or a loop's items.

The sentences help a person to read the list. They are no warnings, and neither rules nor agents get them.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Hashable, Iterator, Mapping, Sequence
from decimal import MAX_PREC, Decimal, localcontext
from typing import Any, Final, NamedTuple

from execution.core.calls.changes import DecimalText, field_json
from execution.text.plurals import list_first

_COMPARED_MIN: Final = 3
_OUTLIER_FACTOR: Final = 5
"""How many times larger or smaller than the median an outlier is."""
_GAP_FACTOR: Final = 3
"""How far it is from the nearest ordinary value. A list whose values are spread widely has no outliers."""
_RARE_SHARE: Final = 0.1
_DISTINCT_SHARE: Final = 0.75
_NAMED_MAX: Final = 3
_SENTENCES_MAX: Final = 2
_TOTALS_MAX: Final = 3
_QUOTED_CHARS_MAX: Final = 60
_EXPONENT_MAX: Final = 30
_DECIMAL: Final = re.compile(r"-?\d+\.\d+")
_IDENTIFYING: Final = re.compile(
    r"(\b(u?id|key|pk|ref|by|code|no|number|zip|phone|port|version|status|state|type|kind|role|flags?|level|priority"
    r"|position|order|rank|index|year|month|at|time|timestamp)s?|^(is|has) .*)$"
)
"""Names of numbers that identify, classify or order something, so that their size means nothing."""
_ADDITIVE: Final = re.compile(
    r"\b(amount|balance|budget|bytes|cent|charge|cost|count|credit|debit|due|fee|gross|hour|minute|net|paid|payment|payout"
    r"|point|price|qty|quantity|refund|revenue|salary|seat|size|stock|subtotal|sum|total|value|wage|weight)s?\b"
)
"""Names of numbers that can be added. A sum of other numbers may mean nothing, so they get none."""
_RELATIVE: Final = re.compile(r"\b(average|avg|factor|max|mean|min|pct|per|percent|percentage|rate|ratio|share)s?\b")
_UNIT: Final = re.compile(r"\b(ccy|currency|measure|unit|uom)( (code|id|name|type))?$")


class Item(NamedTuple):
    """One member of a list. An edit has the `earlier` values, and the `key` of its object if that is known.

    context: values of the object that the edit does not change.
    """

    name: str
    values: Mapping[str, Any]
    earlier: Mapping[str, Any] | None = None
    key: str = ""
    hint: str = ""
    context: Mapping[str, Any] | None = None


def recognizable(items: Sequence[Item], skipped: Collection[str] = ()) -> list[Item]:
    """Give items that have only a position the text in which they differ most, such as a payee, as their `hint`."""
    if len(items) < 2 or any(item.earlier is not None for item in items):
        return list(items)
    variety = {
        name: len({each for item in items if isinstance(each := item.values.get(name), str)})
        for name, value in items[0].values.items()
        if name not in skipped and isinstance(value, str) and _number(value) is None
    }
    name = max(variety, key=variety.__getitem__, default="")
    if variety.get(name, 0) < 2:
        return list(items)
    return [item._replace(hint=name) for item in items]


def summarize_items(
    items: Sequence[Item], noun: str, skipped: Collection[str] = (), *, finds_duplicates: bool = True, place: str = ""
) -> list[str]:
    """Return sentences on the outliers, the duplicates and the totals, in that order.

    Args:
        items: Members of one kind.
        noun: What they are, in the plural.
        skipped: Fields that are neither quoted nor treated as quantities.
        finds_duplicates: False if equal items are to be expected.
        place: What holds them, if the page shows items of several places.
    """
    if len(items) < 2:
        return []
    names = dict.fromkeys(name for item in items for name in item.values)
    fields = [name for name in names if name not in skipped]
    quantities = [found for name in fields if (found := _Quantity.of(name, items))]
    outliers = [text for each in quantities for text in each.outliers()]
    sentences = outliers[:_SENTENCES_MAX]
    if finds_duplicates:
        sentences += _duplicates(items, noun, fields)
    objects = _net_edits(items)
    additive = [] if _has_several_units(items) else [each.name for each in quantities if _is_additive(each.name)]
    if totals := [total for name in additive if (total := _total(name, objects))][:_TOTALS_MAX]:
        sentences.append(f"Total of {len(objects):,} {noun}{place and f' of {place}'}: {'; '.join(totals)}.")
    return sentences


def _total(name: str, items: Sequence[Item]) -> str:
    """Return text such as `amount 1,204.50`, or `amount 90 → 120` for edits. Empty if a value is no number."""
    sums = []
    for side in ([item.earlier or {} for item in items], [item.values for item in items]):
        numbers = [_number(values[name]) for values in side if values.get(name) is not None]
        if None in numbers:
            return ""
        if numbers:
            with localcontext(prec=MAX_PREC):  # the default rounds after 28 digits
                sums.append(f"{sum(filter(None, numbers), Decimal()):,f}")
        elif sums:
            sums.append("0")
    return f"{name} {' → '.join(sums)}" if sums else ""


def is_total(sentence: str) -> bool:
    """Whether a sentence of `summarize_items` has the totals."""
    return sentence.startswith("Total of ")


def _net_edits(items: Sequence[Item]) -> list[Item]:
    """Join the edits of one object. Rows without a primary key can share a `key`, so the values must follow on too."""
    joined: list[Item] = []
    positions: dict[str, int] = {}
    for item in items:
        position = positions.get(item.key) if item.earlier is not None else None
        if position is not None and _follows(joined[position], item):
            first = joined[position]
            earlier = {**(item.earlier or {}), **(first.earlier or {})}
            joined[position] = first._replace(values={**first.values, **item.values}, earlier=earlier)
            continue
        if item.key and item.earlier is not None:
            positions[item.key] = len(joined)
        joined.append(item)
    return joined


def _follows(first: Item, second: Item) -> bool:
    return all(first.values.get(name, value) == value for name, value in (second.earlier or {}).items())


def _is_additive(name: str) -> bool:
    return bool(_ADDITIVE.search(_words(name))) and not _RELATIVE.search(_words(name))


def _has_several_units(items: Sequence[Item]) -> bool:
    records = [{**(item.context or {}), **item.values} for item in items]
    units = [name for name in {name for record in records for name in record} if _UNIT.search(_words(name))]
    sides = [
        *records,
        *({**record, **item.earlier} for record, item in zip(records, items, strict=True) if item.earlier),
    ]
    return any(len({str(side.get(name)) for side in sides}) > 1 for name in units)


def odd_choices(items: Sequence[Item], skipped: Collection[str] = ()) -> list[str]:
    """Return sentences on the few items with another text or flag than all the rest, such as another currency.

    It is not part of `summarize_items`, because a connector's own summary has such exceptions.
    """
    sentences = []
    for name in dict.fromkeys(name for item in items for name in item.values):
        values = [item.values.get(name) for item in items]
        if name in skipped or not all(isinstance(each, str | bool) and _number(each) is None for each in values):
            continue
        ((usual, count),) = Counter(values).most_common(1)
        odd = [item for item in items if item.values[name] != usual]
        is_rare = count >= _COMPARED_MIN and 0 < len(odd) <= max(len(items) * _RARE_SHARE, 1)
        if is_rare and all(map(_is_quotable, {*values})):
            named = list_first([f"{field_json(item.values[name])} in {_named(item)}" for item in odd], _NAMED_MAX)
            sentences.append(f"Outlier: {name} is {named}. In the other {count:,} it is {field_json(usual)}.")
    return sentences[:_SENTENCES_MAX]


def is_identifying(name: str) -> bool:
    """Whether a field is named like an ID, a code or a state."""
    return _IDENTIFYING.search(_words(name)) is not None


def _words(name: str) -> str:
    return re.sub(r"(?<=[a-z])(?=[A-Z])|[\W_]+", " ", name).strip().lower()


class _Quantity(NamedTuple):
    """A numeric field, with the items that have a value in it."""

    name: str
    items: Sequence[Item]
    new: Sequence[Decimal]
    old: Sequence[Decimal | None]

    @staticmethod
    def of(name: str, items: Sequence[Item]) -> _Quantity | None:
        """Return None unless all of the field's values are quantities."""
        if is_identifying(name):
            return None
        given = []
        new = []
        for item in items:
            if (value := item.values.get(name)) is None:
                continue
            if (number := _number(value)) is None:
                return None
            given.append(item)
            new.append(number)
        if len(given) < 2 or set(new) <= {0, 1}:  # some databases store a Boolean as a number
            return None
        return _Quantity(name, given, new, [_number((item.earlier or {}).get(name)) for item in given])

    def outliers(self) -> Iterator[str]:
        """An edit is judged by its factor, because an object may have been unlike the others before."""
        if all(self.old):
            sizes = [abs(new / old) for new, old in zip(self.new, self.old, strict=True) if old]
        else:
            sizes = [abs(new) for new in self.new]
        for positions in _far_from_median(sizes):
            odd = [f"{self._value(index)} in {_named(self.items[index])}" for index in positions[:_NAMED_MAX]]
            more = f" and {len(positions) - _NAMED_MAX:,} more like it" if len(positions) > _NAMED_MAX else ""
            excluded = set(positions)
            usual = [value for index, value in enumerate(self.new) if index not in excluded]
            low, high = min(usual), max(usual)
            span = f"{low:,f}" if low == high else f"{low:,f} to {high:,f}"
            yield f"Outlier: {self.name} is {', '.join(odd)}{more}. In the other {len(usual):,} it is {span}."

    def _value(self, index: int) -> str:
        old = self.old[index]
        return f"{self.new[index]:,f}" if old is None else f"{old:,f} → {self.new[index]:,f}"


def _number(value: object) -> Decimal | None:
    """Many APIs take amounts as text. Text without a decimal point is more often a code."""
    is_text_of_number = isinstance(value, str) and (isinstance(value, DecimalText) or _DECIMAL.fullmatch(value))
    if isinstance(value, bool) or not (is_text_of_number or isinstance(value, int | float | Decimal)):
        return None
    try:
        number = Decimal(str(value))
    except ArithmeticError, ValueError:
        return None
    return number if number.is_finite() and abs(number.adjusted()) <= _EXPONENT_MAX else None


def _far_from_median(sizes: Sequence[Decimal]) -> Iterator[list[int]]:
    """Yield the positions of the few largest sizes, and of the few smallest, if a gap sets them apart."""
    order = sorted((index for index, size in enumerate(sizes) if size), key=sizes.__getitem__)
    if len(order) < _COMPARED_MIN:
        return
    median = sizes[order[len(order) // 2]]
    count_max = max(int(len(order) * _RARE_SHARE), 2 if len(order) > 2 * _COMPARED_MIN else 1)
    for end in (order[::-1], order):
        for count in range(count_max, 0, -1):
            size, nearest = sizes[end[count - 1]], sizes[end[count]]
            if _factor(size, median) >= _OUTLIER_FACTOR and _factor(size, nearest) >= _GAP_FACTOR:
                yield end[:count]
                break


def _factor(first: Decimal, second: Decimal) -> Decimal:
    return max(first, second) / min(first, second)


def _duplicates(items: Sequence[Item], noun: str, fields: Sequence[str]) -> list[str]:
    """Edits often have the same values, so they are duplicates only if they have the same object."""
    if any(item.earlier is not None for item in items):
        repeated = _repeated(items, [item.key or index for index, item in enumerate(items)])
        return [f"Duplicate: {group[0].name} is changed {len(group):,} times." for group in repeated[:_SENTENCES_MAX]]
    sentences = []
    equal = _repeated(items, [repr(sorted(item.values.items())) for item in items])
    for group in equal[:_SENTENCES_MAX]:
        given = [name for name in fields if group[0].values.get(name) is not None]
        values = [_quoted(name, group[0]) for name in given if _is_quotable(group[0].values[name])]
        quoted = f" ({', '.join(values[:_NAMED_MAX])})" if values else ""
        sentences.append(f"Duplicate: {len(group):,} {noun} are equal{quoted}{_listed(group)}.")
    if len(equal) > _SENTENCES_MAX:
        sentences.append(f"Duplicate: {sum(map(len, equal[_SENTENCES_MAX:])):,} more {noun} are equal to another.")
    return sentences or list(_repeated_values(items, noun, fields))[:_SENTENCES_MAX]


def _repeated_values(items: Sequence[Item], noun: str, fields: Sequence[str]) -> Iterator[str]:
    """Find a value that is repeated in a field in which nearly all others differ, such as a payee."""
    for name in fields:
        values = [item.values.get(name) for item in items]
        is_name = is_identifying(name) or _number(values[0]) is None
        if not (is_name and all(isinstance(value, str | int) for value in values)):
            continue
        if _DISTINCT_SHARE * len(items) <= len(set(values)) < len(items):
            group, *others = _repeated(items, values)
            more = f" {len(others):,} more of its values repeat." if others else ""
            yield f"{len(group):,} {noun} have {_quoted(name, group[0])}{_listed(group)}.{more}"


def _repeated(items: Sequence[Item], keys: Sequence[Hashable]) -> list[list[Item]]:
    groups = defaultdict(list)
    for item, key in zip(items, keys, strict=True):
        groups[key].append(item)
    return sorted((group for group in groups.values() if len(group) > 1), key=len, reverse=True)


def _listed(group: Sequence[Item]) -> str:
    names = list(dict.fromkeys(item.name for item in group))
    return f": {list_first(names, _NAMED_MAX)}" if len(names) > 1 else ""


def _named(item: Item) -> str:
    is_quotable = item.hint in item.values and _is_quotable(item.values[item.hint])
    return f"{item.name} ({_quoted(item.hint, item)})" if is_quotable else item.name


def _is_quotable(value: object) -> bool:
    """A long value is left out and not cut, because a cut credential would not be recognized and masked."""
    return len(field_json(value)) <= _QUOTED_CHARS_MAX


def _quoted(name: str, item: Item) -> str:
    value = item.values[name]
    return f"{name} {field_json(value)}" if _is_quotable(value) else f"the same {name}"


def is_irregularity(sentence: str) -> bool:
    """Whether a sentence of `summarize_items` singles out some items."""
    return sentence.startswith(("Outlier: ", "Duplicate: "))
