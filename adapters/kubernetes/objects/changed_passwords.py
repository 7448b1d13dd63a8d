"""Keeps the secrets of a changed object off the page, and out of the saved copy unless the undo needs them."""

from operator import eq
from typing import Any, Final

from adapters.kubernetes.objects.fields import ITEM_KEYS, Object, item_key_of
from adapters.kubernetes.objects.passwords import Route, field_name, field_route, mask_value
from remit import CREDENTIAL_MASK

NEW_VALUE_MASK: Final = f"{CREDENTIAL_MASK} (new value)"


def masked_sides(old: Object | None, new: Object | None) -> tuple[Any, Any]:
    """Mask an object before and after a write. A secret that differs is marked, so that the diff shows its field."""
    masked_old, earlier = _masked(old)
    masked_new, later = _masked(new)
    if old is None or earlier == later:
        return masked_old, masked_new
    known = set(earlier)
    are_kept = map(eq, earlier, later) if len(earlier) == len(later) else (each in known for each in later)
    return masked_old, mask_value(new, mask=lambda _: CREDENTIAL_MASK if next(are_kept) else NEW_VALUE_MASK)


def _masked(content: Object | None) -> tuple[Any, list[str]]:
    found = []

    def mask(secret: str) -> str:
        found.append(secret)
        return CREDENTIAL_MASK

    return mask_value(content, mask=mask), found


def without_unchanged_secrets(old: Any, new: Any, name: str = "", route: Route = ()) -> tuple[Any, Any]:
    """Remove each field that has a secret and is the same on both sides. An undo leaves such a field as it finds it."""
    if isinstance(old, dict) and isinstance(new, dict):
        before, after = dict(old), dict(new)
        for key in (old.keys() & new.keys()) - set(ITEM_KEYS):
            label = field_name(old, key, name)
            inner = field_route(old, key, route)
            before[key], after[key] = without_unchanged_secrets(old[key], new[key], label, inner)
            if old[key] == new[key] and mask_value(before[key], label, route=inner) != before[key]:
                del before[key], after[key]
        return before, after
    item_key = item_key_of([old, new])
    if item_key is None:
        return old, new
    old_items, new_items = ({str(item[item_key]): item for item in items} for items in (old, new))
    for key in old_items.keys() & new_items.keys():
        old_items[key], new_items[key] = without_unchanged_secrets(old_items[key], new_items[key], name, (*route, 0))
    return list(old_items.values()), list(new_items.values())


def like_saved(live: Any, before: Any, after: Any, name: str = "", route: Route = ()) -> Any:
    """Remove from a live object the fields that `without_unchanged_secrets` has left out of its saved copies."""
    if all(isinstance(each, dict) for each in (live, before, after)):
        labels = {key: field_name(live, key, name) for key in live}
        routes = {key: field_route(live, key, route) for key in live}
        return {
            key: like_saved(value, before.get(key), after.get(key), labels[key], routes[key])
            for key, value in live.items()
            if key in before or key in after or mask_value(value, labels[key], route=routes[key]) == value
        }
    item_key = item_key_of([live, before, after])
    if item_key is None:
        return live
    old, new = ({item[item_key]: item for item in items} for items in (before, after))
    return [like_saved(item, old.get(item[item_key]), new.get(item[item_key]), name, (*route, 0)) for item in live]
