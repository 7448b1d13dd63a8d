"""ACF fields and custom taxonomies in the rows, schemas and requests of the REST API. No I/O."""

from collections.abc import Mapping
from typing import Any, Final

from execution.articles.ports.custom_fields import ACF, TERMS, Schema, choices_of, empty_value, is_empty, types_of

_NOT_CUSTOM_TAXONOMIES: Final = ("categories", "tags", "meta", "acf")
_LIMITS: Final = ("required", "description", "format", "minimum", "maximum", "maxLength", "maxItems")


def added_values(row: Mapping[str, Any]) -> dict[str, Any]:
    """Return a post's ACF values and term IDs. PHP writes an empty `acf` as a list."""
    acf = row.get("acf")
    values = {ACF + key: value for key, value in acf.items()} if isinstance(acf, dict) else {}
    for key, value in row.items():
        if key not in _NOT_CUSTOM_TAXONOMIES and isinstance(value, list) and all(type(each) is int for each in value):
            values[TERMS + key] = value
    return values


def added_schemas(properties: Mapping[str, Schema]) -> dict[str, Schema]:
    """Return the ACF fields and custom taxonomies among the properties of a post type."""
    acf = properties.get("acf", {}).get("properties") or {}
    schemas = {ACF + key: schema for key, schema in acf.items() if schema}
    for key, schema in properties.items():
        holds_ids = isinstance(schema, dict) and schema.get("items") == {"type": "integer"}
        if holds_ids and key not in _NOT_CUSTOM_TAXONOMIES and not schema.get("readonly"):
            schemas[TERMS + key] = schema
    return schemas


def writable_value(value: Any, schema: Schema) -> Any:
    """ACF does not accept all that it returns, such as an empty string for a number, so an undo cannot just send it."""
    if is_empty(value):
        return empty_value(schema)
    if isinstance(value, dict):
        members = schema.get("properties") or {}
        return {key: writable_value(each, members[key]) if key in members else each for key, each in value.items()}
    if isinstance(value, list):
        return [writable_value(each, schema.get("items") or {}) for each in value]
    return value


def describe_acf_field(schema: Schema) -> dict[str, Any]:
    """Tell an agent what a field takes."""
    described = {name: schema[name] for name in _LIMITS if schema.get(name)}
    if choices := choices_of(schema):
        return {"type": "choice", "choices": choices, **described}
    members = schema.get("properties") or (schema.get("items") or {}).get("properties")
    if members:
        described["members"] = {key: describe_acf_field(each) for key, each in members.items()}
    return {"type": " or ".join(sorted(types_of(schema))), **described}
