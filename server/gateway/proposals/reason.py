"""The `reason` of a proposal. It is taken out before a tool reads its arguments, so it is no part of the change."""

from dataclasses import replace
from typing import Final

from server.gateway.arguments import REASON
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.texts.tool_texts import ToolText

_CHARS_MAX: Final = 500


def has_own_reason(text: ToolText) -> bool:
    """Whether an intent declares an argument of this name. It keeps that argument, which its approver sees anyway."""
    return REASON in text.input_schema["properties"]


def with_reason(text: ToolText, *, is_brief: bool = False) -> ToolText:
    """Add the option to the definition of a tool that proposes."""
    if has_own_reason(text):
        return text
    schema = {"type": "string"}
    if not is_brief:
        schema["description"] = "Why you propose this. The approver reads it."
    properties = {**text.input_schema["properties"], REASON: schema}
    return replace(text, input_schema={**text.input_schema, "properties": properties})


def parse_reason(value: object) -> str:
    """Return the reason as one line. Raises GatewayRefused."""
    if value is None:
        return ""
    if not isinstance(value, str) or len(value) > _CHARS_MAX:
        fix = f"`{REASON}` must be a text of at most {_CHARS_MAX} characters."
        raise GatewayRefused(standard_refusal("invalid_argument", field=REASON, fix=fix))
    # JSON can carry half of a surrogate pair, which cannot be stored.
    return " ".join(value.encode(errors="replace").decode().split())
