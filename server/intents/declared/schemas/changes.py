"""Decides whether a call can still be made after its server has changed the tool's schemas."""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any, Final

from execution.core.events import canonical
from server.intents.declared.schemas.fields import schema_fields
from server.intents.declared.schemas.json_schema import JsonSchema

_NO_DEFAULT: Final = object()
_UNORDERED_KEYWORDS: Final = ("required", "enum", "type", "anyOf", "oneOf", "allOf")
_NAME: Final = re.compile(r"[^\W\d][\w.:/-]*")


def fits_both_schemas(reviewed: Mapping[str, Any], arguments: Any, current: Mapping[str, Any]) -> bool:
    """Whether arguments that the reviewed schema allowed are valid under the current one, and still mean the same.

    They may not if a property is gone, a default has changed, or a new switch is on by default.
    """
    try:
        JsonSchema("input_schema", json.dumps(current), trusts_defaults=True).validated(arguments)
        return _keeps_meaning(reviewed, current)
    except ValueError, RecursionError:
        return False


def keeps_arguments(reviewed: Mapping[str, Any], current: Mapping[str, Any], names: Collection[str] | None) -> bool:
    """Whether calls with these arguments, or with any, still fit, as far as that can be told without their values."""
    try:
        before = schema_fields(reviewed)
        now = schema_fields(current)
        if not _keeps_meaning(reviewed, current):
            return False
    except ValueError, RecursionError:
        return False
    for path, field in now.items():
        earlier = before.get(path)
        is_newly_required = field.is_required and path[:-1] in before and not (earlier and earlier.is_required)
        if path and names is not None and path[0] not in names:
            if len(path) == 1 and is_newly_required:
                return False
            continue
        is_given = names is not None and len(path) == 1
        if (is_newly_required and not is_given) or (earlier and not field.includes(earlier)):
            return False
    return True


def keeps_results(reviewed: Mapping[str, Any] | None, current: Mapping[str, Any] | None) -> bool:
    """Whether every field of the reviewed output schema is still returned, with the same kind of value."""
    if reviewed is None or reviewed == current:
        return True
    try:
        before = schema_fields(reviewed)
        now = schema_fields(current or {})
    except ValueError:
        return False
    return all(
        path in now and earlier.includes(now[path]) and (now[path].is_required or not earlier.is_required)
        for path, earlier in before.items()
    )


def in_reviewed_order(reviewed: Any, current: Any, keyword: str = "") -> Any:
    """Return the current schema, with the reviewed order wherever only the order differs.

    A server that builds part of a schema from a set orders it differently at each start: the default
    `"status,summary"` becomes `"summary,status"`.
    """
    if isinstance(reviewed, Mapping) and isinstance(current, Mapping):
        return {name: in_reviewed_order(reviewed.get(name), member, name) for name, member in current.items()}
    if keyword == "default":
        names = _set_of_names(current)
        return reviewed if names and names == _set_of_names(reviewed) else current
    if not (isinstance(reviewed, list) and isinstance(current, list) and len(reviewed) == len(current)):
        return current
    if keyword in _UNORDERED_KEYWORDS and sorted(map(canonical, reviewed)) == sorted(map(canonical, current)):
        return reviewed
    return list(map(in_reviewed_order, reviewed, current))


def _set_of_names(default: Any) -> tuple[type, set[str]] | None:
    """Return None unless a list, or a text with commas, could be a set. In `[640, 480]`, the position has a meaning."""
    members = default
    if isinstance(default, str):
        members = [part.strip() for part in default.split(",")]
    if not isinstance(members, list) or not all(isinstance(each, str) and _NAME.fullmatch(each) for each in members):
        return None
    if len(set(members)) < len(members):
        return None
    return type(default), set(members)


def _keeps_meaning(reviewed: Mapping[str, Any], current: Mapping[str, Any]) -> bool:
    before = dict(_defaults(reviewed))
    now = dict(_defaults(in_reviewed_order(reviewed, current)))
    is_kept = all(path in now and now[path] == default for path, default in before.items())
    return is_kept and not any(now[path] is True for path in now.keys() - before.keys())


def _defaults(schema: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield every declared property with its default."""
    members = schema.items() if isinstance(schema, Mapping) else enumerate(schema) if isinstance(schema, list) else ()
    for name, member in members:
        if path[-1:] == ("properties",):
            yield (*path, str(name)), member.get("default", _NO_DEFAULT) if isinstance(member, dict) else _NO_DEFAULT
        elif name in ("default", "const", "enum", "examples"):
            continue
        yield from _defaults(member, (*path, str(name)))
