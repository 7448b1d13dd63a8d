"""Says who can approve a command. `execution.policy.approvers` enforces it."""

from collections.abc import Iterable

from execution.core.command import Command, SagaState
from execution.core.principals import PERSON
from execution.policy.approvers import approvers_so_far
from execution.policy.permissions import SIGNED_ACCESS, Action, ownership_refusal, refusal
from server.configuration.end_dates import without_ended_access
from server.configuration.loader import Config
from server.configuration.settings import Settings
from server.permissions.operators import approvers_of, known_operators
from server.permissions.reloading import with_current_people


def is_barred_as_owner(settings: Settings, root: Command, name: str) -> bool:
    """Whether the operator cannot approve the command because they had a part in asking for it."""
    return ownership_refusal(approvers_of(settings), PERSON + name, root) is not None


def possible_approvers(settings: Settings, saga: SagaState) -> tuple[str, ...]:
    """Return the operators whose approval of this command workers would accept."""
    approvers = approvers_of(settings)
    allowed = (name for name in approvers if refusal(approvers, name, Action.APPROVE, saga.root) is None)
    return tuple(name.removeprefix(PERSON) for name in allowed)


def approvable_by(settings: Settings, name: str, roots: Iterable[Command]) -> set[str]:
    """Return the IDs of the commands whose `possible_approvers` include this operator."""
    approvers = approvers_of(settings)
    return {root.command_id for root in roots if refusal(approvers, PERSON + name, Action.APPROVE, root) is None}


def remaining_approvers(settings: Settings, saga: SagaState) -> list[str]:
    """Return the possible approvers who still have access and have not approved yet."""
    given = approvers_so_far(saga.approvals[-1]) if saga.approvals else ()
    return [name for name in possible_approvers(without_ended_access(settings), saga) if PERSON + name not in given]


def still_approves(config: Config, name: str, root: Command) -> bool:
    """Whether the role and limits of someone who has approved, as `operator:NAME`, still include the command.

    A person whom this host does not know counts, because its remit.toml may be older than the workers'.
    """
    people = known_operators(without_ended_access(with_current_people(config)))
    return name not in people or refusal(people, name, Action.REJECT, root) is None


def unconfirmed_signers(settings: Settings, root: Command) -> list[str]:
    """Return who could approve the command if its person confirmed that its agent is theirs."""
    approvers = approvers_of(settings)
    barred = (name for name in approvers if refusal(approvers, name, Action.APPROVE, root) == SIGNED_ACCESS)
    return [name.removeprefix(PERSON) for name in barred]


def whom_to_ask(settings: Settings, saga: SagaState) -> str:
    """Tell someone who cannot approve their own command who can."""
    names = remaining_approvers(settings, saga)
    if not names:
        return "Nobody else can yet: an administrator can run `remit people invite` or `remit people self-approval`."
    return f"Ask {' or '.join(names)}, at {settings.team.url}/approvals/{saga.root.command_id}"
