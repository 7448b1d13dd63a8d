"""What operators look at before anything is set in motion, and what was planned for a command: no token, no write."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from execution.admission.repeat import repetition_of
from execution.proposal import IntakeRefused, Proposal, Proposer
from execution.sagas.withdrawal.saga import withdrawal_of
from execution.text.timestamps import instant
from server.admin.lookup import find, saga_of
from server.admin.proposals import is_for_another_reason, own_proposer, published_by, refusals_said
from server.agent_api import request
from server.agent_api.arguments import ProposePublish, parse
from server.agent_api.errors import GatewayRefused
from server.agent_api.preview import foreseen, planned, shown
from server.agent_api.records import StoreRecords
from server.agent_api.results import Preview
from server.app import Installation
from server.exits import CommandFailed, Exit


async def publication(at: Installation, given: Mapping[str, Any], operator: str) -> Preview:
    """What `propose_publish` with these arguments would come to. Raises CommandFailed."""
    try:
        arguments = parse(ProposePublish, given)
        wanted = request.publication(arguments)
        payload = await request.payload_of(wanted, StoreRecords(at.store, at.clock))
    except GatewayRefused as error:
        found = error.refusal
        said = f"Nothing can be planned: {found.code.replace('_', ' ')}{f' ({found.field})' if found.field else ''}."
        raise CommandFailed(found.code, said, found.fix, Exit.USAGE) from None
    proposal = request.proposal_of(wanted, payload, at.ids.new("req"), None)
    return await _foreseen(at, proposal, _whoever(at, operator, arguments), content_bytes=payload.size)


def _whoever(at: Installation, operator: str, arguments: ProposePublish) -> Proposer:
    """Whoever is to propose it, under a token that is taken to last until it is to be published."""
    proposer = own_proposer(at, operator, "")
    if arguments.publish_at is None:
        return proposer
    lasts_until_s = int(instant(arguments.publish_at).timestamp()) + 1
    return replace(proposer, grant_until_s=max(proposer.grant_until_s or 0, lasts_until_s))


async def withdrawal(at: Installation, command_id: str, operator: str) -> Preview:
    """What taking down what that command published would come to. Raises CommandFailed."""
    proposal = withdrawal_of(await published_by(at, command_id), reason="")
    return await _set_in_motion(at, proposal, own_proposer(at, operator, ""))


async def repetition(at: Installation, command_id: str, operator: str) -> Preview:
    """What doing that command once more would come to. Raises CommandFailed."""
    saga, now_ms = await saga_of(at, command_id), at.clock.now_ms()
    return await _set_in_motion(at, *repetition_of(saga, at.catalog, operator=operator, reason="", now_ms=now_ms))


async def of_command(at: Installation, command_id: str) -> Preview:
    """What was planned when it was accepted. Raises CommandFailed."""
    root, view = (await saga_of(at, command_id)).root, await find(at, command_id)
    if at.catalog.find(root.command_type, root.definition_version) is None:
        said = f"This version of Remit does not have {root.command_type} v{root.definition_version}."
        raise CommandFailed("unknown_definition", said, "Ask a worker of the version that accepted it.")
    found = shown(planned(root, at.catalog), detailed=True)
    said = f"This is what was planned for {root.command_id}, which is {view.state}."
    return found.model_copy(update={"say_to_user": said})


async def _foreseen(
    at: Installation, proposal: Proposal, proposer: Proposer, *, content_bytes: int | None = None
) -> Preview:
    with refusals_said():
        plan = foreseen(await at.intake().foresee(proposal, proposer), at.catalog)
    return shown(plan, content_bytes=content_bytes, detailed=True)


async def _set_in_motion(at: Installation, proposal: Proposal, proposer: Proposer) -> Preview:
    """What an operator would set in motion; what was asked for before, for whatever reason, as it was planned then."""
    with refusals_said():
        try:
            judged = await at.intake().foresee(proposal, proposer)
        except IntakeRefused as error:
            if not is_for_another_reason(error, proposal) or error.command_id is None:
                raise
            return await of_command(at, error.command_id)
    if judged.known is not None:
        return await of_command(at, judged.known.command_id)
    return shown(foreseen(judged, at.catalog), detailed=True)
