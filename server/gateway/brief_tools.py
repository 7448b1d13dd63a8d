"""Shorter tool definitions for brief mode. A model reads every definition in each request.

They leave out options and explanations that a model seldom needs. The tools still accept every option.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from server.gateway.offers import ProposeTool
from server.gateway.proposals import undo
from server.gateway.proposals.plans import PlanTool
from server.gateway.proposals.reason import with_reason
from server.gateway.texts.tool_texts import QUERY, ToolText, with_changes
from server.gateway.wrapped import PROPOSES, WrappedProposeTool, WrappedQueryTool

_PLAN: Final = (
    "For 2+ writes: one approval, in order. Failure may undo them, not under rules. A call has a "
    "propose_* tool and its inner `arguments`. `use` copies from an earlier result (from 1) by JSON pointer."
)
_UNDO: Final = "Undo or withdraw a command or plan. Prefer this to writing old values back."
_STATUS: Final = "Get a status, or find commands. until=done waits through approval; count up `attempt`."
_STATUS_OPTIONS: Final = ("command_id", "until", "attempt", "cursor", "search", "detail")
_SELDOM_NEEDED: Final = ("preview", "wait_seconds")
_STRUCTURE: Final = ("type", "enum", "required", "additionalProperties")


def brief_texts(
    texts: Sequence[ToolText], offers: Sequence[ProposeTool], queries: Sequence[WrappedQueryTool]
) -> list[ToolText]:
    """Shorten the tools of wrapped servers, plans and undo. Other intents need the whole status tool."""
    wrapped = [*(offer.text for offer in offers if isinstance(offer, WrappedProposeTool)), *(q.text for q in queries)]
    short = {text.name: _wrapped_tool(text) for text in wrapped}
    undo_name = _undo_name({offer.text.name for offer in offers})
    for offer in offers:
        if isinstance(offer, PlanTool):
            short[offer.text.name] = _own_tool(offer.text, _PLAN, _usual_options(offer.text))
        elif isinstance(offer, WrappedProposeTool) and offer.has_dry_run:
            short[offer.text.name] = _wrapped_tool(offer.text, also=("preview",))
        elif offer.text.name == undo_name:
            short[offer.text.name] = _own_tool(offer.text, _UNDO, _usual_options(offer.text))
    for name in short.keys() & {offer.text.name for offer in offers}:
        short[name] = with_reason(short[name], is_brief=True)
    others = [text for text in texts if text.name not in short]
    if len(others) == 1 and "post" not in others[0].input_schema["properties"]:
        short[QUERY.name] = _own_tool(others[0], _STATUS, _STATUS_OPTIONS)
        if "changes" in others[0].input_schema["properties"]:  # its name alone does not say what it takes
            short[QUERY.name] = with_changes(short[QUERY.name])
    return [short.get(text.name, text) for text in texts]


def _undo_name(names: Collection[str]) -> str:
    """Remit's tool takes a prefix if an intent has its name."""
    prefixed = f"remit_{undo.NAME}"
    return prefixed if prefixed in names else undo.NAME


def _usual_options(text: ToolText) -> list[str]:
    return [name for name in text.input_schema["properties"] if name not in _SELDOM_NEEDED]


def _wrapped_tool(text: ToolText, also: Sequence[str] = ()) -> ToolText:
    """The server's own description and schema stay as they are."""
    properties = {name: text.input_schema["properties"][name] for name in (*_usual_options(text), *also)}
    if "repeat_of" in properties:
        properties["repeat_of"] = {"type": "string"}  # a duplicate's result explains it
    schema = {"type": "object", "properties": properties, "required": text.input_schema["required"]}
    return replace(text, description=text.description.replace(PROPOSES, "Needs approval."), input_schema=schema)


def _own_tool(text: ToolText, description: str, options: Sequence[str]) -> ToolText:
    properties = {name: _structure_of(text.input_schema["properties"][name]) for name in options}
    schema = {"type": "object", "properties": properties}
    if required := text.input_schema.get("required"):
        schema["required"] = required
    return replace(text, description=description, input_schema=schema)


def _structure_of(schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return the schema without its explanations and limits. A refusal names the limit that a value breaks."""
    bare = {key: schema[key] for key in _STRUCTURE if key in schema}
    if "const" in schema:
        bare["enum"] = [schema["const"]]
    if "items" in schema:
        bare["items"] = _structure_of(schema["items"])
    if "properties" in schema:
        bare["properties"] = {name: _structure_of(each) for name, each in schema["properties"].items()}
    return bare
