"""What a gateway offers to agents: one `propose_*` tool per intent, the status tool, and the server instructions."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final

from capabilities.details import GrantAction, grant_action_named
from execution import catalog
from execution.proposal import IntakeRefused, Proposal
from server.gateway.arguments import (
    ProposeProvisioning,
    ProposePublish,
    normalize_arguments,
    parse_arguments,
)
from server.gateway.articles.editing import ArticleEditing, Editing
from server.gateway.custom_arguments import CustomArguments
from server.gateway.errors import GatewayRefused, intake_refusal
from server.gateway.request import provision_proposal, publish_proposal
from server.gateway.requests import ProposalCall, ToolRequest
from server.gateway.texts.instructions import GENERAL_INSTRUCTIONS, INSTRUCTIONS, SERVICES_TOO
from server.gateway.texts.tool_texts import PROPOSE, PROVISION, ToolText, publish_schema


@dataclass(frozen=True, slots=True)
class ProposeTool:
    """An intent's tool. `request` takes what `normalize` returned and raises GatewayRefused."""

    text: ToolText
    normalize: Callable[[Mapping[str, Any]], Mapping[str, Any]]
    request: Callable[[Mapping[str, Any]], ToolRequest]
    revised_by: str = ""
    """The argument that takes `next_version`. Empty if another system sets the versions."""
    editing: Editing = field(default_factory=Editing, kw_only=True)


def _built_in_tool[A: (ProposePublish, ProposeProvisioning)](
    text: ToolText, model: type[A], proposal: Callable[[A], Proposal]
) -> ProposeTool:
    def build_proposal_call(given: Mapping[str, Any]) -> ProposalCall:
        arguments = parse_arguments(model, given, is_proposal=True)
        return ProposalCall(proposal(arguments), arguments.wait_seconds, arguments.preview)

    return ProposeTool(text, partial(normalize_arguments, model), build_proposal_call)


BUILT_IN: Final[Mapping[str, ProposeTool]] = {
    GrantAction.PUBLISH: replace(
        _built_in_tool(PROPOSE, ProposePublish, publish_proposal), revised_by="version", editing=ArticleEditing()
    ),
    GrantAction.PROVISION: _built_in_tool(PROVISION, ProposeProvisioning, provision_proposal),
}


def propose_tools_for(known: catalog.Catalog, grants: Iterable[str]) -> tuple[ProposeTool, ...]:
    """Return the tools of the intents with those short names."""
    return tuple(_propose_tool(known, name) for name in grants)


def _propose_tool(known: catalog.Catalog, grant: str) -> ProposeTool:
    if grant not in BUILT_IN:
        return _custom_tool(known.intents[grant_action_named(grant).action])
    tool = BUILT_IN[grant]
    steps = sorted({step.name for of_site in known.added_steps.by_site.values() for step in of_site})
    if grant == GrantAction.PUBLISH and steps:
        return replace(tool, text=replace(tool.text, input_schema=publish_schema(steps)))
    return tool


def _custom_tool(intent: catalog.CatalogEntry) -> ProposeTool:
    tool = intent.tool
    assert tool is not None, "every intent in remit.toml has a tool"
    arguments = CustomArguments(tool.arguments, intent.places)

    def build_proposal_call(given: Mapping[str, Any]) -> ProposalCall:
        options, own = arguments.parse(given)
        try:
            proposal = tool.proposal(options.place, own)
        except IntakeRefused as error:
            raise GatewayRefused(intake_refusal(error)) from None
        return ProposalCall(replace(proposal, repeat_of=options.repeat_of), options.wait_seconds, options.preview)

    description = (
        f"{tool.description.strip()}\nThis tool only proposes it. Remit saves the proposal before it responds, and "
        "acts after approval. The same values return the same command, so retry after a timeout. preview=true is a "
        "dry run."
    )
    title = f"Propose: {intent.grant.replace('_', ' ')}"
    text = replace(PROPOSE, name=intent.name, title=title, description=description, input_schema=arguments.schema)
    return ProposeTool(text, arguments.normalize, build_proposal_call, intent.revised_by)


def instructions_for(offers: Sequence[ProposeTool]) -> str:
    """Return the server instructions sent to the model."""
    names = [offer.text.name for offer in offers]
    if set(names) <= {PROPOSE.name, PROVISION.name}:
        return INSTRUCTIONS + SERVICES_TOO * (PROVISION.name in names)
    return GENERAL_INSTRUCTIONS
