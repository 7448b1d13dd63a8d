"""Rewrites a JSON Schema of any draft as draft 2020-12 without references, `allOf`, `oneOf` or boolean schemas.

The result accepts every value that the original accepts. Where no exact form exists, it accepts more.
"""

import json
import re
import warnings
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import unquote

from server.gateway.texts.nullable import nullable

Schema = dict[str, Any]

DEPTH_MAX: Final = 24
REPEATED_CHARS_MAX: Final = 8_000
"""Once copies of definitions have added this much, further references only name the first copy."""
_MAPS: Final = ("properties", "patternProperties")
_DATA: Final = frozenset({"const", "default", "enum", "example", "examples", "description", "title"})
_CONDITION: Final = frozenset({"if", "then", "else"})
_REWRITTEN: Final = frozenset(
    {*_MAPS, "additionalProperties", "items", "prefixItems", "additionalItems", "allOf", "anyOf", "oneOf"}
)
_REMOVED: Final = frozenset(
    {"id", "definitions", "discriminator", "nullable", "unevaluatedItems", "unevaluatedProperties", "x-mcp-header"}
)
"""`x-mcp-header` concerns the connection to the wrapped server, on which the worker sends those headers."""
_VALUE_TYPES: Final = {"required": list, "examples": list, "deprecated": bool, "readOnly": bool, "writeOnly": bool}
"""Older drafts allow other values for these keywords."""


def flat_schema(schema: Mapping[str, Any]) -> Schema:
    """Return a rewritten copy of the schema."""
    return _Flattener().flatten(schema, schema, ())


def _merged(first: Schema, second: Schema) -> Schema:
    """Combine two flat schemas that both apply. Of two values for one keyword, the first is kept."""
    both = second | first
    for keyword in _MAPS:
        if keyword in first and keyword in second:
            members = dict(first[keyword])
            for name, member in second[keyword].items():
                members[name] = _merged(members.get(name, {}), member)
            both[keyword] = members
    if "required" in first and "required" in second:
        both["required"] = list(dict.fromkeys([*first["required"], *second["required"]]))
    if first.keys() & _CONDITION:  # the parts of two conditions must not be mixed
        both = {key: value for key, value in both.items() if key in first or key not in _CONDITION}
    return both


def with_note(schema: Schema, note: str) -> Schema:
    """Add a sentence to the description, for a rule that the schema can no longer express."""
    return schema | {"description": f"{schema.get('description', '')} {note}".strip()}


class _Flattener:
    def __init__(self) -> None:
        self._first_paths: dict[int, tuple[str, ...]] = {}
        self._enclosing: list[int] = []
        self._repeated_chars = 0

    def flatten(self, schema: Any, root: Mapping[str, Any], path: tuple[str, ...]) -> Schema:
        """`root` is what references start from. `path` has the names of the properties that lead to the schema."""
        if not isinstance(schema, Mapping):
            return {}
        if len(self._enclosing) >= DEPTH_MAX:
            return _outline(schema)
        if "$id" in schema:
            root = schema
        self._first_paths.setdefault(id(schema), path)
        self._enclosing.append(id(schema))
        flat = _own_keywords(schema) | self._members(schema, root, path) | self._elements(schema, root, path)
        if branches := schema.get("anyOf") or schema.get("oneOf"):
            flat["anyOf"] = [self.flatten(each, root, path) for each in branches if each is not False] or [{}]
        if "$ref" in schema:
            flat = _merged(flat, self._referenced(schema["$ref"], root, path))
        for part in schema.get("allOf", ()):
            flat = _merged(flat, self.flatten(part, root, path))
        self._enclosing.pop()
        return _with_declared_null(flat, schema)

    def _members(self, schema: Mapping[str, Any], root: Mapping[str, Any], path: tuple[str, ...]) -> Schema:
        flat: Schema = {}
        for keyword in _MAPS:
            if keyword in schema:
                members = {name: each for name, each in schema[keyword].items() if each is not False}
                flat[keyword] = {name: self.flatten(each, root, (*path, name)) for name, each in members.items()}
        others = schema.get("additionalProperties")
        if not all(map(_is_readable, flat.get("patternProperties", ()))):
            del flat["patternProperties"]
        elif isinstance(others, bool):
            flat["additionalProperties"] = others
        elif others is not None:
            flat["additionalProperties"] = self.flatten(others, root, (*path, "*"))
        return flat

    def _elements(self, schema: Mapping[str, Any], root: Mapping[str, Any], path: tuple[str, ...]) -> Schema:
        """Most clients drop `prefixItems`, so the `items` of a tuple also have to accept its first elements."""
        prefix = schema.get("prefixItems", [])
        rest = schema.get("items")
        if isinstance(rest, list):
            prefix = rest
            rest = schema.get("additionalItems")
        flat: Schema = {}
        choices = [self.flatten(each, root, path) for each in prefix]
        if choices:
            flat["prefixItems"] = list(choices)
        if rest is False or (prefix and schema.get("maxItems", len(prefix) + 1) <= len(prefix)):
            flat["maxItems"] = min(len(prefix), schema.get("maxItems", len(prefix)))
        elif prefix or rest is not None:
            choices.append(self.flatten(rest, root, path))
        if choices:
            flat["items"] = choices[0] if len(choices) == 1 else {"anyOf": choices}
        return flat

    def _referenced(self, reference: object, root: Mapping[str, Any], path: tuple[str, ...]) -> Schema:
        target = _resolve(str(reference), root)
        if not isinstance(target, Mapping):
            return {}
        first_path = self._first_paths.get(id(target))
        if first_path is None:
            return self.flatten(target, root, path)
        if id(target) not in self._enclosing and self._repeated_chars < REPEATED_CHARS_MAX:
            self._repeated_chars += len(json.dumps(target))
            return self.flatten(target, root, path)
        return with_note(_outline(target), f"Same structure as in `{'.'.join(first_path)}`.")


