"""The MCP tools of wrapped servers.

A server's values are nested under `arguments`, so that they cannot clash with Remit's options and are not normalized.
"""

import json
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from pydantic import Field, ValidationError

from capabilities.details import Details
from capabilities.strict_json import has_too_many_values
from execution import catalog
from execution.catalog import ServerTool
from execution.core.calls.tools import dry_run_name
from execution.proposal import IntakeRefused
from server.gateway.arguments import (
    check_nesting,
    explain_validation_error,
    normalize_arguments,
    refuse_rounded_numbers,
    with_proposal_options,
)
from server.gateway.custom_arguments import ProposalOptions
from server.gateway.errors import GatewayRefused, intake_refusal, standard_refusal
from server.gateway.offers import ProposeTool
from server.gateway.requests import ListedCall, PlanCall, ProposalCall
from server.gateway.texts.lean_schemas import lean_schema
from server.gateway.texts.tool_texts import ToolText

_OPTIONS: Final[Mapping[str, Any]] = {
    "place": {"type": "string", "description": "Name of the target. query_command_status detail=detailed lists them."},
    "revision": {"type": "integer", "description": "Increase only to correct a proposal with the same key."},
    "repeat_of": {"type": "string", "description": "Only to run an identical, finished call again: its command_id."},
    "preview": {"type": "boolean", "description": "Dry run."},
    "wait_seconds": {"type": "integer", "description": "How long to wait for the result."},
}
"""These are shorter than in other tools, because a model reads them once for every tool of the server."""
_DECODED_VALUES_MAX: Final = 50_000
"""As many as the request could have had without the encoding."""
PROPOSES: Final = "This only proposes the call, which runs once after approval. The status then has its result."
_RUNS_EACH_TIME: Final = "Once you have that result, the same call runs again."


class _WrappedToolOptions(ProposalOptions):
    revision: int = Field(default=1, ge=1, le=2**31 - 1)


@dataclass(frozen=True, slots=True)
class WrappedProposeTool(ProposeTool):
    """A `propose_*` tool of the server `grant`. With `has_dry_run`, its preview shows what would change."""

    grant: str = ""
    has_dry_run: bool = False
    has_diff: bool = False


@dataclass(frozen=True, slots=True)
class WrappedQueryTool:
    """A `query_*` tool, which runs the read `operation` of the server `grant`.

    as_proposal: takes the calls for which the tool needs approval.
    """

    text: ToolText
    grant: str
    operation: str
    tool: ServerTool
    as_proposal: ProposeTool | None = None

    def request(self, given: Mapping[str, Any]) -> tuple[str, dict[str, Any]]:
        """Return the place and the arguments of a normalized call. Raises GatewayRefused."""
        options, arguments = _parse_call(self.tool, self.text, given)
        return options.place, arguments


def wrapped_offers(known: catalog.Catalog) -> Iterator[ProposeTool]:
    """Yield a `propose_*` tool for each write."""
    for grant, server in known.servers.items():
        for name, tool in server.tools.items():
            if not tool.read_only:
                intent = known.intents[f"propose_{grant}.{name}"]
                text = _tool_text(grant, name, tool, (intent.revised_by, "repeat_of", "preview", "wait_seconds"))
                if tool.runs_each_time:
                    text = replace(text, description=f"{text.description} {_RUNS_EACH_TIME}", idempotent=False)
                yield WrappedProposeTool(
                    text,
                    normalize_options,
                    partial(_proposal_request, intent, tool, text),
                    intent.revised_by,
                    grant,
                    has_dry_run=(grant, dry_run_name(name)) in known.reads,
                    has_diff=tool.has_diff,
                )


def wrapped_queries(known: catalog.Catalog) -> Iterator[WrappedQueryTool]:
    """Yield a `query_*` tool for each read."""
    for grant, server in known.servers.items():
        for name, tool in server.tools.items():
            if tool.read_only:
                text = _tool_text(grant, name, tool, ())
                as_proposal = None
                if intent := known.intents.get(f"propose_{grant}.{name}"):
                    as_proposal = ProposeTool(text, normalize_options, partial(_proposal_request, intent, tool, text))
                yield WrappedQueryTool(text, grant, name, tool, as_proposal)


def server_instructions(known: catalog.Catalog, tool_names: Collection[str]) -> dict[str, str]:
    """Return the reviewed instructions, by server, of the servers that offer any of these tools."""
    return {
        grant: server.instructions
        for grant, server in known.servers.items()
        if any(tool.name in tool_names for tool in server.tools.values())
    }


