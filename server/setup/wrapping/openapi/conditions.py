"""Finds the arguments that make a request conditional, and the fields of a GET's response that they expect."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from server.intents.tool_words import split_words
from server.setup.wrapping.openapi.document import OpenApiDocument, UnsupportedOperation
from server.setup.wrapping.openapi.operations import ApiOperation, reads_above
from server.setup.wrapping.openapi.schemas import fields_of
from server.setup.wrapping.preconditions import Words, expected_field


def precondition_keys(operation: ApiOperation, arguments: Mapping[str, Any], required: list[str]) -> dict[str, Any]:
    """Return the table `preconditions`, from which a pair with that `read` gets its `condition` and `guard`.

    A server's file has no schemas of responses, so this is worked out while the description is at hand.
    """
    document = operation.document
    with suppress(UnsupportedOperation, AttributeError, LookupError, TypeError):  # that only costs the condition
        wanted = list(_conditional_arguments(document, arguments, required))
        for read in reads_above(operation) if wanted else ():
            fields = fields_of(document, read.response_schema())[0]
            found = {name: _field_path(document, fields, subject, described) for name, subject, described in wanted}
            if paths := {name: path for name, path in found.items() if path}:
                condition = {name: ".".join(path) for name, path in paths.items()}
                guard = {label: each for path in paths.values() for label, each in _branches(document, fields, path)}
                return {"read": read.name, "condition": condition, "guard": guard}
    return {}


def _conditional_arguments(
    document: OpenApiDocument, arguments: Mapping[str, Any], required: list[str]
) -> Iterator[tuple[str, Words, Words]]:
    """Yield each one's dotted name, the words of the field that it expects, and those of its description."""
    members, required_members = fields_of(document, arguments.get("body"))
    optional = {name: each for name, each in arguments.items() if name not in required}
    optional |= {f"body.{name}": each for name, each in members.items() if name not in required_members}
    for name, schema in optional.items():
        description = str(schema.get("description") or document.resolve(schema).get("description") or "")
        if subject := expected_field(name.removeprefix("body."), description):
            yield name, subject, _words(description)


def _field_path(document: OpenApiDocument, fields: Mapping[str, Any], subject: Words, described: Words) -> Words:
    """A `sha` that "the head must match" is `head.sha`, if the object has no `sha` of its own."""
    names = [name for name in fields if name.isidentifier()]
    if own := [name for name in names if _words(name) == subject]:
        return (own[0],)
    nested = [
        (name, inner)
        for name in names
        for inner in fields_of(document, fields[name])[0]
        if inner.isidentifier()
        and (_words(f"{name} {inner}") == subject or (_words(inner) == subject and name in described))
    ]
    return nested[0] if len(nested) == 1 else ()


def _branches(document: OpenApiDocument, fields: Mapping[str, Any], path: Words) -> Iterator[tuple[str, str]]:
    """A commit's hash tells a person nothing, so also show the branches. A changed base keeps the same head."""
    for name, schema in fields.items() if len(path) > 1 else ():
        if name.isidentifier() and {path[-1], "ref"} <= fields_of(document, schema)[0].keys():
            yield f"{name} branch", f"{name}.ref"


def _words(text: str) -> Words:
    return tuple(split_words(text))
