"""Predicts a write to an object that an earlier call of a plan changes, which the server cannot dry-run.

The object's managedFields tell which lists are merged by key. A prediction is only shown and signed: at the call's turn
the server computes the result, and nothing is written unless the two agree.
"""

import json
from copy import deepcopy
from typing import Any

from adapters.kubernetes.connection.requests import Request, Verb
from adapters.kubernetes.objects.fields import ITEM_KEYS, Object, dig, matches
from adapters.kubernetes.objects.managed_fields import find_member
from remit import ErrorCode, Rejected


def predict(current: Object, request: Request) -> Object:
    """Return the object after the request, without the server's defaults. Raises Rejected if a patch does not fit."""
    entries = current["metadata"].get("managedFields") or []
    result = deepcopy(current)
    try:
        if request.verb is Verb.APPLY:
            applied = [each for each in entries if (each["manager"], each["operation"]) == (request.manager, "Apply")]
            others = [each for each in entries if each not in applied]
            _prune(result, request.body, _field_tree(applied), _field_tree(others))
        if request.verb is Verb.JSON:
            for operation in request.body:
                result = _run_operation(result, operation)
        else:
            result = _merge(result, request.body, _field_tree(entries), request.verb)
        if not all(result["metadata"].get(key) == current["metadata"].get(key) for key in ("name", "namespace")):
            raise Rejected(ErrorCode.INVALID, "A patch cannot change an object's name or namespace.")
    except LookupError, TypeError, ValueError, AttributeError:
        raise Rejected(
            ErrorCode.INVALID, "The change does not fit the object as the plan's earlier calls leave it."
        ) from None
    return result


def _field_tree(entries: list[Object]) -> Object:
    def add(tree: Object, fields: Object) -> None:
        for member, children in fields.items():
            add(tree.setdefault(member, {}), children or ({".": {}} if member.startswith("k:") else {}))

    tree: Object = {}
    for entry in entries:
        add(tree, entry.get("fieldsV1") or {})
    return tree


def _prune(current: Any, manifest: Any, applied: Object, others: Object) -> None:
    """Remove what Remit applied before, the manifest omits, and no one else owns."""
    for member, children in applied.items():
        place = find_member(current, member)
        if place is None:
            continue
        sent = find_member(manifest, member)
        is_shared = "." in others.get(member, {}) if member.startswith("k:") else member in others
        if sent is None and not is_shared and member != "f:metadata":
            del current[place]
        else:
            _prune(current[place], None if sent is None else manifest[sent], children, others.get(member, {}))


def _merge(current: Any, patch: Any, tree: Object | None, verb: Verb) -> Any:
    if isinstance(patch, list) and isinstance(current, list) and verb is not Verb.MERGE:
        return _merge_lists(current, patch, _guessed_tree(current) if tree is None else tree, verb)
    if not isinstance(patch, dict):
        return patch
    directives = {key: patch[key] for key in patch if key.startswith("$") and verb is Verb.STRATEGIC}
    is_atomic = verb is Verb.APPLY and tree == {}
    if directives.get("$patch") == "delete":
        return {}
    merged = dict(current) if isinstance(current, dict) and not is_atomic and "$patch" not in directives else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        elif key not in directives:
            merged[key] = _merge(merged.get(key), value, (tree or {}).get(f"f:{key}"), verb)
    for directive, values in directives.items():
        name, _, key = directive.partition("/")
        if name == "$retainKeys":
            merged = {key: value for key, value in merged.items() if key in values}
        elif name == "$deleteFromPrimitiveList" and key in merged:
            merged[key] = [item for item in merged[key] if item not in values]
    return merged


def _guessed_tree(items: list[Any]) -> Object:
    """Return the members of a list that has no owner. Most lists whose items have names are merged by them."""
    key = next((key for key in ITEM_KEYS if all(dig(item, key) for item in items)), None)
    return {f"k:{json.dumps({key: item[key]})}": {} for item in items} if key else {}


def _merge_lists(current: list[Any], patch: list[Any], tree: Object, verb: Verb) -> list[Any]:
    member = next((member for member in tree if member.startswith(("k:", "v:"))), None)
    if member is None or {"$patch": "replace"} in patch:
        return [item for item in patch if item != {"$patch": "replace"}]
    keys = list(json.loads(member[2:])) if member.startswith("k:") else []

    def member_of(item: Any) -> str:
        if not keys:
            return f"v:{json.dumps(item)}"
        return "k:" + json.dumps({key: item[key] for key in keys if key in item}, separators=(",", ":"))

    sent: list[tuple[int | None, Any]] = []
    touched = set()
    for item in patch:
        index = find_member(current, member_of(item))
        touched.add(index)
        if dig(item, "$patch") != "delete":
            old = None if index is None else current[index]
            fields = None if old is None else tree.get(member_of(old))
            sent.append((index, _merge(old, item, fields, verb)))
    kept = [(index, item) for index, item in enumerate(current) if index not in touched]
    return _interleave(kept, sent, verb)


def _interleave(kept: list[tuple[int, Any]], sent: list[tuple[int | None, Any]], verb: Verb) -> list[Any]:
    """Order items as the server does: an apply puts a new item after its untouched neighbors, a patch before them."""
    merged: list[Any] = []
    for position, (index, item) in enumerate(sent):
        if index is None and verb is Verb.APPLY:
            index = next(
                (later for later, _ in sent[position:] if later is not None), len(kept) + len(sent) + len(merged)
            )
        while kept and index is not None and kept[0][0] < index:
            merged.append(kept.pop(0)[1])
        merged.append(item)
    return merged + [item for _, item in kept]


def _run_operation(document: Object, operation: Object) -> Object:
    """Run one operation of RFC 6902."""
    root = {"": document}
    name = operation["op"]
    value = operation.get("value")
    if name in ("copy", "move"):
        source, key = _resolve(root, operation["from"])
        value = deepcopy(source[key]) if name == "copy" else source.pop(key)
    parent, key = _resolve(root, operation["path"])
    if name == "test" and not matches(parent[key], value):
        raise ValueError("the test failed")
    if name == "remove" or (name == "replace" and isinstance(parent, list)):
        del parent[key]
    if name in ("add", "replace", "copy", "move"):
        if isinstance(parent, list):
            parent.insert(key, deepcopy(value))
        else:
            parent[key] = deepcopy(value)
    return root[""]


def _resolve(root: Object, pointer: str) -> tuple[Any, Any]:
    parent: Any = None
    key: Any = None
    for part in pointer.split("/"):
        parent = root if parent is None else parent[key]
        key = part.replace("~1", "/").replace("~0", "~")
        if isinstance(parent, list):
            key = len(parent) if key == "-" else int(key)
    return parent, key
