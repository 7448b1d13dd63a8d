"""Lists the fields that belong to a created item, apart from those that describe another object."""

import json
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final

from server.setup.wrapping.openapi.document import OpenApiDocument
from server.setup.wrapping.openapi.operations import JSON, PLACEHOLDER
from server.setup.wrapping.openapi.schemas import fields_of

_DEPTH_MAX: Final = 3


def own_field_schemas(
    document: OpenApiDocument, fields: Mapping[str, Any], references: Collection[str]
) -> Iterator[tuple[str, Any]]:
    """Yield the name and schema of these fields, and of those in the objects that they contain and do not refer to."""
    own: dict[str, Any] = {name: {} if name in references else schema for name, schema in fields.items()}
    return _nested_fields(document, own, _DEPTH_MAX)


def referring_fields(
    document: OpenApiDocument, fields: Mapping[str, Any], item_path: str, *, knows_end_slashes: bool = True
) -> list[str]:
    """Return the fields that embed other objects, which have a path outside the item's and so outlive it."""
    below = f"{PLACEHOLDER.sub('{}', item_path).rstrip('/')}/"
    elsewhere: set[int] = set()
    owned: set[int] = set()
    for path, schema in _item_schemas(document):
        if knows_end_slashes or not path.endswith("/"):
            (owned if PLACEHOLDER.sub("{}", path).rstrip("/").startswith(below) else elsewhere).add(id(schema))
    independent = elsewhere - owned
    return [name for name, schema in fields.items() if id(_element_schema(document, schema)) in independent]


def list_literal(names: Iterable[str]) -> str:
    """Return the names as a list in an expression, without those that it cannot hold."""
    return f"`{json.dumps([name for name in names if not re.search(r'[`$]', name)])}`"


def _nested_fields(document: OpenApiDocument, fields: Mapping[str, Any], depth: int) -> Iterator[tuple[str, Any]]:
    yield from fields.items()
    for schema in fields.values() if depth > 1 else ():
        yield from _nested_fields(document, fields_of(document, _element_schema(document, schema))[0], depth - 1)


def _element_schema(document: OpenApiDocument, schema: Any) -> dict[str, Any]:
    resolved = document.resolve(schema)
    return document.resolve(resolved["items"]) if "items" in resolved else resolved


def _item_schemas(document: OpenApiDocument) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the paths that end with a placeholder, and the schema of the object that GET returns for each."""
    for path, item in document.resolve(document.data.get("paths")).items():
        if path.startswith("/") and PLACEHOLDER.fullmatch(path.rstrip("/").rpartition("/")[2]):
            responses = document.resolve(document.resolve(item).get("get")).get("responses") or {}
            response = document.resolve(responses.get("200"))
            if schema := document.resolve((response.get("content") or {}).get(JSON, response).get("schema")):
                yield path, schema
