"""Finds what a tool's own schema says about the numbers in a call, because a number does not show its unit."""

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any, Final

from pydantic import BaseModel

from execution.catalog import Catalog, CatalogEntry
from execution.text.titles import shorten_title
from server.operations.approvals.argument_schemas import schema_alternatives
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.request import RequestScreen

_CHARS_MAX: Final = 200
_NUMBER: Final = re.compile(r"-?\d+(\.\d+)?")
_INDEX: Final = re.compile(r"\[\d+\]")
_Schema = Mapping[str, Any]


def number_descriptions(intent: CatalogEntry | None, arguments: Mapping[str, Any]) -> dict[str, str]:
    """Return the description of each argument that has a number, by its `note_path`.

    They are the words of the server or of the intent's author, and are not signed.
    """
    if intent is None or intent.tool is None:
        return {}
    schema = intent.tool.input_schema or _model_schema(intent.tool.arguments)
    try:
        return dict(_descriptions(schema, schema, "", arguments, ""))
    except AttributeError, TypeError:  # a server's malformed schema must not keep a page from opening
        return {}


def call_descriptions(catalog: Catalog, shown: RequestScreen) -> dict[str, str]:
    """Return `number_descriptions` for the request of a single call. Other requests have none."""
    if not isinstance(shown, CustomApprovalScreen):
        return {}
    return number_descriptions(catalog.intents.get(f"propose_{shown.saga.root.command_type.lower()}"), shown.arguments)


def note_path(path: str) -> str:
    """Return `lines.amount` for `lines[3].amount`."""
    return _INDEX.sub("", path)


@lru_cache(maxsize=128)
def _model_schema(model: type[BaseModel]) -> _Schema:
    return model.model_json_schema()


def _descriptions(schema: _Schema, node: object, path: str, value: Any, inherited: str) -> Iterator[tuple[str, str]]:
    """A number in a list has the description of the list, unless it has its own."""
    options = schema_alternatives(node, schema)
    texts = (option.get("description") for option in options)
    description = next((text for text in texts if isinstance(text, str) and text.strip()), inherited)
    if isinstance(value, Mapping):
        members = [each for option in options if isinstance(each := option.get("properties"), Mapping)]
        for name, member in value.items():
            if described := next((each[name] for each in members if name in each), None):
                yield from _descriptions(schema, described, f"{path}.{name}" if path else name, member, "")
    elif isinstance(value, list):
        item: object = next((option["items"] for option in options if "items" in option), {})
        for member in value[:3]:  # the members of a list are alike
            yield from _descriptions(schema, item, path, member, description)
    elif description and _is_number(value):
        yield path, shorten_title(" ".join(description.split()), _CHARS_MAX)


def _is_number(value: object) -> bool:
    if isinstance(value, str):
        return _NUMBER.fullmatch(value) is not None
    return isinstance(value, int | float) and not isinstance(value, bool)
