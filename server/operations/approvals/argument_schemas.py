"""Follows the references and alternatives in the JSON schema of a tool's arguments."""

from collections.abc import Mapping
from typing import Any

_Schema = Mapping[str, Any]


def schema_alternatives(node: object, schema: _Schema) -> list[_Schema]:
    """Return the schemas of which a value must match one."""
    node = _resolve_reference(node, schema)
    options = node.get("anyOf") or node.get("oneOf") or [{}]
    return [{**node, **_resolve_reference(each, schema)} for each in options]


def _resolve_reference(node: object, schema: _Schema) -> _Schema:
    """Follow a local reference. A boolean schema, or any other kind of reference, counts as allowing everything."""
    if isinstance(node, Mapping) and "$ref" in node:
        names, node = node["$ref"].removeprefix("#/").split("/"), schema
        for name in names:
            node = node.get(name) if isinstance(node, Mapping) else None
    return node if isinstance(node, Mapping) else {"additionalProperties": True}
