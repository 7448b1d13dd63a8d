"""Converts a value from the form in which a read returns it to the form in which the write takes it.

They differ for references: a read returns `{"id": 12, "name": "Ann"}`, and the write takes `12` or `{"id": 12}`.
The evidence is a value that the call has sent at the same place, or else the tool's schema.
"""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from server.intents.declared.fields.references import (
    HANDLE_KEYS,
    ID_KEYS,
    as_list,
    handle_like,
    identity_of,
    is_empty,
    plain_name,
    snake_case,
    value_shaped_like,
    values_at,
)
from server.intents.declared.schemas.fields import FieldPath, SchemaField
from server.intents.pairs.call import PairedCall, as_declared_type

_ITEMS: Final = "[items]"
_UNIQUE_NAMES: Final = ("login", "username", "slug", "key")
_HINTED_KEYS: Final = (
    (re.compile(r"\b(uu|gu|u|g)?ids?\b|\bidentifiers?\b"), ID_KEYS),
    (re.compile(r"\b(ur[il]|iri)s?\b"), ("url", "uri", "href", "self", "id")),
    (re.compile(r"\b(logins?|user ?names?)\b"), ("login", "username", "name")),
    (re.compile(r"\be-?mails?\b"), ("email", "emailaddress")),
    (re.compile(r"\bslugs?\b"), ("slug",)),
    (re.compile(r"\b(names?|titles?)\b"), ("name", "title")),
)
"""What an argument's format or description may say that it takes. An ID is preferred if it offers a choice."""


class UnknownForm(ValueError):
    """Nothing shows whether the write takes an object's ID, its name, or the object itself."""


def in_request_form(call: PairedCall, path: FieldPath, stored: Any, sent: Any = None) -> Any:
    """`sent` is what the call has sent at that path, if anything. Raises UnknownForm."""
    described = call.schema.get(path)
    if isinstance(stored, list):
        sample = _sample_of(as_list(sent))
        return [in_request_form(call, (*path, _ITEMS), each, sample) for each in stored]
    if not isinstance(stored, dict):
        return _with_id_in_object(call, path, stored)
    if isinstance(sent, dict):
        return _writable_members(call, path, stored, sent)
    if described is None or _is_untyped(described):
        if type(sent) in (str, int) and values_at(stored, ID_KEYS):
            raise UnknownForm  # the call may have named another object, or replaced this one with a plain value
        return stored
    if not is_empty(sent) and identity_of(stored) is not None:
        return _required(value_shaped_like(stored, sent) or handle_like(stored, sent, _name_of(path)))
    if "object" in described.types:
        return _writable_members(call, path, stored, {})
    return _as_scalar(path, stored, described)


def with_listed_types(call: PairedCall, path: FieldPath, value: Any) -> Any:
    """A read can return the type `user` where the write takes only `user_reference`."""
    if isinstance(value, list):
        return [with_listed_types(call, (*path, _ITEMS), each) for each in value]
    if not isinstance(value, dict):
        return value
    choices = call.schema[*path, "type"].choices if (*path, "type") in call.schema else None
    if "type" in value and choices and len(choices) == 1:
        return value | {"type": json.loads(min(choices))}
    return value


def is_described(call: PairedCall, path: FieldPath) -> bool:
    """Whether the schema says which types the argument, or each member of its list, can have."""
    described = call.schema.get(path)
    if described is None or _is_untyped(described):
        return False
    return described.types - {"null"} != {"array"} or is_described(call, (*path, _ITEMS))


def takes_only_ids(described: SchemaField | None) -> bool:
    """Whether the argument's format or description mentions an ID, and no other way to name an object."""
    return described is not None and [keys for word, keys in _HINTED_KEYS if word.search(described.hint)] == [ID_KEYS]


def _is_untyped(described: SchemaField) -> bool:
    return {"boolean", "object", "string"} <= described.types


def _sample_of(members: list[Any]) -> Any:
    """The records of a list may each have only some of the fields."""
    if members and all(isinstance(each, dict) for each in members):
        return {name: value for each in members for name, value in each.items()}
    return next(iter(members), None)


def _name_of(path: FieldPath) -> str:
    return next(name for name in reversed(path) if name != _ITEMS)


def _required(value: Any) -> Any:
    if value is None:
        raise UnknownForm
    return value


def _listed_members(call: PairedCall, path: FieldPath) -> list[str]:
    return [each[-1] for each in call.schema if each and each[:-1] == path]


def _with_id_in_object(call: PairedCall, path: FieldPath, stored: Any) -> Any:
    """A read can also return only the ID where the write takes an object."""
    if type(stored) not in (str, int) or call.types_at(path) - {"null"} != {"object"}:
        return stored
    names = [name for name in _listed_members(call, path) if plain_name(name) in ID_KEYS]
    return {names[0]: stored} if len(names) == 1 else stored


def _writable_members(call: PairedCall, path: FieldPath, stored: Mapping[str, Any], sent: Mapping[str, Any]) -> Any:
    """An API's schema lacks the read-only members. Those of an object with an ID, such as its URL, are left out."""
    listed = _listed_members(call, path)
    is_open = not listed or "[additionalProperties]" in listed
    names = list(stored)
    if call.method and values_at(stored, ID_KEYS) and not is_open:
        needs_id = not sent and not any(call.is_required((*path, name)) for name in listed)
        names = [name for name in stored if name in listed or name in sent or (needs_id and name == "id")]
    members = {}
    for name in names:
        inner = (*path, name)
        if stored[name] is None and inner in call.schema and "null" not in call.types_at(inner):
            continue
        members[name] = in_request_form(call, inner, stored[name], sent.get(name))
    return with_listed_types(call, path, members) if values_at(stored, ID_KEYS) else members


def _as_scalar(path: FieldPath, stored: Mapping[str, Any], described: SchemaField) -> Any:
    if described.choices:
        return _required(next((each for each in stored.values() if json.dumps(each) in described.choices), None))
    suffix = snake_case(_name_of(path)).rpartition("_")[2].removesuffix("s")
    ids = values_at(stored, ID_KEYS)
    if suffix in (*ID_KEYS, *HANDLE_KEYS) and (named := values_at(stored, [suffix])):
        return as_declared_type(named[0], described.types)
    if "value" in stored and not ids:
        return stored["value"]
    if "integer" in described.types and (numbers := [each for each in ids if str(each).isdecimal()]):
        return as_declared_type(_hinted_number(stored, described) or numbers[0], described.types)
    if "string" not in described.types:
        raise UnknownForm
    for pattern, keys in _HINTED_KEYS:
        if (hint := pattern.search(described.hint)) and (found := values_at(stored, [hint[0], *keys])):
            is_aside = "name" in keys and re.search(r"[.;]\s", described.hint[: hint.start()])
            if is_aside and ids and isinstance(ids[0], str):
                raise UnknownForm  # a later sentence may mention a name for another reason
            return str(found[0])
    if takes_only_ids(described):
        raise UnknownForm
    # A text is no place for an ID that the server itself returns as a number.
    if ids and isinstance(ids[0], str):
        return ids[0]
    return _required(next(iter(values_at(stored, _UNIQUE_NAMES)), None))


def _hinted_number(stored: Mapping[str, Any], described: SchemaField) -> Any:
    """An object can have a global ID and a number within its project."""
    words = re.findall(r"\b(?:id|iid|number|index)\b", described.hint)
    return next(iter(values_at(stored, words[:1])), None)
