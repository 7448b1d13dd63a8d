"""Lets a published input schema accept null for optional arguments.

Clients that convert schemas to OpenAI's strict form make every argument required, so null is their only way to omit
one. The tools treat such a null as omitted.
"""

from collections.abc import Mapping
from typing import Any


def with_nullable_options(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return the object schema with null allowed for each property that is neither required nor has a default."""
    required = schema.get("required", ())
    properties = {
        name: value if name in required or value.get("default") is not None else nullable(value)
        for name, value in schema.get("properties", {}).items()
    }
    return {**schema, "properties": properties}


def nullable(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return a schema that also accepts null, without a union where a list of types is enough."""
    if {"type": "null"} in schema.get("anyOf", ()):
        return dict(schema)
    if schema.keys() & {"$ref", "const", "anyOf", "oneOf", "allOf", "not"}:
        description = {key: value for key, value in schema.items() if key == "description"}
        rules = {key: value for key, value in schema.items() if key != "description"}
        return {"anyOf": [rules, {"type": "null"}], **description}
    widened = dict(schema)
    if types := schema.get("type"):
        widened["type"] = list(dict.fromkeys([*([types] if isinstance(types, str) else types), "null"]))
    if None not in schema.get("enum", [None]):
        widened["enum"] = [*schema["enum"], None]
    return widened
