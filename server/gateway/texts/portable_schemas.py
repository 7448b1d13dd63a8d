"""Gives a tool's input schema a form that the APIs of Anthropic, OpenAI and Google all accept.

One schema that an API refuses fails the whole request, and clients convert schemas with little care. So each schema
gets one type and only that type's keywords, or is an `anyOf` of such schemas. Arrays have `items`, required names are
declared, and only strings have an `enum`.

Only the published list changes. Arguments are checked against the original schema, and are sent as they came.
"""

import json
from collections.abc import Mapping
from typing import Any, Final

from server.gateway.texts.flat_schemas import Schema, flat_schema, with_note

_OF_NUMBERS: Final = ("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "format")
_KEYWORDS: Final[Mapping[str, tuple[str, ...]]] = {
    "string": ("minLength", "maxLength", "pattern", "format"),
    "number": _OF_NUMBERS,
    "integer": _OF_NUMBERS,
    "boolean": (),
    "object": (
        *("properties", "required", "additionalProperties", "patternProperties", "propertyNames"),
        *("minProperties", "maxProperties", "dependentRequired", "dependentSchemas", "dependencies"),
    ),
    "array": ("items", "prefixItems", "minItems", "maxItems", "uniqueItems", "contains", "minContains", "maxContains"),
    "null": (),
}
_RULES: Final = frozenset({"type", "enum", "const", "anyOf"}).union(*_KEYWORDS.values())
_PARTS: Final = frozenset({"properties", "patternProperties", "additionalProperties", "required", "items"})
_TYPE_NAMES: Final = {str: "string", float: "number", int: "integer", bool: "boolean", dict: "object", list: "array"}
_ANY_VALUE: Final[Schema] = {
    "anyOf": [
        {"type": name, "items": {}} if name == "array" else {"type": name} for name in _KEYWORDS if name != "integer"
    ]
}
_SHORT_TYPES: Final = [[name, "null"] for name in ("string", "number", "integer", "boolean")]
_SHORT_RULES: Final = frozenset({"type", "maxLength", "pattern", "minimum", "maximum"})
"""Clients convert a simple value or null with only these keywords correctly, and an `anyOf` would be longer."""


def portable_schema(schema: Mapping[str, Any]) -> Schema:
    """Return the form of the schema to publish."""
    return _typed(flat_schema(schema))


def _typed(schema: Schema) -> Schema:
    if schema.get("type") in _SHORT_TYPES and schema.keys() & _RULES <= _SHORT_RULES:
        return schema
    annotations = {key: value for key, value in schema.items() if key not in _RULES}
    rules = {key: value for key, value in schema.items() if key in _RULES}
    if not rules:
        return _ANY_VALUE | annotations
    types = _likely_types(rules) or list(_KEYWORDS)
    if "number" in types:
        types = [name for name in types if name != "integer"]
    choices = _distinct([choice for name in types for choice in _choices_of_type(rules, name, {})])
    if len(choices) != 1:
        return ({"anyOf": choices} if choices else _ANY_VALUE) | annotations
    typed = choices[0] | annotations
    if choices[0].get("description") != typed.get("description"):
        return with_note(typed, choices[0].get("description", ""))
    return typed


def _declared_types(schema: Schema) -> list[str]:
    named = schema.get("type", [])
    return [name for name in _KEYWORDS if name in (named if isinstance(named, list) else [named])]


def _likely_types(schema: Schema) -> list[str]:
    """Return the types that the schema is meant for, or none if it is meant for all."""
    if declared := _declared_types(schema):
        return declared
    if values := _listed_values(schema):
        return list(dict.fromkeys(map(_type_of, values)))
    of_branches = [_likely_types(branch) for branch in schema.get("anyOf", ())]
    if of_branches and all(of_branches):
        return list(dict.fromkeys(name for types in of_branches for name in types))
    return [name for name, keyword in (("object", "properties"), ("array", "items")) if keyword in schema]


def _choices_of_type(schema: Schema, name: str, outer_properties: Schema) -> list[Schema]:
    """Return schemas that together accept the schema's values of one type.

    outer_properties: those of the object whose `anyOf` has this schema.
    """
    declared = _declared_types(schema) or list(_KEYWORDS)
    if name == "number" and name not in declared:
        name = "integer"
    if name not in declared and not (name == "integer" and "number" in declared):
        return []
    own: dict[str, Any] = {"type": name}
    own |= {key: value for key, value in schema.items() if key in _KEYWORDS[name] or key not in _RULES}
    if (values := _listed_values(schema)) is not None:
        return _choices_among(values, _with_typed_parts(own, outer_properties))
    if "anyOf" not in schema:
        return [_with_typed_parts(own, outer_properties)]
    properties = outer_properties | own.get("properties", {})
    branches = _distinct([choice for each in schema["anyOf"] for choice in _choices_of_type(each, name, properties)])
    if branches and own.keys() & _PARTS:  # a copy of these in each branch would multiply the size
        return [_with_typed_parts(own, outer_properties) | {"anyOf": branches}]
    return [own | branch for branch in branches]


def _choices_among(values: list[Any], schema: Schema) -> list[Schema]:
    """Google accepts only strings in an `enum`, and no empty one. Other values are named in the description."""
    name = schema["type"]
    fitting = ("integer", "number") if name in ("integer", "number") else (name,)
    values = [value for value in values if _type_of(value) in fitting]
    if name == "string":
        choices = [schema | {"enum": [value for value in values if value]}] if any(values) else []
        return [*choices, {"type": name, "maxLength": 0}] if "" in values else choices
    if not values:
        return []
    if name == "null":
        return [schema]
    if name in ("integer", "number"):
        schema = schema | {"minimum": min(values), "maximum": max(values)}
    return [with_note(schema, f"Allowed: {json.dumps(values, ensure_ascii=False)[1:-1]}.")]


def _with_typed_parts(schema: Schema, outer_properties: Schema) -> Schema:
    """Rewrite the schemas inside an object's or an array's."""
    typed = dict(schema)
    if schema["type"] == "array":
        typed["items"] = _typed(schema.get("items", {}))
    if "prefixItems" in schema:
        typed["prefixItems"] = [_typed(each) for each in schema["prefixItems"]]
    for keyword in ("properties", "patternProperties"):
        if keyword in schema:
            typed[keyword] = {name: _typed(each) for name, each in schema[keyword].items()}
    others = schema.get("additionalProperties")
    if others and isinstance(others, dict):
        typed["additionalProperties"] = _typed(others)
    for name in schema.get("required", ()):
        if name not in schema.get("properties", {}):
            types = _declared_types(outer_properties.get(name, {}))
            typed.setdefault("properties", {})[name] = _typed({"type": types} if types else {})
    return typed


def _listed_values(schema: Schema) -> list[Any] | None:
    return [schema["const"]] if "const" in schema else schema.get("enum")


def _type_of(value: object) -> str:
    return _TYPE_NAMES.get(type(value), "null")


def _distinct(schemas: list[Schema]) -> list[Schema]:
    return list({json.dumps(schema, sort_keys=True): schema for schema in schemas}.values())
