"""Lists the fields of a JSON Schema, so that two schemas can be compared however their generators wrote them."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

NODES_MAX: Final = 10_000
_ANY_TYPE: Final = frozenset({"array", "boolean", "integer", "null", "number", "object", "string"})

FieldPath = tuple[str, ...]


@dataclass(frozen=True, slots=True)
class SchemaField:
    """`choices` holds each allowed value as JSON, or is None if the values are not listed.

    hint: its formats and descriptions, in lower case. The items of a list also have those of the list.
    """

    types: frozenset[str]
    choices: frozenset[str] | None
    is_required: bool
    hint: str = field(default="", compare=False)

    def includes(self, other: SchemaField) -> bool:
        """Whether it allows the other's types and listed values."""
        if not other.types <= self.types:
            return False
        return self.choices is None or (other.choices is not None and other.choices <= self.choices)


def schema_fields(schema: Mapping[str, Any]) -> dict[FieldPath, SchemaField]:
    """Return the fields at every depth. Raises ValueError if the schema is malformed or too large."""
    try:
        return dict(_Walk(schema).fields([schema], (), frozenset(), is_required=True))
    except (AttributeError, LookupError, TypeError, RecursionError) as error:
        raise ValueError("the schema is malformed") from error


class _Walk:
    def __init__(self, root: Mapping[str, Any]) -> None:
        self._root = root
        self._visited = 0

    def fields(
        self, schemas: list[Any], path: FieldPath, ancestors: frozenset[int], *, is_required: bool, hint: str = ""
    ) -> Iterator[tuple[FieldPath, SchemaField]]:
        forms = [form for schema in schemas for form in self._forms(schema)]
        types = frozenset(name for form in forms for name in _types(form))
        hint = f"{_hint([*schemas, *forms])} {hint}".strip()
        yield path, SchemaField(types, _choices(forms), is_required, hint)
        forms = [form for form in forms if id(form) not in ancestors]  # a recursive schema repeats from here
        ancestors = ancestors.union(map(id, forms))
        objects = [form for form in forms if "properties" in form]
        for name in {name for form in objects for name in form["properties"]}:
            members = [form["properties"][name] for form in objects if name in form["properties"]]
            is_member_required = all(name in form.get("required", ()) for form in objects)
            yield from self.fields(members, (*path, name), ancestors, is_required=is_member_required)
        for keyword in ("items", "additionalProperties"):
            if members := [form[keyword] for form in forms if isinstance(form.get(keyword), dict) and form[keyword]]:
                yield from self.fields(members, (*path, f"[{keyword}]"), ancestors, is_required=False, hint=hint)

    def _forms(self, schema: Any) -> Iterator[Mapping[str, Any]]:
        """Yield the schemas that a value can follow, with references and combinations resolved."""
        self._visited += 1
        if self._visited > NODES_MAX:
            raise ValueError("the schema is too large to compare")
        if isinstance(schema, bool):
            yield {} if schema else {"type": []}
            return
        parts = [part for keyword in ("anyOf", "oneOf", "allOf") for part in schema.get(keyword, ())]
        if "$ref" in schema:
            parts.append(self._resolve(schema["$ref"]))
        if not parts or "type" in schema or "properties" in schema:
            yield schema
        for part in parts:
            yield from self._forms(part)

    def _resolve(self, reference: str) -> Any:
        start, *names = reference.split("/")
        if start != "#":
            raise ValueError("the schema refers to another document")
        target: Any = self._root
        for name in names:
            key = name.replace("~1", "/").replace("~0", "~")
            target = target[int(key)] if isinstance(target, list) else target[key]
        return target


def _hint(schemas: list[Any]) -> str:
    texts = (each.get(key) for each in schemas if isinstance(each, dict) for key in ("format", "description"))
    return " ".join(dict.fromkeys(text.lower() for text in texts if isinstance(text, str)))


def _types(form: Mapping[str, Any]) -> set[str]:
    declared = form.get("type", _ANY_TYPE)
    types = {declared} if isinstance(declared, str) else set(declared)
    if "number" in types:
        types.add("integer")
    return types


def _choices(forms: list[Mapping[str, Any]]) -> frozenset[str] | None:
    values = []
    for form in forms:
        if "const" in form:
            values.append(form["const"])
        elif "enum" in form:
            values += form["enum"]
        elif form.get("type") != "null":
            return None
    return frozenset(json.dumps(value, sort_keys=True) for value in values)
