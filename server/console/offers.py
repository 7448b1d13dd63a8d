"""Decides which buttons and choices a person gets. A page offers nothing that would be refused."""

from contextlib import suppress
from typing import Final

from execution.core.calls.batches import is_amid_batches, runs_in_batches
from execution.core.command import Approval, SagaState
from execution.core.pause_points import has_reached_pause_point
from execution.core.principals import PERSON
from execution.core.states import ApprovalState, Phase
from execution.core.stop_here import can_stop_here, is_stopping
from execution.policy.approvers import approvers_so_far
from execution.policy.fence import hold_scope
from execution.policy.permissions import Action, ruling_action
from execution.store.access import authority
from execution.views.review_case import ReviewCase
from server.configuration.roles import OperatorVerb
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.access.stopping import check_may_stop
from server.operations.repair.review_answers import Answer, answers_of
from server.runtime.installation import Installation

_NOT_USED_UP: Final = (ApprovalState.PENDING, ApprovalState.APPROVED)


async def command_actions(visit: OperatorRequest, saga: SagaState) -> set[OperatorVerb]:
    """Return which of pause, resume, cancel and withdrawing the approval the person can use now."""
    root = saga.root
    if root.is_terminal or is_stopping(root):
        return set()
    # A freeze or a paused plan also blocks the command, but resuming the command would lift neither.
    is_paused = await visit.at.store.read(
        lambda conn: authority.restricted_scopes(conn, (hold_scope(root.command_id),))
    )
    possible = {OperatorVerb.RESUME if is_paused or has_reached_pause_point(saga) else OperatorVerb.HOLD}
    if root.ending is None and (root.phase is Phase.PRE_PIVOT or runs_in_batches(saga)):
        possible.add(OperatorVerb.CANCEL)
    allowed: set[OperatorVerb] = set()
    for verb in possible & visit.verbs:
        with suppress(CommandFailed):
            await check_may_stop(visit.at, visit.operator, verb, root.command_id)
            allowed.add(verb)
    if _has_approval_to_withdraw(saga) and visit.refusal(Action.REJECT, root) is None:
        allowed.add(OperatorVerb.UNAPPROVE)
    return allowed


async def may_stop_here(visit: OperatorRequest, saga: SagaState) -> bool:
    """Whether the person can end the command now and keep what is done. Whoever may cancel it may do that."""
    if not can_stop_here(saga) or OperatorVerb.CANCEL not in visit.verbs:
        return False
    try:
        await check_may_stop(visit.at, visit.operator, OperatorVerb.CANCEL, saga.root.command_id)
    except CommandFailed:
        return False
    return True


def _has_approval_to_withdraw(saga: SagaState) -> bool:
    if saga.root.ending is not None or is_amid_batches(saga):
        return False
    return any(each.decided_by for each in saga.approvals if each.state in _NOT_USED_UP)


def approval_obstacle(visit: OperatorRequest, saga: SagaState, approval: Approval) -> str:
    """Say why someone who may reject the proposal cannot approve it. Empty if they can."""
    if PERSON + visit.operator in approvers_so_far(approval):
        return "You have approved this. It waits for another approver."
    if visit.refusal(Action.APPROVE, saga.root) is not None:
        return "You had a part in proposing this, so someone else must approve it."
    if not visit.can_sign_approvals:
        return "To approve, log in with your passkey."
    return ""


def permitted_answers(visit: OperatorRequest, case: ReviewCase) -> list[Answer]:
    """Return the answers to a review that workers would accept from this person."""
    root = case.saga.root
    return [
        each for each in answers_of(case) if not visit.refusal(ruling_action(root, case.review, each.verdict), root)
    ]


def freeze_choices(at: Installation) -> list[str]:
    """Return the scopes that this home has. The catalog also knows built-in systems that are not set up."""
    settings = at.config.settings
    is_set_up = {
        "wordpress": bool(settings.site),
        "cloudflare": any(site.cloudflare for site in settings.site.values()),
        "services": bool(settings.service),
        "github": bool(settings.site and settings.github),
        "publications": bool(settings.site and settings.publications),
        "monitoring": bool(settings.site and settings.monitoring),
        "mail": bool((settings.site or settings.service) and settings.mail),
        "webhook": bool(settings.site) and any(each.is_webhook for each in settings.notify.values()),
        "remit": False,
    }
    systems = {name for name in at.catalog.systems if is_set_up.get(name, True) or name in settings.intent}
    for intent in at.catalog.intents.values():
        if intent.object_kind in settings.intent:
            systems.update(action.system for action in intent.definition.actions)
    sites = sorted(settings.places())
    if sites == ["default"]:  # it would be the same as freezing everything
        sites = []
    return [
        authority.FROZEN_ALL,
        *(f"freeze:site:{name}" for name in sites),
        *(f"freeze:system:{name}" for name in sorted(systems)),
    ]
