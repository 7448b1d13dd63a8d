"""The fields that a site adds to its posts besides meta: those of ACF, and the terms of its own taxonomies.

Proposals and settings name all three kinds by a key. A post's values name them `meta.KEY`, `acf.KEY` and `terms.KEY`,
where a taxonomy's key is its REST base.
"""

from collections.abc import Collection, Mapping
from typing import Any, Final

ACF: Final = "acf."
TERMS: Final = "terms."
Schema = Mapping[str, Any]
"""A field's JSON schema, in the dialect of WordPress."""


def added_field_name(key: str, names: Collection[str]) -> str | None:
    """Return the field that a key means. `acf.KEY` selects an ACF field that shares its key with a taxonomy."""
    candidates = (key,) if key.startswith(ACF) else (TERMS + key, ACF + key)
    return next((name for name in candidates if name in names), None)


def proposed_added_fields(fields: Mapping[str, Any] | None, names: Collection[str]) -> set[str]:
    """Return those of the names that a proposal's fields set."""
    keys = (fields or {}).get("custom_fields", ())
    return {name for key in keys if (name := added_field_name(key, names))}


def only_added_fields(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ACF values and terms among a post's values."""
    return {name: value for name, value in values.items() if name.startswith((ACF, TERMS))}


def added_field_label(name: str) -> str:
    """Name such a field for a person. Return an empty string for any other."""
    if name.startswith(ACF):
        return f"ACF field {name.removeprefix(ACF)}"
    return f"taxonomy {name.removeprefix(TERMS)}" if name.startswith(TERMS) else ""


def types_of(schema: Schema) -> set[str]:
    """Return the JSON types of a value that is not empty."""
    declared = schema.get("type", ())
    return ({declared} if isinstance(declared, str) else set(declared)) - {"null"}


def choices_of(schema: Schema) -> list[str]:
    """Return a field's choices. ACF lists them as those of its items, even if it takes only one."""
    listed = schema.get("enum") or (schema.get("items") or {}).get("enum") or ()
    return list(dict.fromkeys(str(each) for each in listed if each is not None))


def is_empty(value: Any) -> bool:
    """ACF reports a field without a value in any of these ways. Zero is a value."""
    return value is False or value in (None, "", [], {})


def empty_value(schema: Schema) -> bool | str | None:
    """Return what empties an ACF field. Null is the last resort, because it brings back a default value."""
    types = types_of(schema)
    if types == {"boolean"}:
        return False
    return "" if types == {"string"} and not choices_of(schema) and schema.get("format", "uri") == "uri" else None


def comparable_value(value: Any) -> Any:
    """Remove the differences between an ACF value as it was sent and as it is read back."""
    if isinstance(value, dict):
        members = {key: comparable_value(each) for key, each in value.items()}
        return {key: each for key, each in members.items() if each is not None} or None
    if is_empty(value):
        return None
    if isinstance(value, list | tuple):
        items = [comparable_value(each) for each in value]
        return items[0] if len(items) == 1 else items
    return str(int(value) if isinstance(value, float) and value.is_integer() else value)
