"""Stored forms of long lists. JSON and compression spend their time per item, so these have few items."""

from collections.abc import Sequence
from itertools import accumulate
from operator import sub
from typing import Any, Final

from adapters.database.sets.columns import is_uniform

_SEPARATOR: Final = "|"


def pack_values(values: Sequence[Any]) -> Any:
    """Return a column as one repeated value, as one text, or else as a list."""
    if is_uniform(values):
        return {"value": values[0], "count": len(values)}
    try:
        text = _SEPARATOR.join(values)
    except TypeError:  # a null
        return values
    return text if text.count(_SEPARATOR) == len(values) - 1 else values


def unpack_values(packed: Any) -> Sequence[Any]:
    """Reverse `pack_values`. Release 0.6.0 stored only lists."""
    if isinstance(packed, dict):
        return [packed["value"]] * int(packed["count"])
    return packed.split(_SEPARATOR) if isinstance(packed, str) else list(packed)


def pack_numbers(numbers: Sequence[int]) -> Any:
    """Return integers as a range or as their differences, which are short if they are nearly in order."""
    if not numbers:
        return []
    steps = [numbers.step] if isinstance(numbers, range) else list(map(sub, numbers[1:], numbers))
    if is_uniform(steps) and steps[0]:
        return {"range": [numbers[0], numbers[-1] + steps[0], steps[0]]}
    return {"first": numbers[0], "steps": steps}


def unpack_numbers(packed: Any) -> Sequence[int]:
    """Reverse `pack_numbers`."""
    if isinstance(packed, list):
        return packed
    if "range" in packed:
        return range(*packed["range"])
    return list(accumulate(packed["steps"], initial=packed["first"]))
