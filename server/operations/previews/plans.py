"""The dry runs and stored plans behind `remit preview`. They need no token and propose nothing."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from _remit.error_codes import ErrorCode
from capabilities.details import GrantAction
from execution.admission.groups import group_proposal
from execution.admission.repeat import build_repeat_proposal
from execution.articles.withdrawal.saga import withdrawal_proposal
from execution.core.plans.groups import GROUP_KIND
from execution.proposal import GroupCall, IntakeRefused, Proposal, Proposer
from execution.text.timestamps import parse_instant
from server.exits import CommandFailed, ExitCode
from server.gateway import request
from server.gateway.errors import GatewayRefused
from server.gateway.offers import ProposeTool, propose_tools_for
from server.gateway.preview import plan_of_command, plan_of_proposal, preview_of
from server.gateway.proposals.dry_runs import checked_preview
from server.gateway.proposals.plans import plan_offers
from server.gateway.records import StoreRecords
from server.gateway.requests import PlanCall, ProposalCall
from server.gateway.results import Preview
from server.gateway.wrapped import wrapped_offers
from server.operations.history.lookup import find_status, saga_of
from server.operations.previews.dry_runs import read_for_operator
from server.operations.repair.proposals import (
    explain_intake_refusals,
    is_for_another_reason,
    operator_as_proposer,
    publication_to_withdraw,
)
from server.runtime.installation import Installation


async def preview_publication(at: Installation, given: Mapping[str, Any], operator: str) -> Preview:
    """Preview `propose_publish` with these arguments. Raises CommandFailed."""
    return await preview_tool_call(at, GrantAction.PUBLISH, given, operator)


async def preview_tool_call(at: Installation, grant: str, given: Mapping[str, Any], operator: str) -> Preview:
    """Preview a call of an intent's tool. Raises CommandFailed."""
    offer = _find_tool(at, grant)
    with _explain_invalid_arguments():
        call = offer.request(offer.normalize(given))
        if isinstance(call, PlanCall):
            proposal, proposer, size = await _prepare_plan(at, call, operator)
        else:
            assert isinstance(call, ProposalCall), "the tool for undos cannot be named here"
            proposal, proposer, size = await _prepare_call(at, call.proposal, operator)
    preview = await _dry_run(at, proposal, proposer, content_bytes=size)
    return await checked_preview(at.catalog, proposal, preview, partial(read_for_operator, at, operator))


@contextmanager
def _explain_invalid_arguments() -> Iterator[None]:
    try:
        yield
    except GatewayRefused as error:
        found = error.refusal
        said = (
            f"Cannot preview this proposal: {found.code.replace('_', ' ')}{f' ({found.field})' if found.field else ''}."
        )
        raise CommandFailed(found.code, said, found.fix, ExitCode.USAGE) from None


async def _prepare_call(at: Installation, wanted: Proposal, operator: str) -> tuple[Proposal, Proposer, int]:
    """Return the proposal with its content, its assumed proposer and the content's size."""
    payload = await request.find_payload(wanted, StoreRecords(at.store, at.clock))
    proposal = request.with_payload(wanted, payload)
    publish_at = proposal.arguments.get("publish_at") if proposal.intent == GrantAction.PUBLISH.action else None
    return proposal, _assumed_proposer(at, operator, publish_at), payload.size


async def _prepare_plan(at: Installation, plan: PlanCall, operator: str) -> tuple[Proposal, Proposer, int]:
    """Like `_prepare_call`, for a plan or for one call that changes several objects."""
    calls = []
    total = 0
    for call in plan.calls:
        proposal, proposer, size = await _prepare_call(at, call.proposal, operator)
        calls.append(
            GroupCall(tool=call.tool, proposal=proposal, proposer=proposer, uses=call.uses, continues=call.continues)
        )
        total += size
    with explain_intake_refusals():
        return (*group_proposal(plan.title, calls, plan.repeat_of), total)


