"""Finds the arguments of a call that the tool's schema allows but does not declare.

Most servers ignore them, so `dryRun: true` would mislead an approver about a tool that has no such option.
"""

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

_DEPTH_MAX: Final = 16
_COMBINATIONS: Final = ("allOf", "anyOf", "oneOf")
_CONDITIONS: Final = ("then", "else")

Schema = Mapping[str, Any]


def split_undeclared(schema: Schema, arguments: Mapping[str, Any]) -> tuple[dict[str, Any], list[str]]:
    """Return a copy with only the declared arguments, and the dotted paths of the others."""
    paths: list[str] = []

    def declared(value: Any, schemas: list[Any], path: tuple[str, ...]) -> Any:
        if not isinstance(value, dict | list) or len(path) > _DEPTH_MAX:
            return value
        parts = list({id(part): part for each in schemas for part in _alternatives(schema, each, set())}.values())
        if isinstance(value, list):
            items = [part["items"] for part in parts if isinstance(part.get("items"), dict)]
            return [declared(each, items, (*path, str(at))) for at, each in enumerate(value)] if items else value
        # A nested object without listed properties is free-form, but a tool without any takes no arguments.
        if not any(part.get("properties") if path else "properties" in part for part in parts):
            return value
        kept = {}
        for name, member in value.items():
            if own := [each for part in parts for each in _member_schemas(part, name)]:
                kept[name] = declared(member, own, (*path, name))
            else:
                paths.append(".".join((*path, name)))
        return kept

    return declared(dict(arguments), [schema], ()), paths


def _alternatives(root: Schema, schema: Any, seen: set[int]) -> Iterator[Schema]:
    """Yield a schema and all those that it refers to or combines."""
    if not isinstance(schema, dict) or id(schema) in seen:
        return
    seen.add(id(schema))
    yield schema
    inner = [each for key in _COMBINATIONS if isinstance(schema.get(key), list) for each in schema[key]]
    for each in (*inner, *map(schema.get, _CONDITIONS), _referenced(root, schema.get("$ref"))):
        yield from _alternatives(root, each, seen)


def _referenced(root: Schema, reference: object) -> Any:
    """A reference that is not a local pointer could declare anything."""
    if not isinstance(reference, str):
        return None
    with suppress(LookupError, TypeError, ValueError):
        if reference == "#" or reference.startswith("#/"):
            found: Any = root
            for part in reference.split("/")[1:]:
                found = found[int(part) if isinstance(found, list) else part.replace("~1", "/").replace("~0", "~")]
            return found
    return {"additionalProperties": True}


def _member_schemas(schema: Schema, name: str) -> Iterator[Any]:
    if name in schema.get("properties", ()):
        yield schema["properties"][name]
        return
    for pattern, member in schema.get("patternProperties", {}).items():
        try:
            matches = bool(re.search(pattern, name))
        except re.error:
            matches = True
        if matches:
            yield member
    other = schema.get("additionalProperties")
    if other is True or isinstance(other, dict):  # an empty schema allows any value
        yield other
