"""Guesses from an API's description how to undo a creation. A guess is used only if the operator confirms it.

A POST that answers both 200 and 201 may return an existing item, so it gets no guess. A Git branch is deleted by its
name, unless it has a new commit.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from server.intents.declared.fields.bookkeeping import is_bookkeeping, names_activity
from server.intents.declared.fields.references import plain_name
from server.setup.wrapping.openapi.document import OpenApiDocument, UnsupportedOperation
from server.setup.wrapping.openapi.former_watches import former_expressions, was_ignored
from server.setup.wrapping.openapi.operations import PLACEHOLDER, ApiOperation, reads_above
from server.setup.wrapping.openapi.owned_fields import list_literal, own_field_schemas, referring_fields
from server.setup.wrapping.openapi.schemas import fields_of, is_read_only
from server.setup.wrapping.openapi.settable_fields import SettableFields, settable_fields
from server.setup.wrapping.source import GuessedInverse

_IDENTIFIER: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NO_LISTS: Final = ("integer", "number", "string", "boolean", "object")
_SENT_NAMES: Final = "type(args.body) == 'object' && keys(args.body) || `[]`"


def guess_inverse(operation: ApiOperation, call: Mapping[str, Any], body: Any) -> GuessedInverse | None:
    """`call` has the keys of the tool's table, and `body` is the schema of its request body."""
    try:
        return _delete_created(operation, call, body) if operation.method == "POST" else None
    except UnsupportedOperation, AttributeError, LookupError, TypeError:  # a malformed response only costs the guess
        return None


def _response_fields(operation: ApiOperation) -> Mapping[str, Any]:
    return fields_of(operation.document, operation.response_schema())[0]


def is_shown_by_parent(operation: ApiOperation, body: Any) -> bool:
    """Whether it is like `PUT /issues/{id}/labels`, whose one field `GET /issues/{id}` also returns."""
    document = operation.document
    above, _, field = operation.path.rstrip("/").rpartition("/")
    with suppress(UnsupportedOperation, AttributeError, LookupError, TypeError):
        if operation.method == "PUT" and list(fields_of(document, body)[0]) == [field]:
            paths = document.resolve(document.data["paths"])
            item = document.resolve(paths.get(above) or paths.get(f"{above}/"))
            return field in _response_fields(ApiOperation(document, "GET", above, item))
    return False


def list_in_owner(operation: ApiOperation) -> str:
    """For a write like `DELETE /rulesets/{id}/rules/{rule}`, return where `GET /rulesets/{id}` lists those rules.

    The result is an expression such as `body.result.rules`. It is empty if the object or its list has a GET of its own.
    """
    *owner, collection, last = ["", *operation.path.strip("/").split("/")]
    if operation.method in ("GET", "HEAD") or not owner or not PLACEHOLDER.fullmatch(last):
        return ""
    with suppress(UnsupportedOperation, AttributeError, LookupError, TypeError):
        nearest = reads_above(operation)[0]
        if len(nearest.path.rstrip("/").split("/")) != len(owner):
            return ""
        fields = _response_fields(nearest)
        if name := _list_named(operation, fields, collection):
            return f"body.{name}"
        for envelope, schema in fields.items():
            name = _list_named(operation, fields_of(operation.document, schema)[0], collection)
            if name and _IDENTIFIER.fullmatch(envelope):
                return f"body.{envelope}.{name}"
    return ""


def _list_named(operation: ApiOperation, fields: Mapping[str, Any], segment: str) -> str:
    """The segment `line-items` may be the field `line_items` or `lineItems`."""
    for name in filter(_IDENTIFIER.fullmatch, fields):
        if name.lower().replace("_", "") == re.sub("[_-]", "", segment.lower()):
            is_object = bool(fields_of(operation.document, fields[name])[0])
            return "" if is_object or operation.document.resolve(fields[name]).get("type") in _NO_LISTS else name
    return ""


def _delete_created(operation: ApiOperation, call: Mapping[str, Any], body: Any) -> GuessedInverse | None:
    if {"200", "201"} <= (operation.data.get("responses") or {}).keys():
        return None  # it may return an item that existed before, which an undo must not delete
    document, parent = operation.document, operation.path.rstrip("/")
    for path, described in document.resolve(document.data.get("paths")).items():
        above, _, last = path.rstrip("/").rpartition("/")
        name, item = PLACEHOLDER.fullmatch(last), document.resolve(described) if path.startswith("/") else {}
        if name and "delete" in item and PLACEHOLDER.sub("{}", above) == PLACEHOLDER.sub("{}", parent):
            delete = ApiOperation(document, "DELETE", path, item)
            needs_more = _needs_more_than_its_path(delete)
            if not needs_more and (field := _identifying_field(name[1], _response_fields(operation))):
                return _delete_by_field(delete, call, field, body, has_id="id" in _response_fields(operation))
            if not needs_more and _is_branch(delete, _response_fields(operation)):
                return _delete_by_field(delete, call, "name", body, has_id=False, has_slashes=True)
    return None


