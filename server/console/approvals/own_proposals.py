"""Lets a person withdraw their own proposal, or confirm that its agent is theirs. Neither permits a write."""

import asyncio
from collections.abc import Mapping
from typing import Any

from execution.core.agent_withdrawal import was_approved, withdrawal_obstacle
from execution.core.command import Command, SagaState
from execution.core.person import is_own_change, person_of
from execution.core.plans.groups import is_started_plan
from execution.core.principals import PERSON
from execution.core.states import Blocker
from server.configuration.settings import Settings
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals.approvals import explain_refusals
from server.operations.history.lookup import saga_of
from server.operations.people.operator_config import edit_config


def is_own(visit: OperatorRequest, root: Command) -> bool:
    """Whether, on a shared server, the person's agent proposed the command or they asked for it themselves."""
    return visit.at.config.settings.team.is_shared and is_own_change(root, visit.operator)


def obstacle_to_withdrawal(visit: OperatorRequest, saga: SagaState) -> str | None:
    """Return why the person cannot withdraw the command, or None if they can."""
    root = saga.root
    if not is_own(visit, root):
        return "It was not proposed by your agent."
    if root.is_terminal:
        return "It has already ended."
    if root.capability_id == PERSON + visit.operator and not any(each.given for each in saga.approvals):
        return None  # an undo or repeat that they asked for themselves
    is_waiting = Blocker.AWAITING_APPROVAL in root.blocked_by and not is_started_plan(saga)
    if was_approved(saga) and not is_waiting:
        return "It has been approved. Your agent can withdraw it until it begins, and an operator can cancel it."
    return withdrawal_obstacle(saga, root.principal)


async def withdraw_proposal(visit: OperatorRequest, _: Mapping[str, str]) -> str:
    """Cancel the proposal, and open its status."""
    saga = await saga_of(visit.at, visit.request.path_params["command_id"])
    if obstacle := obstacle_to_withdrawal(visit, saga):
        raise CommandFailed("not_withdrawn", f"Nothing was withdrawn. {obstacle}")
    async with explain_refusals():
        reason = f"withdrawn by {visit.operator}"
        await visit.at.operations().cancel(saga.root.command_id, operator=PERSON + visit.operator, reason=reason)
    visit.session.told = "The proposal is withdrawn."
    return f"/commands/{saga.root.command_id}"


async def confirm_agent(visit: OperatorRequest, _: Mapping[str, str]) -> str:
    """Record that the command's decision is for the person's own agent, so that its signer can approve."""
    root = (await saga_of(visit.at, visit.request.path_params["command_id"])).root
    if person_of(root) != visit.operator:
        raise CommandFailed("not_your_agent", "Nothing was confirmed. Only the agent's own person can confirm it.")

    def edit_document(document: Any, settings: Settings) -> None:
        confirmed = {*settings.operator[visit.operator].confirmed_access, root.decision_id}
        document["operator"][visit.operator]["confirmed_access"] = sorted(confirmed)

    await asyncio.to_thread(edit_config, visit.at.config.home, edit_document, by=PERSON + visit.operator)
    visit.session.told = "You confirmed that this agent is yours."
    return f"/approvals/{root.command_id}"
