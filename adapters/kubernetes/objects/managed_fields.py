"""Reads and writes `metadata.managedFields`, the cluster's record of which tool owns which field."""

import json
from collections.abc import Iterable, Iterator
from typing import Any, Final, NamedTuple

from adapters.kubernetes.objects.fields import MISSING, Object, child_path, dig

APPLY: Final = "Apply"
UPDATE: Final = "Update"
Path = tuple[str, ...]
"""A field, as members such as `f:spec` for a key, `k:{"name":"web"}` for a list item, or `v:"a"` for a set's value."""


class Owner(NamedTuple):
    """Identifies one entry. The server keeps one for each API version of an update, but only one for an apply."""

    manager: str
    operation: str
    subresource: str = ""
    api_version: str = ""

    @classmethod
    def of(cls, entry: Object) -> Owner:
        api_version = entry.get("apiVersion", "") if entry["operation"] == UPDATE else ""
        return cls(entry.get("manager", ""), entry["operation"], entry.get("subresource", ""), api_version)


def entries_of(stored: Object | None) -> list[Object]:
    return dig(stored, "metadata", "managedFields") or []


def owned_paths(entries: Iterable[Object]) -> dict[Owner, set[Path]]:
    """Return each owner's fields."""
    return {Owner.of(entry): set(_paths(entry.get("fieldsV1") or {}, ())) for entry in entries}


def with_paths(entry: Object, paths: Iterable[Path]) -> Object:
    """Return the entry with exactly these fields."""
    return entry | {"fieldsType": "FieldsV1", "fieldsV1": _tree(paths)}


def value_at(stored: Any, path: Path) -> Any:
    """Return the field's value, or MISSING."""
    for member in path:
        place = find_member(stored, member)
        if place is None:
            return MISSING
        stored = stored[place]
    return stored


def find_member(container: Any, member: str) -> Any:
    """Return the key or index of a member, or None."""
    prefix, _, text = member.partition(":")
    if prefix == "f":
        return text if isinstance(container, dict) and text in container else None
    if prefix not in ("k", "v") or not isinstance(container, list):
        return None
    wanted = json.loads(text)
    for index, item in enumerate(container):
        # A manifest may omit a key that has a default, such as a port's protocol.
        if item == wanted if prefix == "v" else all(item.get(key, wanted[key]) == wanted[key] for key in wanted):
            return index
    return None


def manifest_of(stored: Object, paths: Iterable[Path]) -> Object:
    """Return the manifest that sets these fields to their stored values."""
    manifest: Object = _extract(stored, _tree(paths))
    identity = {key: stored["metadata"][key] for key in ("name", "namespace") if key in stored["metadata"]}
    metadata = manifest.get("metadata", {}) | identity
    return manifest | {"apiVersion": stored["apiVersion"], "kind": stored["kind"], "metadata": metadata}


def path_text(path: Path) -> str:
    """Spell the field as approval pages do."""
    text = ""
    for member in path:
        prefix, _, name = member.partition(":")
        if prefix == "f":
            text = child_path(text, name)
        elif prefix == "k":
            key, value = next(iter(json.loads(name).items()))
            text += f"[{key}={value}]"
        else:
            text += f"[{name}]"
    return text


def _paths(tree: Object, path: Path) -> Iterator[Path]:
    if path and (not tree or "." in tree):
        yield path
    for member, children in tree.items():
        if member != ".":
            yield from _paths(children, (*path, member))


def _tree(paths: Iterable[Path]) -> Object:
    tree: Object = {}
    for path in sorted(paths, reverse=True):  # a field comes after those inside it
        node = tree
        for member in path:
            node = node.setdefault(member, {})
        if node:
            node["."] = {}
    return tree


def _extract(value: Any, tree: Object) -> Any:
    if not tree or not isinstance(value, dict | list):
        return value
    found = {place: member for member in tree if (place := find_member(value, member)) is not None}
    if isinstance(value, dict):
        return {key: _extract(value[key], tree[member]) for key, member in found.items()}
    return [_extract_item(value[index], found[index], tree[found[index]]) for index in sorted(found)]


def _extract_item(item: Any, member: str, tree: Object) -> Any:
    if not member.startswith("k:"):
        return item
    keys = {key: item[key] for key in json.loads(member[2:]) if key in item}
    fields = _extract(item, tree) if tree else {}
    # A key with a default, such as a port's protocol, is sent only if the owner has set it.
    return fields if fields.keys() & keys.keys() else keys | fields
