"""A change to a person or a bot, between its form and its signature, and who may make one."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field

from _remit.error_codes import ErrorCode
from execution.store.commands.acts import OperatorAct
from server.configuration.roles import OperatorRole, OperatorVerb
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.people.operator_config import is_writable
from server.permissions.operators import operators_with_role
from server.runtime.installation import Installation


@dataclass(frozen=True, slots=True)
class Outcome:
    """What the administrator is told. `secrets` are labelled texts to copy, which a page shows once."""

    message: str
    secrets: dict[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class PreparedChange:
    """A validated change.

    Attributes:
        effect: What will be true afterwards. It is signed, like the title and the gains.
        gains: What it allows in addition.
        notes: What else to know before signing.
        acts: Further acts that the same touch of the passkey signs.
        check: Raises CommandFailed if this administrator may not make it. It runs before and after the signature.
        apply: Makes the change, given the current installation and those acts with their signatures.
    """

    title: str
    effect: str
    apply: Callable[[Installation, Sequence[OperatorAct]], Awaitable[Outcome]]
    gains: Sequence[str] = ()
    notes: Sequence[str] = ()
    acts: Sequence[OperatorAct] = ()
    check: Callable[[Installation], Awaitable[None]] | None = None


def management_obstacle(visit: OperatorRequest) -> CommandFailed | None:
    """Return why this session cannot change people and bots, if it cannot."""
    if OperatorVerb.PEOPLE_CHANGE not in visit.verbs:
        administrators = " or ".join(operators_with_role(visit.at.config.settings, OperatorRole.ISSUE))
        return CommandFailed(ErrorCode.ROLE_MISSING, f"To change access, ask {administrators or 'an administrator'}.")
    if not is_writable(visit.at.config.home):
        message = "This console cannot write remit.toml. Use `remit people` and `remit bot` on the server."
        return CommandFailed("config_not_writable", message)
    if visit.session.passkey is None:
        return CommandFailed("passkey_required", "To change people and bots, log in with a passkey.")
    return None


def require_administrator(visit: OperatorRequest) -> None:
    """Raises CommandFailed."""
    if obstacle := management_obstacle(visit):
        raise obstacle
