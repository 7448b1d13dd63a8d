"""The `based_on` of a proposal. Like the reason, it is taken out before a tool reads its arguments."""

import json
import re
from contextlib import suppress
from dataclasses import replace
from typing import Final

from execution.core.calls.refusals import BASED_ON
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.offers import ProposeTool
from server.gateway.proposals.plans import PlanTool
from server.gateway.texts.tool_texts import ToolText
from server.gateway.wrapped import WrappedProposeTool

_READS_MAX: Final = 100
_READ_ID: Final = re.compile(r"cmd_\w{1,64}", re.ASCII)
_SCHEMA: Final = {
    "type": "array",
    "items": {"type": "string"},
    "description": "Only if workers share your name: the command_id of each read that you computed this from.",
}


def takes_based_on(offer: ProposeTool) -> bool:
    """Whether Remit can tell what the tool replaces."""
    return isinstance(offer, PlanTool) or (isinstance(offer, WrappedProposeTool) and offer.has_diff)


def with_based_on(offer: ProposeTool) -> ToolText:
    """Return the tool's definition, with the option if it takes it."""
    text = offer.text
    if not takes_based_on(offer):
        return text
    properties = {**text.input_schema["properties"], BASED_ON: _SCHEMA}
    return replace(text, input_schema={**text.input_schema, "properties": properties})


def parse_based_on(offer: ProposeTool, value: object) -> tuple[str, ...]:
    """Accept one ID, a list, or a list as JSON text, which some hosts send. Raises GatewayRefused."""
    if isinstance(value, str):
        text = value.strip()
        value = [text] if text else []
        with suppress(ValueError, RecursionError):
            value = json.loads(text)
    if value is None or value == []:
        return ()
    if not takes_based_on(offer):
        raise _invalid(f"Remit cannot tell what this tool replaces, so it cannot check `{BASED_ON}`. Leave it out.")
    are_ids = isinstance(value, list) and all(isinstance(each, str) and _READ_ID.fullmatch(each) for each in value)
    if not isinstance(value, list) or not are_ids or len(value) > _READS_MAX:
        raise _invalid(f"`{BASED_ON}` must be a list with the command_id of at most {_READS_MAX} reads.")
    return tuple(dict.fromkeys(value))


def _invalid(fix: str) -> GatewayRefused:
    return GatewayRefused(standard_refusal("invalid_argument", field=BASED_ON, fix=fix))
