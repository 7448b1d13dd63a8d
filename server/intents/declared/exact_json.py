"""Encodes JSON whose numbers may have more digits than a float. `long_numbers` finds those digits."""

import json
from typing import Any


class LongNumber(float):
    """A float that prints as its `digits`."""

    digits = ""

    def __repr__(self) -> str:
        return self.digits


LongNumber.__name__ = "float"  # JMESPath's functions recognize a number by the name of its class


def encode_exactly(value: Any, *, ensure_ascii: bool = False) -> str:
    """Return compact JSON with all digits."""
    if isinstance(value, LongNumber):
        return value.digits
    if not has_long_number(value):
        return json.dumps(value, separators=(",", ":"), allow_nan=False, ensure_ascii=ensure_ascii)
    if isinstance(value, list):
        return "[" + ",".join(encode_exactly(each, ensure_ascii=ensure_ascii) for each in value) + "]"
    members = []
    for name, member in value.items():
        key = json.dumps(name, ensure_ascii=ensure_ascii)
        members.append(f"{key}:{encode_exactly(member, ensure_ascii=ensure_ascii)}")
    return "{" + ",".join(members) + "}"


def has_long_number(value: Any) -> bool:
    """Whether a `LongNumber` is anywhere in the value."""
    if isinstance(value, dict):
        return any(map(has_long_number, value.values()))
    if isinstance(value, list):
        return any(map(has_long_number, value))
    return isinstance(value, LongNumber)