def normalize_options(given: Mapping[str, Any]) -> dict[str, Any]:
    """Normalize Remit's options. Some hosts send an object as JSON text, so `arguments` itself is decoded."""
    options = {name: value for name, value in given.items() if name != "arguments" and value not in (None, "")}
    arguments = given.get("arguments")
    if isinstance(arguments, str):
        if has_too_many_values(arguments.encode(errors="replace"), _DECODED_VALUES_MAX):
            fix = f"`arguments` may have at most {_DECODED_VALUES_MAX} JSON values. Split the call."
            raise GatewayRefused(standard_refusal("invalid_argument", field="arguments", fix=fix))
        with suppress(ValueError, RecursionError):
            decoded = json.loads(arguments or "{}")
            json.dumps(decoded, allow_nan=False, ensure_ascii=False).encode()  # refuses NaN and lone surrogates
            refuse_rounded_numbers(arguments or "{}")
            arguments = decoded
    return normalize_arguments(_WrappedToolOptions, options) | ({} if arguments is None else {"arguments": arguments})


def _tool_text(grant: str, name: str, tool: ServerTool, options: tuple[str, ...]) -> ToolText:
    own, place = tool.schema_at("/properties/arguments"), ["place"] if len(tool.places) > 1 else []
    if tool.is_connector:
        own = lean_schema(own)
    return ToolText(
        name=tool.name,
        title=f"{grant}: {name.replace('_', ' ')}",
        description=tool.description if tool.read_only else f"{tool.description}\n{PROPOSES}",
        input_schema={
            "type": "object",
            "properties": {"arguments": own, **{option: _OPTIONS[option] for option in (*place, *options) if option}},
            "required": ["arguments", *place],
            "additionalProperties": False,
        },
        output_schema={"type": "object"},
        read_only=tool.read_only,
        idempotent=True,
        granted_by=partial(_any_resource_has_prefix, tuple(f"{grant}/{each}/" for each in tool.places)),
    )


def _any_resource_has_prefix(prefixes: tuple[str, ...], details: Details) -> bool:
    return any(resource.startswith(prefixes) for detail in details for resource in detail.resources)


def _parse_call(
    tool: ServerTool, text: ToolText, given: Mapping[str, Any]
) -> tuple[_WrappedToolOptions, dict[str, Any]]:
    check_nesting(given)
    properties, rest = text.input_schema["properties"], dict(given)
    arguments = rest.pop("arguments", {})
    if rest.keys() - {"place", *properties} or not isinstance(arguments, dict):
        names = properties if tool.read_only else with_proposal_options(properties)
        fix = f"Put the tool's own values in the object `arguments`. Valid top-level names: {', '.join(names)}."
        raise GatewayRefused(standard_refusal("invalid_argument", field="arguments", fix=fix))
    try:
        options = _WrappedToolOptions.model_validate(
            rest if "place" in properties else {"place": tool.places[0], **rest}
        )
        tool.check(arguments)
    except ValidationError as error:
        raise GatewayRefused(explain_validation_error(error, properties)) from None
    except ValueError as error:
        fix = f"`arguments` is invalid: {error}."
        raise GatewayRefused(standard_refusal("invalid_argument", field="arguments", fix=fix)) from None
    if options.place not in tool.places:
        raise GatewayRefused(
            standard_refusal("unknown_place", field="place", fix="This tool is not available in that place.")
        )
    return options, arguments


def _proposal_request(
    intent: catalog.CatalogEntry, tool: ServerTool, text: ToolText, given: Mapping[str, Any]
) -> ProposalCall | PlanCall:
    """A connector may divide a call into parts, which run as a plan."""
    assert intent.tool is not None, "a tool that is offered can be proposed"
    options, arguments = _parse_call(tool, text, given)
    try:
        title, parts = tool.parts(options.place, arguments) if tool.parts else ("", [arguments])
        models = (intent.tool.arguments(arguments=part, revision=options.revision) for part in parts)
        proposals = [intent.tool.proposal(options.place, each) for each in models]
    except IntakeRefused as error:
        raise GatewayRefused(intake_refusal(error)) from None
    if len(proposals) == 1:
        return ProposalCall(replace(proposals[0], repeat_of=options.repeat_of), options.wait_seconds, options.preview)
    return PlanCall(
        title=title,
        calls=tuple(
            ListedCall(tool=text.name, proposal=each, continues=number < len(proposals))
            for number, each in enumerate(proposals, start=1)
        ),
        repeat_of=options.repeat_of,
        wait_s=options.wait_seconds,
        preview=options.preview,
    )
