"""The ways in which a column's new value can follow from its old one, such as `rises by 10%`."""

import json
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from decimal import Decimal
from itertools import accumulate
from typing import Any, Final

from adapters.database.review.differences import json_difference
from adapters.database.review.time_shifts import time_shifts

_NUMBER: Final = re.compile(r"-?\d{1,30}(\.\d{1,30})?")
_FLOAT_NOISE: Final = 1e-14
_QUOTED_CHARS_MAX: Final = 60
_KEYS_NAMED_MAX: Final = 4
_PERCENT_PLACES_MAX: Final = 4
_UNNOTICED_PERCENT: Final = Decimal("0.5")
_TEXT_FUNCTIONS: Final[dict[str, Callable[[str], str]]] = {
    "becomes lower case": str.lower,
    "becomes upper case": str.upper,
    "loses its leading and trailing spaces": str.strip,
}


@dataclass(frozen=True)
class Rule:
    """One way to change a value. `kind` names it, and `operand` is its value, amount or text."""

    kind: str
    operand: Any = None

    def holds(self, old: object, new: object) -> bool:
        """Whether the rule gives the new value. A percentage may be rounded in the new value's last digit."""
        if self.kind != "percent":
            return self in _exact_rules(self.kind, old, new)
        limits = _percent_range(old, new)
        return limits is not None and bool(limits[0] <= self.operand <= limits[1])

    def is_rounded(self, old: object, new: object) -> bool:
        """Whether rounding makes a change differ noticeably from the rule's percentage."""
        limits = _percent_range(old, new) if self.kind == "percent" else None
        return limits is not None and bool(abs(sum(limits) / 2 - self.operand) > _UNNOTICED_PERCENT)

    def __str__(self) -> str:
        if self.kind in ("amount", "percent"):
            size = f"{abs(self.operand).normalize():,f}{'%' if self.kind == 'percent' else ''}"
            return f"{'rises' if self.operand > 0 else 'falls'} by {size}"
        if self.kind == "value":
            return f"becomes {quoted_value(self.operand)}"
        if self.kind in ("prefix", "suffix"):
            return f"gets {quoted_value(self.operand)} at the {'start' if self.kind == 'prefix' else 'end'}"
        return str(self.operand)


UNCHANGED: Final = Rule("same", "keeps its value")


def quoted_value(value: object) -> str:
    """Return a value for a sentence. Numbers are not quoted."""
    if isinstance(value, str) and (_NUMBER.fullmatch(value) or value.startswith("<known only")):
        return value
    if isinstance(value, str) and len(value) > _QUOTED_CHARS_MAX:
        value = f"{value[:_QUOTED_CHARS_MAX]}…"
    return json.dumps(value, ensure_ascii=False)


def candidates(old: object, new: object) -> Iterator[Rule]:
    """Yield the rules that could explain one change, the plainest first."""
    for kind in ("value", "amount", "time", "function", "suffix", "prefix", "keys"):
        yield from _exact_rules(kind, old, new)
    first, second = _number(old), _number(new)
    if first and second and first != second:
        percent = (second - first) / first * 100
        for places in (0, 1, 2):
            if rounded := Decimal(f"{percent:.{places}f}"):
                yield Rule("percent", rounded)


def common_percentage(changes: Iterable[tuple[object, object]]) -> list[Rule]:
    """Return the plainest percentage that fits the most changes, if any. Rounding can hide it in each single one."""
    ranges = [limits for old, new in changes if (limits := _percent_range(old, new))]
    edges = sorted((edge, is_end) for limits in ranges for is_end, edge in enumerate(limits))
    depths = list(accumulate(-1 if is_end else 1 for _, is_end in edges))
    if not depths:
        return []
    deepest = depths.index(max(depths))
    low, high = edges[deepest][0], edges[deepest + 1][0]
    middles = (Decimal(f"{(low + high) / 2:.{places}f}") for places in range(_PERCENT_PLACES_MAX + 1))
    return [Rule("percent", middle) for middle in middles if middle and low <= middle <= high][:1]


def _percent_range(old: object, new: object) -> tuple[Decimal, Decimal] | None:
    """Return the least and greatest percentage that round to the new value, if a positive number changes."""
    first, second = _number(old), _number(new)
    if first is None or second is None or first <= 0 or first == second:
        return None
    places = max(-int(each.as_tuple().exponent) for each in (first, second))
    slack = max(Decimal("0.5").scaleb(-places), abs(second).scaleb(-12))
    return (second - slack - first) * 100 / first, (second + slack - first) * 100 / first


def _exact_rules(kind: str, old: object, new: object) -> list[Rule]:
    if kind == "value":
        return [Rule(kind, new)] if old != new else []
    if kind == "amount":
        first, second = _number(old), _number(new)
        amount = round(second - first, 9) if first is not None and second is not None else None
        return [Rule(kind, amount)] if amount else []
    if not (isinstance(old, str) and isinstance(new, str)) or old == new:
        return []
    if kind == "time":
        return [Rule(kind, words) for words in time_shifts(old, new)]
    if kind == "function":
        return [Rule(kind, words) for words, function in _TEXT_FUNCTIONS.items() if function(old) == new]
    if kind == "suffix":
        return [Rule(kind, new.removeprefix(old))] if new.startswith(old) else []
    if kind == "prefix":
        return [Rule(kind, new.removesuffix(old))] if new.endswith(old) else []
    return _key_rules(old, new)


def _key_rules(old: str, new: str) -> list[Rule]:
    found = json_difference("", old, new)
    if found is None:
        return []
    parts = [f"loses the key {name.removeprefix('.')}" for name in found.removed]
    parts += [f"gets {name.removeprefix('.')} = {quoted_value(value)}" for name, value in found.after.items()]
    more = f" and {len(parts) - _KEYS_NAMED_MAX} more changes" if len(parts) > _KEYS_NAMED_MAX else ""
    return [Rule("keys", " and ".join(parts[:_KEYS_NAMED_MAX]) + more)]


def _number(value: object) -> Decimal | None:
    if isinstance(value, float):  # drop the noise of binary arithmetic, and keep the cents of a whole amount
        value = f"{value:.2f}" if abs(value - round(value, 2)) <= abs(value) * _FLOAT_NOISE else f"{value:.14g}"
    text = str(value) if isinstance(value, str | int) else ""
    number = Decimal(text) if _NUMBER.fullmatch(text) else None
    return number if number is not None and abs(number) < 10**18 else None
