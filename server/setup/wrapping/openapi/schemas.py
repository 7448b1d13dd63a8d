"""Converts the schema dialects of Swagger 2, OpenAPI 3.0 and OpenAPI 3.1 to self-contained JSON Schema 2020-12.

Published descriptions often have small mistakes. A keyword with an invalid value is dropped, which leaves that check to
the API, but a limit in quotes is read as a number. `oneOf` becomes `anyOf`, because many descriptions have alternatives
that overlap.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from server.intents.declared.fields.references import ID_KEYS, TYPE_KEYS, as_list, plain_name, snake_case
from server.setup.wrapping.openapi.document import OpenApiDocument

INLINED_MAX: Final = 50
DESCRIPTION_CHARS_MAX: Final = 500
_TYPES: Final = ("string", "integer", "number", "boolean", "array", "object", "null")
_KEYWORDS: Final[dict[str, tuple[type, ...]]] = {
    **dict.fromkeys(("description", "format", "pattern"), (str,)),
    **dict.fromkeys(("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"), (int,)),
    **dict.fromkeys(("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"), (int, float)),
    **dict.fromkeys(("const", "default"), (str, int, float, bool)),
    "enum": (list,),
}
_SUBSCHEMAS: Final = ("items", "additionalProperties", "allOf", "anyOf")
_LIMIT: Final = re.compile(r"(min|max)(imum|Length|Items|Properties)|exclusiveM(in|ax)imum")


class _TooManyReferences(Exception):
    """The schema is recursive, or would grow too much if its references were replaced."""


@dataclass(frozen=True)
class _Place:
    """Where a schema is used. Depth 0 is a tool's arguments, and 1 is its body.

    kept: the read-only members by which a request names the object there. required: those that it must send.
    """

    depth: int = 0
    kept: frozenset[str] = frozenset()
    required: frozenset[str] = frozenset()


def json_schema(document: OpenApiDocument, schema: dict[str, Any], *, keeps_ids: bool = False) -> dict[str, Any]:
    """Convert a request's schema. References are inlined if possible, because some clients cannot follow them.

    keeps_ids: keep the read-only IDs of the objects inside a tool's body. A tool's fingerprint is made without them.
    """
    try:
        return _SchemaConverter(document, inline=True, keeps_ids=keeps_ids).convert(schema, _Place())
    except _TooManyReferences:
        converter, definitions = _SchemaConverter(document, inline=False, keeps_ids=keeps_ids), {}
    converted = converter.convert(schema, _Place())
    while converter.waiting:
        reference, place = converter.waiting.pop()
        definition = converter.convert(document.resolve({"$ref": reference}), place)
        definitions[converter.names[reference, place.kept, place.required]] = definition
    return {**converted, "$defs": definitions}


def with_typed_choices(schema: Any) -> Any:
    """Give a converted schema's choices its type. As written, `type: string, enum: [1, 2]` allows nothing."""
    if isinstance(schema, list):
        return list(map(with_typed_choices, schema))
    if not isinstance(schema, dict):
        return schema
    typed = schema | {name: with_typed_choices(schema[name]) for name in _SUBSCHEMAS if name in schema}
    for name in ("properties", "$defs"):
        if name in schema:
            typed[name] = {key: with_typed_choices(member) for key, member in schema[name].items()}
    if isinstance(schema.get("enum"), list) and isinstance(schema.get("type"), str | list):
        types = as_list(schema["type"])
        typed["enum"] = [_as_type(each, types) for each in schema["enum"]]
        if "default" in schema:
            typed["default"] = _as_type(schema["default"], types)
    return typed


def _as_type(value: Any, types: list[Any]) -> Any:
    if isinstance(value, str):
        return value if "string" in types else _unquoted(value)
    is_text_only = set(types) - {"null"} == {"string"}
    return json.dumps(value) if is_text_only and isinstance(value, int | float) else value


