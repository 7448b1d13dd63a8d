"""The names by which a page calls an object besides its key, such as a product's title and SKU."""

import re
from collections.abc import Mapping
from typing import Final

from execution.core.calls.changes import Change

_LABEL: Final = re.compile(r" \((.+?)\)(?: of |$)")
_CODE: Final = re.compile(r"(?=.*[A-Za-z])(?=.*[0-9]|[^a-z]*[-_])[\w./#-]{3,}|[0-9]{8,}")
"""Such as `mug-12`, `MUG-BLUE` or a barcode, and not a date, an amount or a state."""


def identifiers_of(change: Change) -> Mapping[str, str]:
    """Return the fields by which people know an object.

    Releases up to 0.14.0 stored none, so the codes that the page showed beside the object stand in for them.
    """
    return change.identifiers or {name: text for name, text in change.context.items() if _CODE.fullmatch(text)}


def labels_of(change: Change) -> list[str]:
    """Return the texts in parentheses after the key, such as `Ann Lee` in `customer 41 (Ann Lee)`."""
    names = (name for name in (change.name, change.full_name) if change.key and name.startswith(change.key))
    return [found[1] for name in names if (found := _LABEL.match(name, len(change.key)))]


def page_name(change: Change) -> str:
    """Return a name such as `product 41 (Blue mug), sku MUG-1`."""
    name = change.name
    for label in labels_of(change):
        if label not in name:
            name = f"{change.key} ({label}){name.removeprefix(change.key)}"
    others = [f"{field} {text}" for field, text in identifiers_of(change).items() if not _has_part(name, text)]
    return ", ".join([name, *others])


def _has_part(name: str, text: str) -> bool:
    """Whether the text is a label in the name, or a part of one."""
    starts = any(f"{before}{text}" in name for before in "( ")
    return starts and any(f"{text}{after}" in name for after in "), ")
