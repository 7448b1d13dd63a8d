"""Compares and merges JSON values field by field."""

import hashlib
import json
import re
from collections.abc import Iterator
from functools import partial
from typing import Any, Final, NamedTuple

Object = dict[str, Any]
MISSING: Final[Any] = object()
ALLOCATED: Final = "(assigned by the cluster)"
"""Stands for a value that the real write will choose differently from the dry run."""
ITEM_KEYS: Final = ("mountPath", "name", "containerPort", "port")
_PLAIN_KEY: Final = re.compile(r"[\w-]+", re.ASCII)


class Difference(NamedTuple):
    path: str
    before: Any
    after: Any


class Overlap(Exception):
    """Two edits changed the field at `path` in different ways."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self.path = path


def dig(value: Any, *keys: str) -> Any:
    """Return a nested field, or None."""
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def digest(value: Any) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


def child_path(path: str, key: str) -> str:
    if not _PLAIN_KEY.fullmatch(key):
        return f"{path}[{json.dumps(key, ensure_ascii=False)}]"
    return f"{path}.{key}" if path else key


def matches(first: Any, second: Any) -> bool:
    """Whether two values are equal, where ALLOCATED equals any value that is present."""
    if ALLOCATED in (first, second):
        return MISSING not in (first, second)
    if isinstance(first, dict) and isinstance(second, dict):
        return first.keys() == second.keys() and all(matches(first[key], second[key]) for key in first)
    if isinstance(first, list) and isinstance(second, list):
        return len(first) == len(second) and all(map(matches, first, second))
    return _is_same(first, second)


def differences(before: Any, after: Any, path: str = "", *, by_position: bool = True) -> Iterator[Difference]:
    """Yield the smallest fields that differ. List items are matched by name, or else by position if that is allowed."""
    compare = partial(differences, by_position=by_position)
    if _is_same(before, after):
        return
    present = [value for value in (before, after) if value is not MISSING]
    if all(isinstance(value, dict) for value in present) and any(present):
        old = {} if before is MISSING else before
        new = {} if after is MISSING else after
        for key in sorted(old | new):
            yield from compare(old.get(key, MISSING), new.get(key, MISSING), child_path(path, key))
    elif item_key := item_key_of(present):
        old = _by_key(before, item_key)
        new = _by_key(after, item_key)
        if _is_reordered(old, new):
            yield Difference(f"{path} (order)", list(old), list(new))
        for name in old | new:
            yield from compare(old.get(name, MISSING), new.get(name, MISSING), f"{path}[{item_key}={name}]")
    elif by_position and _are_parallel_lists(before, after):
        for index, (old_item, new_item) in enumerate(zip(before, after, strict=True)):
            yield from differences(old_item, new_item, f"{path}[{index}]")
    else:
        yield Difference(path, before, after)


def changed_paths(before: Any, after: Any) -> list[str]:
    """Return the paths of the fields that differ, apart from values that the cluster assigns."""
    return [each.path for each in differences(before, after) if not matches(each.before, each.after)]


def fields_of(changed: list[Difference]) -> tuple[Object, Object]:
    """Return the values by path, before and after."""
    return (
        {each.path: each.before for each in changed if each.before is not MISSING},
        {each.path: each.after for each in changed if each.after is not MISSING},
    )


def carry_over(base: Any, target: Any, live: Any, path: str = "") -> Any:
    """Make the edit from `base` to `target` on `live`, and keep the other edits in `live`. Raises Overlap."""
    if _is_same(base, target) or matches(target, live):
        return live
    if matches(base, live):
        return target
    present = [value for value in (base, target, live) if value is not MISSING]
    if all(isinstance(value, dict) for value in present):
        old: dict[str, Any]
        new: dict[str, Any]
        now: dict[str, Any]
        old, new, now = ({} if value is MISSING else value for value in (base, target, live))
        fields = {
            key: carry_over(old.get(key, MISSING), new.get(key, MISSING), now.get(key, MISSING), child_path(path, key))
            for key in now | old | new
        }
        kept = {key: value for key, value in fields.items() if value is not MISSING}
        return kept if kept or MISSING not in (target, live) else MISSING
    if item_key := item_key_of(present):
        old, new, now = (_by_key(value, item_key) for value in (base, target, live))
        return _carry_over_items(old, new, now, path, item_key) or MISSING
    raise Overlap(path)


def _carry_over_items(base: Object, target: Object, live: Object, path: str, item_key: str) -> list[Any]:
    if _is_reordered(base, target) and _is_reordered(target, live):
        raise Overlap(path)
    items = {}
    for name in live | base | target:
        old, new, now = (each.get(name, MISSING) for each in (base, target, live))
        item_path = f"{path}[{item_key}={name}]"
        is_settled = _is_same(old, new) or matches(old, now) or matches(new, now)
        if MISSING in (old, new, now) and not is_settled:  # an item is added or removed whole
            raise Overlap(item_path)
        items[name] = carry_over(old, new, now, item_path)
    order = list(live)
    position = 0
    for name in target:
        if name not in order:
            order.insert(position, name)
        position = order.index(name) + 1
    return [items[name] for name in order if items[name] is not MISSING]


def _is_same(first: Any, second: Any) -> bool:
    """Python's == alone would take true for 1."""
    return first is second or (first == second and digest(first) == digest(second))


def item_key_of(lists: list[Any]) -> str | None:
    """Return the field that identifies every item in each of the lists."""
    if not (all(isinstance(each, list) for each in lists) and any(lists)):
        return None
    for key in ITEM_KEYS:
        names = [[dig(item, key) for item in each] for each in lists]
        is_named = all(isinstance(name, str | int) for each in names for name in each)
        if is_named and all(len(set(map(str, each))) == len(each) for each in names):
            return key
    return None


def _by_key(items: Any, key: str) -> Object:
    return {} if items is MISSING else {str(item[key]): item for item in items}


def _is_reordered(first: Object, second: Object) -> bool:
    return [name for name in first if name in second] != [name for name in second if name in first]


def _are_parallel_lists(first: Any, second: Any) -> bool:
    if not (isinstance(first, list) and isinstance(second, list) and len(first) == len(second)):
        return False
    return all(isinstance(item, dict) for item in (*first, *second))
