"""Recognizes the schemas of releases up to 0.12.0, which lack the read-only IDs of the objects inside a body."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from server.intents.declared.fields.references import ID_KEYS, TYPE_KEYS, plain_name
from server.setup.wrapping.source import SourceTool


def schema_with_ids(table: Mapping[str, Any], tool: SourceTool) -> str:
    """Return the table's new `input_schema`. It is empty if its body is up to date, or the operator has edited that."""
    refined = tool.refinements.get("input_schema", tool.input_schema)
    with suppress(KeyError, TypeError, ValueError):  # the table of a tool that is off is not validated
        saved = json.loads(table["input_schema"])
        if _body_of(saved) == _body_of(tool.input_schema) != _body_of(refined):
            properties = saved["properties"] | {"body": refined["properties"]["body"]}
            shared = {"$defs": refined["$defs"]} if "$defs" in refined else {}
            return json.dumps(saved | {"properties": properties} | shared, ensure_ascii=False)
    return ""


def _body_of(schema: Mapping[str, Any]) -> tuple[Any, Any]:
    return schema["properties"]["body"], schema.get("$defs")


def seems_to_lack_ids(table: Mapping[str, Any]) -> bool:
    """Whether nothing can name some object inside the request's body. Only the description can prove that."""
    if "request" not in table or "upstream" not in table:
        return False
    with suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
        schema = json.loads(table["input_schema"])
        body = schema["properties"]["body"]
        return any(_lacks_id(schema, each) for each in _nested_schemas(schema, body, set()))
    return False


def _parts(root: Mapping[str, Any], schema: Any, keywords: tuple[str, ...]) -> Iterator[Mapping[str, Any]]:
    yield schema
    if "$ref" in schema:
        yield from _parts(root, root["$defs"][schema["$ref"].rpartition("/")[2]], keywords)
    for keyword in keywords:
        for part in schema.get(keyword, ()):
            yield from _parts(root, part, keywords)


def _nested_schemas(root: Mapping[str, Any], schema: Any, seen: set[int]) -> Iterator[Mapping[str, Any]]:
    for part in _parts(root, schema, ("allOf", "anyOf")):
        if id(part) in seen:
            continue
        seen.add(id(part))
        items = [part["items"]] if "items" in part else []
        for member in (*part.get("properties", {}).values(), *items):
            yield member
            yield from _nested_schemas(root, member, seen)


def _lacks_id(root: Mapping[str, Any], schema: Mapping[str, Any]) -> bool:
    parts = list(_parts(root, schema, ("allOf",)))
    listed = {plain_name(name) for part in parts for name in part.get("properties", ())}
    required = {plain_name(name) for part in parts for name in part.get("required", ())}
    has_lost_members = any(part.get("properties") == {} for part in parts)
    if not listed.isdisjoint(ID_KEYS):
        return False
    return not required.isdisjoint(ID_KEYS) or (has_lost_members and listed <= set(TYPE_KEYS))
