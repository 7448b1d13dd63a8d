"""Compares lists whose items have no names item by item, so that one removal does not show as many changes.

This is only for display. Approvals and rules use the paths of `differences`, which must stay the same across releases.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from adapters.kubernetes.objects.fields import MISSING, Difference, differences, dig, digest
from remit import FastMatcher

SHORT_LIST_ITEMS: Final = 8
"""A list of at most this many plain values is shown whole."""
PAIRS_MAX: Final = 40_000
_LABEL_KEYS: Final = ("alert", "record", "name", "host", "path", "key", "matches")
_LABEL_CHARS_MAX: Final = 80


@dataclass(frozen=True, slots=True)
class RemovedItem:
    """`path` is that of the list, and `label` helps a person to recognize the item."""

    path: str
    label: str


@dataclass
class ItemDiff:
    """The fields that differ. An item has its former position in its path, and an added one has `[new N]`.

    Attributes:
        removed_items: The items that leave a list without names. An item that only moves is not among them.
        removed_fields: The number of other fields that are removed.
    """

    fields: list[Difference] = field(default_factory=list)
    removed_items: list[RemovedItem] = field(default_factory=list)
    removed_fields: int = 0

    @classmethod
    def of(cls, before: Any, after: Any) -> ItemDiff:
        diff = cls()
        diff._compare(before, after, "")
        return diff

    def _compare(self, before: Any, after: Any, path: str) -> None:
        for each in differences(before, after, path, by_position=False):
            old: Any
            new: Any
            old, new = ([] if value is MISSING else value for value in (each.before, each.after))
            if _are_compared_by_item(old, new) and not each.path.endswith(" (order)"):
                self._compare_items(old, new, each.path)
            else:
                self.fields.append(each)
                self.removed_fields += each.after is MISSING

    def _compare_items(self, before: list[Any], after: list[Any], path: str) -> None:
        remaining = set(map(digest, after))
        for old, new in _aligned(before, after):
            if old is not None and new is not None:
                self._compare(before[old], after[new], f"{path}[{old}]")
            elif new is not None:
                self.fields += differences(MISSING, after[new], f"{path}[new {new}]")
            elif old is not None:
                self.fields += differences(before[old], MISSING, f"{path}[{old}]")
                if digest(before[old]) not in remaining:
                    self.removed_items.append(RemovedItem(path, _label(before[old])))


def _are_compared_by_item(before: Any, after: Any) -> bool:
    if not (isinstance(before, list) and isinstance(after, list)):
        return False
    is_long = max(len(before), len(after)) > SHORT_LIST_ITEMS
    return is_long or any(isinstance(item, dict) for item in (*before, *after))


def _aligned(before: list[Any], after: list[Any]) -> Iterator[tuple[int | None, int | None]]:
    """Yield the positions of the items that differ: both for an edited item, and one for a removed or added item."""
    matcher = FastMatcher(None, list(map(digest, before)), list(map(digest, after)), autojunk=False)
    for tag, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if tag == "equal":
            continue
        old = {index: _leaves(before[index]) for index in range(old_start, old_end)}
        new = {index: _leaves(after[index]) for index in range(new_start, new_end)}
        edited = _similar_pairs(old, new)
        yield from ((index, edited.get(index)) for index in old)
        yield from ((None, index) for index in new if index not in edited.values())


def _similar_pairs(old: dict[int, set[str]], new: dict[int, set[str]]) -> dict[int, int]:
    """Pair items that share at least half of their values, the most similar first and without changing the order."""
    if len(old) * len(new) > PAIRS_MAX:
        return dict(zip(old, new, strict=False))
    scores = [(len(old[i] & new[j]) / max(min(len(old[i]), len(new[j])), 1), i, j) for i in old for j in new]
    pairs: dict[int, int] = {}
    for score, i, j in sorted(scores, key=lambda each: -each[0]):
        if score >= 0.5 and all((i - other) * (j - pairs[other]) > 0 for other in pairs):
            pairs[i] = j
    return pairs


def _leaves(value: Any, path: str = "") -> set[str]:
    if isinstance(value, dict):
        return {leaf for key, child in value.items() for leaf in _leaves(child, f"{path}.{key}")}
    if isinstance(value, list):
        return {leaf for child in value for leaf in _leaves(child, path)}
    return {f"{path}={value!r}"}


def _label(item: Any) -> str:
    value = next((item[key] for key in _LABEL_KEYS if dig(item, key)), item)
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False, sort_keys=True)
    return text if len(text) <= _LABEL_CHARS_MAX else f"{text[: _LABEL_CHARS_MAX - 1]}…"
