"""Paths such as `payouts[*].cents`, with which a rule's amount is a sum over the items of a list."""

from collections.abc import Mapping
from typing import Any, Final

EACH_ITEM: Final = "[*]"


def split_at_list(path: str) -> tuple[str, list[str]]:
    """Return the path of the list, and the names that lead from an item to its amount."""
    list_path, _, inside = path.partition(EACH_ITEM)
    return list_path, inside.removeprefix(".").split(".") if inside else []


def value_in_item(item: Any, names: list[str]) -> Any:
    """Follow the names into an item. Return None if it lacks one of them."""
    for name in names:
        if not isinstance(item, Mapping):
            return None
        item = item.get(name)
    return item
