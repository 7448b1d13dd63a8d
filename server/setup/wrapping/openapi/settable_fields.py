"""Finds the fields of a created item that some request of the API can set, whether or not that request is wrapped."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Any, Final

from server.intents.declared.fields.references import plain_name
from server.setup.wrapping.openapi.document import OpenApiDocument, UnsupportedOperation
from server.setup.wrapping.openapi.operations import PLACEHOLDER, ApiOperation, operations_of
from server.setup.wrapping.openapi.schemas import fields_of, is_read_only

_ITEM: Final = ""
"""Stands for the item itself among the names of its parts."""
_MALFORMED: Final = (UnsupportedOperation, AttributeError, LookupError, TypeError)
_PATHS_MAX: Final = 8_192


@dataclass
class SettableFields:
    """Plain names at any depth. `maps` are those whose members the description does not list."""

    names: set[str] = field(default_factory=set)
    maps: set[str] = field(default_factory=set)

    @property
    def takes_any_field(self) -> bool:
        """Whether the description does not list the fields of some request's body."""
        return _ITEM in self.maps


def settable_fields(read: ApiOperation, fields: Mapping[str, Any]) -> SettableFields:
    """`read` is the GET of the item, and `fields` are those of its response."""
    found = SettableFields()
    for write, part in _writes_of_item(read, fields):
        found.names.add(part)
        try:
            for parameter in write.parameters("query"):
                found.names.add(plain_name(str(parameter["name"])))
            for media_type in (write.request_body().get("content") or {}).values():
                _add_members(read.document, found, part, media_type.get("schema"), set())
        except _MALFORMED:
            found.maps.add(part)
    return found


def _writes_of_item(read: ApiOperation, fields: Mapping[str, Any]) -> Iterator[tuple[ApiOperation, str]]:
    """Yield each write that can change the item, and the name of the part that its path selects, if it does."""
    item = _segments(read.path)
    own_names = set(map(plain_name, fields))
    schema = read.document.resolve(read.response_schema())
    operations = operations_of(read.document)
    paths = {_segments(each.path) for each in operations}
    for write in operations:
        if write.method not in ("POST", "PUT", "PATCH"):
            continue
        path = _segments(write.path)
        if path[: len(item)] == item and len(path) > len(item):
            part = plain_name(path[len(item)])
            is_other_object = (*path[: len(item) + 1], "{}") in paths
            if part in own_names or not is_other_object:
                yield write, part
        elif _is_in_collection(path, item) or _returns(write, schema):
            yield write, _ITEM


@lru_cache(maxsize=_PATHS_MAX)
def _segments(path: str) -> tuple[str, ...]:
    return tuple(PLACEHOLDER.sub("{}", path).strip("/").split("/"))


def _is_in_collection(path: tuple[str, ...], item: tuple[str, ...]) -> bool:
    """That is `/items`, `/items/{id}`, and actions such as `/items/bulk`, `/items:import` and `/items/{id}:scale`."""
    collection = item[:-1]
    start = tuple(segment.partition(":")[0] for segment in path[: len(collection)])
    return start == collection and len(path) <= len(item)


def _returns(write: ApiOperation, schema: Mapping[str, Any]) -> bool:
    with suppress(*_MALFORMED):  # another operation's mistake must not cost the guess
        return bool(schema) and write.document.resolve(write.response_schema()) is schema
    return False


def _add_members(document: OpenApiDocument, found: SettableFields, name: str, schema: Any, seen: set[Any]) -> None:
    resolved = document.resolve(schema)
    if (name, id(resolved)) in seen:
        return
    if resolved:  # an empty one is a new object each time
        seen.add((name, id(resolved)))
    if "items" in resolved and name != _ITEM:
        _add_members(document, found, name, resolved["items"], seen)
        return
    if "items" in resolved:  # a JSON Patch, or several items at once
        found.maps.add(name)
        resolved = document.resolve(resolved["items"])
    members = fields_of(document, resolved)[0]
    if _has_unlisted_members(document, resolved, members):
        found.maps.add(name)
    for member_name, member in members.items():
        if not is_read_only(document, member):
            found.names.add(plain_name(member_name))
            _add_members(document, found, plain_name(member_name), member, seen)


def _has_unlisted_members(document: OpenApiDocument, schema: Mapping[str, Any], members: Mapping[str, Any]) -> bool:
    if schema.get("additionalProperties") not in (None, False) or "patternProperties" in schema:
        return True
    if members:
        return False
    alternatives = [each for key in ("allOf", "anyOf", "oneOf") for each in schema.get(key) or ()]
    kinds = [each.get("type", "object") for each in map(document.resolve, alternatives or [schema])]
    return any("object" in kind for kind in kinds)