def with_unchecked_body(schema: Mapping[str, Any], *, is_json: bool) -> dict[str, Any]:
    """Return a tool's schema in which no field of `body` is required, and a JSON body can be any value.

    Agents still see the fields. A form stays closed, because a field that its request does not name would not be sent.
    """
    body = _without_required(schema["properties"]["body"])
    if is_json and {} not in body.get("anyOf", ()):
        body = {"anyOf": [body, {}]}
    shared = {"$defs": _without_required(schema["$defs"])} if "$defs" in schema else {}
    return {**schema, "properties": {**schema["properties"], "body": body}, **shared}


def _without_required(node: Any) -> Any:
    """A property that is named `required` has an object as its value, so it stays."""
    if isinstance(node, list):
        return list(map(_without_required, node))
    if not isinstance(node, dict):
        return node
    kept = (name for name in node if name != "required" or not isinstance(node[name], list))
    return {name: node[name] if name == "enum" else _without_required(node[name]) for name in kept}


def fields_of(document: OpenApiDocument, schema: Any) -> tuple[dict[str, Any], list[str]]:
    """Return an object's unconverted properties and the required names, including those of its combined schemas."""
    properties: dict[str, Any] = {}
    required: list[str] = []
    waiting, seen = [(schema, True)], set()
    while waiting:
        node, always = waiting.pop(0)
        if not (node := document.resolve(node)) or id(node) in seen:
            continue
        seen.add(id(node))
        for name, member in (node.get("properties") or {}).items():
            properties[name] = member if always or name not in properties else {"anyOf": [properties[name], member]}
        required += _required_names(node) if always else []
        for keyword in ("allOf", "anyOf", "oneOf"):
            waiting += [(each, always and keyword == "allOf") for each in node.get(keyword) or ()]
    return properties, [name for name in required if name in properties]


def _required_names(schema: dict[str, Any]) -> list[str]:
    return list(dict.fromkeys(map(str, schema["required"]))) if isinstance(schema.get("required"), list) else []


class _SchemaConverter:
    def __init__(self, document: OpenApiDocument, *, inline: bool, keeps_ids: bool) -> None:
        self._document, self._inline, self._inlined = document, inline, 0
        self._keeps_ids = keeps_ids
        self.names: dict[tuple[str, frozenset[str], frozenset[str]], str] = {}
        self.waiting: list[tuple[str, _Place]] = []

    def convert(self, schema: Any, place: _Place) -> dict[str, Any]:
        if not isinstance(schema, dict):
            return {}
        own = _schema_constraints(schema)
        if isinstance(schema.get("$ref"), str):
            own = self._convert_reference(schema["$ref"], place) | own
        else:
            own |= self._convert_members(schema, place)
        return _allow_null(own) if True in (schema.get("nullable"), schema.get("x-nullable")) else own

    def _convert_at(self, schema: Any, depth: int) -> dict[str, Any]:
        """Convert the whole schema of a value, as opposed to one part of an `allOf`."""
        is_nested = self._keeps_ids and depth > 1
        return self.convert(schema, _nested_place(self._document, schema, depth) if is_nested else _Place(depth))

    def _convert_reference(self, reference: str, place: _Place) -> dict[str, Any]:
        if self._inline:
            self._inlined += 1
            if self._inlined > INLINED_MAX:
                raise _TooManyReferences
            return self.convert(self._document.target(reference), place)
        key = (reference, place.kept, place.required)
        if key not in self.names:
            name = re.sub(r"[^A-Za-z0-9_.]", "_", reference.rpartition("/")[2])
            self.names[key] = f"{name}-{len(self.names)}" if name in self.names.values() else name
            self.waiting.append((reference, place))
        return {"$ref": f"#/$defs/{self.names[key]}"}

    def _convert_members(self, schema: dict[str, Any], place: _Place) -> dict[str, Any]:
        own: dict[str, Any] = {}
        inner = place.depth + 1
        known = fields_of(self._document, schema)[0]
        read_only = {name for name, each in known.items() if is_read_only(self._document, each)}
        if properties := schema.get("properties"):
            writable = [name for name in properties if name not in read_only or name in place.kept]
            own["properties"] = {name: self._convert_at(properties[name], inner) for name in writable}
        if required := [name for name in _required_names(schema) if name not in read_only or name in place.required]:
            own["required"] = required
        if "items" in schema or schema.get("type") == "array":
            own["items"] = {} if "prefixItems" in schema else self._convert_at(schema.get("items"), inner)
        if (others := schema.get("additionalProperties")) is not None and "patternProperties" not in schema:
            own["additionalProperties"] = others if isinstance(others, bool) else self._convert_at(others, inner)
        if schema.get("allOf"):
            own["allOf"] = [self.convert(each, place) for each in schema["allOf"]]
        for keyword in ("anyOf", "oneOf"):
            if schema.get(keyword):
                own["anyOf"] = [self._convert_at(each, place.depth) for each in schema[keyword]]
        return own