def _plan_tool(at: Installation) -> ProposeTool:
    single = [grant for grant in at.config.settings.grants() if grant not in at.catalog.servers]
    offers = plan_offers([*propose_tools_for(at.catalog, single), *wrapped_offers(at.catalog)])
    if not offers:
        fix = "Add a system with `remit wrap`."
        raise CommandFailed("unknown_intent", "This home has no tools for a plan.", fix, ExitCode.USAGE)
    return offers[0]


def _find_tool(at: Installation, name: str) -> ProposeTool:
    """Return the tool of the intent `NAME` or `SERVER.TOOL`, or the one for plans. Raises CommandFailed."""
    if name == GROUP_KIND and name not in at.config.settings.intent:
        return _plan_tool(at)
    grant, _, tool = name.partition(".")
    if (server := at.catalog.servers.get(grant)) is None:
        return propose_tools_for(at.catalog, [name])[0]
    if tool not in (writes := [each for each, found in server.tools.items() if not found.read_only]):
        raise CommandFailed(
            ErrorCode.USAGE, f"Name a write tool, as {grant}.TOOL.", f"Tools: {', '.join(writes)}.", ExitCode.USAGE
        )
    return next(offer for offer in wrapped_offers(at.catalog) if offer.text.name == server.tools[tool].name)


def _assumed_proposer(at: Installation, operator: str, publish_at: str | None) -> Proposer:
    """Return a proposer whose authorization is assumed to last until `publish_at`."""
    proposer = operator_as_proposer(at, operator, "")
    if publish_at is None:
        return proposer
    lasts_until_s = int(parse_instant(publish_at).timestamp()) + 1
    return replace(proposer, grant_until_s=max(proposer.grant_until_s or 0, lasts_until_s))


async def preview_withdrawal(at: Installation, command_id: str, operator: str) -> Preview:
    """Preview withdrawing the article that a command published. Raises CommandFailed."""
    proposal = withdrawal_proposal(await publication_to_withdraw(at, command_id), reason="")
    return await _operator_dry_run(at, proposal, operator_as_proposer(at, operator, ""))


async def preview_repeat(at: Installation, command_id: str, operator: str) -> Preview:
    """Preview repeating a command. Raises CommandFailed."""
    saga, now_ms = await saga_of(at, command_id), at.clock.now_ms()
    return await _operator_dry_run(
        at, *build_repeat_proposal(saga, at.catalog, operator=operator, reason="", now_ms=now_ms)
    )


async def preview_accepted_command(at: Installation, command_id: str) -> Preview:
    """Return the plan with which a command was accepted. Raises CommandFailed."""
    root, view = (await saga_of(at, command_id)).root, await find_status(at, command_id)
    if at.catalog.find(root.command_type, root.definition_version) is None:
        said = f"This version of Remit does not have {root.command_type} v{root.definition_version}."
        raise CommandFailed("unknown_definition", said, "Run this with the Remit release that accepted it.")
    found = preview_of(plan_of_command(root, at.catalog), detailed=True)
    said = f"Plan of command {root.command_id} (state: {view.state})."
    return found.model_copy(update={"say_to_user": said})


async def _dry_run(
    at: Installation, proposal: Proposal, proposer: Proposer, *, content_bytes: int | None = None
) -> Preview:
    with explain_intake_refusals():
        plan = plan_of_proposal(await at.intake().dry_run(proposal, proposer), at.catalog)
    return preview_of(plan, content_bytes=content_bytes, detailed=True)


async def _operator_dry_run(at: Installation, proposal: Proposal, proposer: Proposer) -> Preview:
    """Preview an operator's proposal. If it already exists, even with another reason, show that plan."""
    with explain_intake_refusals():
        try:
            checked = await at.intake().dry_run(proposal, proposer)
        except IntakeRefused as error:
            if not is_for_another_reason(error, proposal) or error.command_id is None:
                raise
            return await preview_accepted_command(at, error.command_id)
    if checked.existing is not None:
        return await preview_accepted_command(at, checked.existing.command_id)
    return preview_of(plan_of_proposal(checked, at.catalog), detailed=True)
