"""Says who can approve a command. `execution.policy.approvers` enforces it."""

from __future__ import annotations

from execution.core._principals import PERSON
from execution.core.command import Command, SagaState
from execution.policy.approvers import is_forbidden_self_approval, is_proposer
from server._permissions.operators import approvers_for, approvers_of
from server.configuration.settings import Settings


def is_barred_as_owner(settings: Settings, root: Command, name: str) -> bool:
    """Whether the operator cannot approve the command because it is their own undo or their own agent's."""
    return is_forbidden_self_approval(root, PERSON + name, approvers_of(settings))


def possible_approvers(settings: Settings, saga: SagaState) -> tuple[str, ...]:
    """Return the operators whose approval of this command workers would accept."""
    approvers = approvers_of(settings)
    return tuple(
        name
        for name in approvers_for(settings, saga.root)
        if not is_proposer(saga, (name, *settings.operator[name].aliases))
        and not is_forbidden_self_approval(saga.root, PERSON + name, approvers)
    )


def whom_to_ask(settings: Settings, saga: SagaState) -> str:
    """Tell someone who cannot approve their own command who can."""
    names = possible_approvers(settings, saga)
    if not names:
        return "Nobody else can yet: an administrator can run `remit people invite` or `remit people self-approval`."
    return f"Ask {' or '.join(names)}, at {settings.team.url}/approvals/{saga.root.command_id}"
