"""Finds request bodies whose schema contradicts the description itself. Remit would refuse valid calls to those."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, Final

from server.intents.declared.schema import InvalidDeclaration
from server.intents.declared.schemas.json_schema import JsonSchema
from server.setup.wrapping.openapi.document import UnsupportedOperation
from server.setup.wrapping.openapi.operations import ApiOperation
from server.setup.wrapping.openapi.schemas import fields_of, json_schema

EXAMPLES_MAX: Final = 10
_PARTIAL_UPDATE: Final = re.compile(
    r"\bonly (the |those )?\w+( that| which)?( are| is| you)? (submit|sen[dt]|provid|suppl|specif|pass|includ)",
    re.IGNORECASE,
)


def body_doubt(operation: ApiOperation, media: dict[str, Any]) -> str:
    """Return why the schema of this Media Type Object seems wrong, or an empty string."""
    document, schema = operation.document, media.get("schema") or {}
    required = fields_of(document, schema)[1]
    is_update = operation.method in ("PUT", "PATCH")
    if is_update and required[1:] and _PARTIAL_UPDATE.search(str(operation.data.get("description"))):
        return f"it requires {len(required)} fields, although its text says that only those that are sent change"
    with suppress(InvalidDeclaration, UnsupportedOperation):
        for example in list(_examples(operation, media))[:EXAMPLES_MAX]:
            try:
                JsonSchema("body", json.dumps(json_schema(document, schema))).validated(example, advise=False)
            except InvalidDeclaration:
                raise
            except ValueError as error:
                return f"its own example fails ({error})"
    return ""


def _examples(operation: ApiOperation, media: dict[str, Any]) -> Iterator[Any]:
    """An example that is a string may be the serialized body, so only objects and lists count."""
    resolve = operation.document.resolve
    named = media["examples"].values() if isinstance(media.get("examples"), dict) else ()
    values = [media.get("example"), *(resolve(each).get("value") for each in named)]
    return (value for value in values if isinstance(value, dict | list))