def _nested_place(document: OpenApiDocument, schema: Any, depth: int) -> _Place:
    """Descriptions use one schema for an object and for a reference to it, and so mark the reference's ID read-only.

    A required ID is kept, and so is one without which nothing could name the object. It stays required only in that
    last case, because an object with fields of its own may be a new one.
    """
    fields, required = fields_of(document, schema)
    read_only = {name for name, each in fields.items() if is_read_only(document, each)}
    types = {name for name in fields if plain_name(name) in TYPE_KEYS}
    is_only_reference = fields.keys() <= read_only | types
    ids = {name for name in read_only if plain_name(name) in ID_KEYS and (name in required or is_only_reference)}
    if not ids:  # it may have another name, such as `serviceId`, or any name if nothing else can be sent
        named = {name for name in read_only if is_only_reference or snake_case(name).rpartition("_")[2] in ID_KEYS}
        return _Place(depth, frozenset(named.intersection(required)))
    kept = frozenset(ids | types.intersection(required))
    return _Place(depth, kept, kept if is_only_reference else frozenset())


def is_read_only(document: OpenApiDocument, schema: Any) -> bool:
    """Whether a property appears only in responses."""
    return isinstance(schema, dict) and schema.get("readOnly", document.resolve(schema).get("readOnly")) is True


def _schema_constraints(schema: dict[str, Any]) -> dict[str, Any]:
    named = schema.get("type")
    types = [each for each in _TYPES if each in (named if isinstance(named, list) else [named])]
    own: dict[str, Any] = {"type": types if types[1:] else types[0]} if types else {}
    schema = schema | {name: _unquoted(schema[name]) for name in schema if _LIMIT.fullmatch(name)}
    own |= {name: schema[name] for name, kinds in _KEYWORDS.items() if type(schema.get(name)) in kinds}
    for exclusive, inclusive in (("exclusiveMinimum", "minimum"), ("exclusiveMaximum", "maximum")):
        if schema.get(exclusive) is True and inclusive in own:
            own[exclusive] = own.pop(inclusive)
    if "description" in own:
        own["description"] = own["description"].strip()[:DESCRIPTION_CHARS_MAX]
    if own.get("enum") == [] or types == ["array"]:  # an array's enum is usually meant for its items
        own.pop("enum", None)
    return own


def _unquoted(value: Any) -> Any:
    if isinstance(value, str) and re.fullmatch(r"true|false|-?(0|[1-9]\d{0,29})(\.\d+)?", value.strip(), re.ASCII):
        return json.loads(value)
    return value


def _allow_null(schema: dict[str, Any]) -> dict[str, Any]:
    if isinstance(schema.get("type"), str) and not schema.keys() & {"enum", "const", "allOf", "anyOf", "$ref"}:
        return {**schema, "type": list(dict.fromkeys([schema["type"], "null"]))}
    return {"anyOf": [schema, {"type": "null"}]}
