"""Looks values up in a client's parsed configuration, in which people may have written anything."""

from collections.abc import Sequence
from typing import Any

Table = tuple[str, ...]
"""The keys that lead to a table of servers."""


def table_at(document: Any, keys: Sequence[str]) -> dict[str, Any]:
    """Return the table under these keys, or an empty one if something else is there."""
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document if isinstance(document, dict) else {}


def list_at(document: Any, keys: Sequence[str]) -> list[Any]:
    """Return the list under these keys, or an empty one if something else is there."""
    value = table_at(document, keys[:-1]).get(keys[-1])
    return value if isinstance(value, list) else []