def _resolve(reference: str, root: Any) -> Any:
    """Return what a JSON pointer names, or None for any other reference."""
    start, *steps = unquote(reference).split("/")
    if start != "#":
        return None
    found = root
    try:
        for step in steps:
            name = step.replace("~1", "/").replace("~0", "~")
            found = found[int(name) if isinstance(found, list) else name]
    except LookupError, TypeError, ValueError:
        return None
    return found


def _outline(schema: Mapping[str, Any]) -> Schema:
    return _with_declared_null({"type": schema["type"]} if "type" in schema else {}, schema)


def _with_declared_null(flat: Schema, original: Mapping[str, Any]) -> Schema:
    """Say in JSON Schema's own terms what OpenAPI's `nullable` says."""
    return nullable(flat) if original.get("nullable") is True else flat


def _own_keywords(schema: Mapping[str, Any]) -> Schema:
    """Return the keywords that `_Flattener` does not descend into."""
    own = {
        key: value
        for key, value in schema.items()
        if key not in _REWRITTEN and key not in _REMOVED and not key.startswith("$")
        if isinstance(value, _VALUE_TYPES.get(key, object)) and (key in _DATA or _can_stay(value))
    }
    if (schema.keys() & _CONDITION) - own.keys():
        own = {key: value for key, value in own.items() if key not in _CONDITION}
    for limit, exclusive in (("minimum", "exclusiveMinimum"), ("maximum", "exclusiveMaximum")):
        if isinstance(own.get(exclusive), bool) and own.pop(exclusive) and limit in own:
            own[exclusive] = own.pop(limit)
    if "pattern" in own and not _is_readable(str(own["pattern"])):
        pattern = own.pop("pattern")
        own = with_note(own, f"Must match {pattern}")
    return own


def _can_stay(value: Any) -> bool:
    """Whether a condition or an unknown keyword needs no rewriting. Widening a `not` would narrow its schema."""
    if isinstance(value, list):
        return all(map(_can_stay, value))
    if not isinstance(value, Mapping):
        return True
    is_older_form = isinstance(value.get("items"), list) or any(
        isinstance(value.get(key), bool) for key in ("exclusiveMinimum", "exclusiveMaximum", "required")
    )
    lacks_items = "array" in str(value.get("type")) and "items" not in value
    has_removed_key = any(key.startswith(("$", "x-")) for key in value)
    if is_older_form or lacks_items or has_removed_key or not _is_readable(str(value.get("pattern", ""))):
        return False
    return all(map(_can_stay, value.values()))


def _is_readable(pattern: str) -> bool:
    """OpenAI refuses a pattern that Python cannot compile."""
    try:
        with warnings.catch_warnings(action="ignore"):
            re.compile(pattern)
    except re.error, OverflowError:
        return False
    return True