def _is_branch(delete: ApiOperation, fields: Mapping[str, Any]) -> bool:
    """A branch is safe to delete only if GET shows its commit, and no slash in its name can reach another path."""
    paths = delete.document.resolve(delete.document.data.get("paths"))
    has_other_paths = any(path.startswith(f"{delete.path}/") for path in paths)
    if not delete.path.endswith("/branches/{branch}") or has_other_paths or "get" not in delete.item:
        return False
    read = ApiOperation(delete.document, "GET", delete.path, delete.item)
    return "name" in fields and "commit" in _response_fields(read) and not _needs_more_than_its_path(read)


def _identifying_field(placeholder: str, fields: Mapping[str, Any]) -> str | None:
    """A number that counts within a project, such as an issue's, is not its `id`."""
    last = re.split(r"[_-]|(?<=[a-z])(?=[A-Z])", placeholder)[-1].lower()
    aliases = {"pk": ("pk", "id"), **dict.fromkeys(("index", "number", "iid"), ("number", "iid"))}
    candidates = (placeholder, *aliases.get(last, (last,)))
    return next((name for name in candidates if name in fields and name.isascii() and name.isidentifier()), None)


def _delete_by_field(
    delete: ApiOperation, call: Mapping[str, Any], field: str, body: Any, *, has_id: bool, has_slashes: bool = False
) -> GuessedInverse:
    created = "with_slashes(results.call.created)" if has_slashes else "results.call.created"
    ending = "/" if delete.path.endswith("/") else ""
    path = f"{call['request'].partition(' ')[2].rstrip('/')}/${{{created}}}{ending}"
    keys: dict[str, Any] = {"result": {"created": f"item.{field}"}}
    keys["undo"] = [{"request": f"DELETE {path}"}]
    summary = f"{delete.line}, with the `{field}` that it returns"
    read = ApiOperation(delete.document, "GET", delete.path, delete.item)
    if not isinstance(delete.item.get("get"), dict) or _needs_more_than_its_path(read):
        return GuessedInverse(summary, keys, calls=delete.line)

    def of_same_item(value: str) -> str:
        """A wrong guess must not lead to another object."""
        return f"body.id == results.call.id && {value} || `null`" if has_id and field != "id" else value

    value = of_same_item(_lost_by_deletion(read, body))
    keys["watch"] = {"created": {"request": f"GET {path}", "value": value, "save": False}}
    former = tuple(map(of_same_item, former_expressions(read, _response_fields(read), body)))
    return GuessedInverse(summary, keys, calls=delete.line, former_watches=former)


def _needs_more_than_its_path(operation: ApiOperation) -> bool:
    return any(each.get("required") for each in operation.parameters("query", "header", "body"))


def _lost_by_deletion(read: ApiOperation, body: Any) -> str:
    """Return the expression that selects what a deletion would lose. That includes all that a request can set."""
    document = read.document
    fields = _response_fields(read)
    references = referring_fields(document, fields, read.path)
    own = list(own_field_schemas(document, fields, references))
    settable = settable_fields(read, fields)
    compared = {name for name, schema in own if not _changes_by_itself(document, name, schema, settable)}
    names = dict.fromkeys(name for name, _ in own)
    ignored = list_literal(name for name in names if name not in compared)
    if body is not None:  # a call can send a field that the description omits
        ignored = f"without({ignored}, {_SENT_NAMES})"
    maps = dict.fromkeys(name for name, schema in own if _is_settable_map(document, name, schema, settable))
    return f"created_fields(body, {ignored}, {list_literal(references)}, {list_literal(maps)})"


def _changes_by_itself(document: OpenApiDocument, name: str, schema: Any, settable: SettableFields) -> bool:
    """`was_ignored` keeps each field compared that an earlier release compared."""
    if plain_name(name) in settable.names or document.resolve(schema).get("type") in ("array", "boolean"):
        return False
    if settable.takes_any_field and not is_read_only(document, schema):
        return names_activity(name) and was_ignored(name)
    return is_bookkeeping(name) and was_ignored(name)


def _is_settable_map(document: OpenApiDocument, name: str, schema: Any, settable: SettableFields) -> bool:
    """Whether a request can put members of any name into this field."""
    if plain_name(name) in settable.maps:
        return True
    is_map = document.resolve(schema).get("type") == "object" and not fields_of(document, schema)[0]
    return is_map and settable.takes_any_field and not is_read_only(document, schema)
