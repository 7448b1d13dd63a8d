"""Leaves out of a connector's published schema what a model assumes anyway. Arguments are checked with the original."""

from collections.abc import Mapping
from typing import Any, Final

_OUT_OF_REACH: Final = 100_000
"""A model does not write a text of this length in one call."""
_EXACT_INTEGERS: Final = 2**53


def lean_schema(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy without empty defaults, and without the limits that no sensible value breaks."""
    lean = {keyword: value for keyword, value in schema.items() if not _is_obvious(keyword, value)}
    if isinstance(lean.get("items"), Mapping):
        lean["items"] = lean_schema(lean["items"])
    if "properties" in lean:
        lean["properties"] = {
            name: lean_schema(each) if isinstance(each, Mapping) else each for name, each in lean["properties"].items()
        }
    return lean


def _is_obvious(keyword: str, value: Any) -> bool:
    match keyword:
        case "default":
            return value is False or value in ("", [], {})
        case "minLength":
            return bool(value == 1)
        case "maxLength":
            return bool(value >= _OUT_OF_REACH)
        case "exclusiveMaximum":
            return bool(value == _EXACT_INTEGERS)
        case _:
            return False
