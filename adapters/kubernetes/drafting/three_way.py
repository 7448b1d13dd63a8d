"""Computes the patch of a client-side `kubectl apply` from the previous manifest, the new one and the stored object."""

from typing import Any

from adapters.kubernetes.drafting.merge_rules import MergeRules
from adapters.kubernetes.objects.fields import Object, dig


def three_way_patch(previous: Any, manifest: Any, live: Any, rules: MergeRules, *, replaces_items: bool) -> Any:
    """Return a patch that sets the manifest's fields, and removes those that only the previous manifest has.

    With `replaces_items`, an item such as a variable or a port also replaces the stored one of the same name.
    """
    if _are_lists(manifest, live) and rules.item_key:
        return _patch_items(previous, manifest, live, rules, replaces_items=replaces_items)
    if not (isinstance(manifest, dict) and isinstance(live, dict)):
        return manifest
    previous = previous if isinstance(previous, dict) else {}
    patch: Object = {key: None for key in previous if key in live and key not in manifest}
    for key, value in manifest.items():
        child = rules.child(key)
        patch[key] = three_way_patch(previous.get(key), value, live.get(key), child, replaces_items=replaces_items)
        is_set = child.merges_items and not child.item_key and _are_lists(previous.get(key), value, live.get(key))
        if is_set and (removed := [each for each in previous[key] if each not in value]):
            patch[f"$deleteFromPrimitiveList/{key}"] = removed
    kept = sorted(key for key, value in manifest.items() if value is not None)
    if rules.has_alternatives and kept:
        patch["$retainKeys"] = kept
    return patch


def claimed_part(previous: Any, manifest: Any, live: Any, rules: MergeRules) -> Any:
    """Return the manifest without the fields that only repeat a stored value which the previous manifest did not set.

    An object that was read has defaults, assigned values and other tools' fields. If they were recorded as applied,
    the next `kubectl apply` would remove them.
    """
    if _are_lists(manifest, live) and _has_unique_keys(manifest, rules) and _has_unique_keys(live, rules):
        key = rules.item_key
        old, now = _by_key(previous, key), _by_key(live, key)
        return [
            {key: item[key]} | claimed_part(old.get(item[key]), item, now.get(item[key]), rules.item())
            for item in manifest
            if item[key] in old or item != now.get(item[key])
        ]
    if not (isinstance(manifest, dict) and isinstance(live, dict)):
        return manifest
    previous = previous if isinstance(previous, dict) else {}
    return {
        key: claimed_part(previous.get(key), value, live.get(key), rules.child(key))
        for key, value in manifest.items()
        if key in previous or value != live.get(key)
    }


def _patch_items(
    previous: Any, manifest: list[Any], live: list[Any], rules: MergeRules, *, replaces_items: bool
) -> Any:
    if not (_has_unique_keys(manifest, rules) and _has_unique_keys(live, rules)):
        # The server would merge two items with one key, such as the TCP and the UDP port 53, into each other.
        return [*manifest, {"$patch": "replace"}]
    key = rules.item_key
    old, new, now = (_by_key(items, key) for items in (previous, manifest, live))
    if replaces_items and not rules.item().has_merged_lists:
        names = [item.get("name") for item in manifest]
        old |= {name: item for name, item in now.items() if name in new or item.get("name") in names}
    changed = [
        three_way_patch(old.get(name), item, now.get(name), rules.item(), replaces_items=replaces_items)
        for name, item in new.items()
    ]
    return changed + [{key: name, "$patch": "delete"} for name in old if name in now and name not in new]


def _are_lists(*values: Any) -> bool:
    return all(isinstance(value, list) for value in values)


def _has_unique_keys(items: list[Any], rules: MergeRules) -> bool:
    return bool(rules.item_key) and len(_by_key(items, rules.item_key)) == len(items)


def _by_key(items: Any, key: str) -> dict[Any, Object]:
    items = items if isinstance(items, list) else []
    return {item[key]: item for item in items if isinstance(dig(item, key), str | int)}
