"""Asks `execution.policy.permissions` about the configured people, and explains its refusals."""

from typing import Final

from execution.core.command import Command
from execution.core.principals import PERSON
from execution.policy.permissions import (
    ACCESS_ENDED,
    OUTSIDE_LIMITS,
    OWN_CHANGE,
    ROLE_MISSING,
    SIGNED_ACCESS,
    Action,
    Place,
    refusal,
)
from server.configuration.settings import Settings
from server.exits import ExitCode
from server.permissions.operators import known_operators
from server.permissions.refusals import NothingChanged

_CAUSES: Final = {
    "unknown_operator": "you are not a configured operator",
    ACCESS_ENDED: "your access has ended",
    "no_emergency_access": "you do not have emergency access",
    ROLE_MISSING: "your roles do not allow this",
    OUTSIDE_LIMITS: "this is outside your systems",
    "own_agent": "this is your own agent's change",
    "own_undo": "you asked for this undo",
    "own_repeat": "you asked for this repeat",
    SIGNED_ACCESS: "you signed this agent's access, and its person has not confirmed that",
}


def refusal_of(settings: Settings, name: str, action: Action, target: Command | Place) -> str | None:
    """Return why the operator may not do this, or None. The name may have the prefix `operator:`."""
    return refusal(known_operators(settings), PERSON + name.removeprefix(PERSON), action, target)


def may(settings: Settings, name: str, action: Action, target: Command | Place) -> bool:
    """Whether the operator may do this."""
    return refusal_of(settings, name, action, target) is None


def who_may(settings: Settings, action: Action, target: Command | Place) -> list[str]:
    """Return the names of the operators who may do this."""
    people = known_operators(settings)
    return [name.removeprefix(PERSON) for name in people if refusal(people, name, action, target) is None]


def require(settings: Settings, name: str, action: Action, root: Command) -> None:
    """Raise CommandFailed, with the names of those who may, unless the operator may do this."""
    if (code := refusal_of(settings, name, action, root)) is None:
        return
    others = who_may(settings, Action.APPROVE if action is Action.APPROVE_IN_EMERGENCY else action, root)
    cause, fix = _CAUSES.get(code, code.replace("_", " ")), f"Ask {' or '.join(others)}." if others else ""
    if code in OWN_CHANGE and action is Action.RULE_TO_WRITE:
        cause += ", so a ruling that lets it be sent needs a colleague with the repair role"
        fix = f"{fix or 'Nobody else can give that ruling.'} You can abandon the step, and propose the change again."
    raise NothingChanged(code, cause, fix or "Ask an administrator.", ExitCode.AUTH)
