"""The `request_id` of a proposal. Like the reason, it is taken out before a tool reads its arguments."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, Final

from server.gateway.arguments import REQUEST_ID, REQUEST_ID_CHARS_MAX, REQUEST_ID_META_KEYS
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.texts.tool_texts import ToolText

_DESCRIPTION: Final = "The ticket or job ID, if you were given one. Never invent it."


def has_own_request_id(text: ToolText) -> bool:
    """Whether an intent declares an argument of this name, which keeps its meaning."""
    return REQUEST_ID in text.input_schema["properties"]


def with_request_id(text: ToolText) -> ToolText:
    """Add the option to the definition of a tool that proposes."""
    if has_own_request_id(text):
        return text
    properties = {**text.input_schema["properties"], REQUEST_ID: {"type": "string", "description": _DESCRIPTION}}
    return replace(text, input_schema={**text.input_schema, "properties": properties})


def chosen_request_id(envelope: Mapping[str, Any], argument: object) -> str:
    """Return the ID of a call, or an empty string. The program's `_meta` overrides the model's argument."""
    meta = envelope.get("_meta")
    for key in REQUEST_ID_META_KEYS:
        if isinstance(meta, Mapping) and (request_id := parse_request_id(meta.get(key))):
            return request_id
    return parse_request_id(argument)


def parse_request_id(value: object) -> str:
    """Return the ID without surrounding spaces. A ticket's number counts as its digits. Raises GatewayRefused."""
    if value is None:
        return ""
    if type(value) is int:
        value = str(value)
    # JSON can carry half of a surrogate pair, which cannot be stored. Replacing it would merge different IDs.
    if (
        not isinstance(value, str)
        or len(value) > REQUEST_ID_CHARS_MAX
        or value.encode(errors="ignore").decode() != value
    ):
        fix = f"`{REQUEST_ID}` must be a text of at most {REQUEST_ID_CHARS_MAX} characters."
        raise GatewayRefused(standard_refusal("invalid_argument", field=REQUEST_ID, fix=fix))
    return value.strip()
