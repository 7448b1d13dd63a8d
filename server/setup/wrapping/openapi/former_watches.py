"""Recognizes what releases 0.3.0 to 0.11.0 compared before they deleted a created item.

They left out each field whose name contained a word such as `etag` or `version`, even if a request could set it.
A file does not record where its expression came from, so that is known by its exact text.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from server.setup.wrapping.openapi.operations import ApiOperation
from server.setup.wrapping.openapi.owned_fields import list_literal, own_field_schemas, referring_fields
from server.setup.wrapping.openapi.schemas import fields_of

_WORDS: Final = "updated|modified|changed|accessed|etag|revision|version|_seen"
_IGNORED_BY_0_3: Final = re.compile(rf"(?i).*({_WORDS}|views).*")
_IGNORED_SINCE_0_4: Final = re.compile(rf"(?i).*({_WORDS}|(?<!re)views|last_?login).*")
_IGNORED_SINCE_0_8: Final = re.compile(rf"{_IGNORED_SINCE_0_4.pattern}|.*_ago")
_FORMER_SHAPE: Final = re.compile(
    r"(body\.id == results\.call\.id && )?(omit|own_fields)\(body, (without\()?`(?P<names>\[[^`]*\])`"
    r"(, keys\(args\.body\)\))?(, `\[[^`]*\]`)?\)( \|\| `null`)?"
)


def was_ignored(name: str) -> bool:
    """Whether release 0.11.0 took a field of this name for bookkeeping."""
    return _IGNORED_SINCE_0_8.fullmatch(name) is not None


def former_expressions(read: ApiOperation, fields: Mapping[str, Any], body: Any) -> Iterator[str]:
    """Yield each release's expression for the item that `read` returns. `body` is the schema of its creation."""
    document = read.document
    yield f"omit(body, {list_literal(filter(_IGNORED_BY_0_3.fullmatch, fields))})"
    for knows_end_slashes in (False, True):
        references = referring_fields(document, fields, read.path, knows_end_slashes=knows_end_slashes)
        names = dict.fromkeys(name for name, _ in own_field_schemas(document, fields, references))
        for pattern in (_IGNORED_SINCE_0_4, _IGNORED_SINCE_0_8):
            changing = list(filter(pattern.fullmatch, names))
            ignored = list_literal(changing)
            if not fields_of(document, body)[0].keys().isdisjoint(changing):
                ignored = f"without({ignored}, keys(args.body))"
            yield f"own_fields(body, {ignored}, {list_literal(references)})"


def watched_value(keys: Mapping[str, Any]) -> str:
    """Return the expression that a tool's table, or a guess, compares before the deletion. It may be empty."""
    value: Any = keys
    for name in ("watch", "created", "value"):
        value = value.get(name) if isinstance(value, dict) else None
    return value if isinstance(value, str) else ""


def looks_former(keys: Mapping[str, Any]) -> bool:
    """Whether those keys seem to have such an expression, and ignore some field. Only the description can prove it."""
    found = _FORMER_SHAPE.fullmatch(watched_value(keys))
    names = re.findall(r'"([^"]*)"', found["names"]) if found else []
    return bool(names) and all(was_ignored(name) or _IGNORED_BY_0_3.fullmatch(name) for name in names)
