"""Keeps one administrator from supplying two approvals through a person whom they have invented.

Whoever invites a person holds her link, and so can create her passkey. Where any change needs two approvers, someone
else must therefore give her every right that leads to an approval. Only the console asks: whoever can run
`remit people` on the server can also edit remit.toml.
"""

from collections.abc import Collection
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.principals import PERSON
from execution.policy.people import is_same_person
from execution.store.access import people
from server.configuration.inviters import requires_two_approvers
from server.configuration.loader import load_settings_as_written
from server.configuration.roles import OperatorRole
from server.exits import CommandFailed
from server.operations.access import tokens
from server.operations.people.invitations import Invitation, inviters_of
from server.operations.people.removal import is_open
from server.permissions.operators import known_operators
from server.runtime.installation import Installation

_GUARDED_ROLES: Final = frozenset({OperatorRole.APPROVE, OperatorRole.REPAIR, OperatorRole.ISSUE})
_ASK_ANOTHER: Final = "Ask another administrator, or use `remit people` on the server."


async def needs_second_administrator(at: Installation, roles: Collection[str]) -> bool:
    """Whether the inviter of a person with these roles must leave her rights to someone else."""
    if _GUARDED_ROLES.isdisjoint(roles):
        return False
    if requires_two_approvers(at.config.settings):
        return True
    issued = tokens.read_issued_log(tokens.issued_log_file(at))
    needing_two = {each.get("dec") for each in issued if each.get("approvals", 1) > 1}
    decisions = await at.store.read(lambda conn: people.all_decisions(conn, at.tenant))
    return any(each.decision_id in needing_two and is_open(each, at.clock.now_ms()) for each in decisions)


async def check_confirmation(administrator: str, invitation: Invitation, at: Installation) -> None:
    """Raise CommandFailed if this administrator may not confirm the invited person."""
    name = invitation.name
    if not await needs_second_administrator(at, (invitation.section or {}).get("roles", ())):
        return
    if _is_among(at, administrator, await inviters_of(at, invitation)):
        raise _refusal(f"whoever invited {name} cannot also confirm them", _ASK_ANOTHER)


async def check_widening(administrator: str, name: str, new_roles: Collection[str], at: Installation) -> None:
    """Raise CommandFailed if this administrator may not give the person more access, of whatever kind."""
    if name == administrator:
        fix = "Ask another administrator."
        raise CommandFailed(ErrorCode.ROLE_MISSING, "You cannot widen your own access here.", fix)
    settings = load_settings_as_written(at.config.home)
    person = settings.operator[name]
    roles = {*person.roles, *new_roles}
    follows_groups = person.sso is not None and person.sso.follows_groups
    if follows_groups and settings.sso is not None and settings.sso.trust_approvers:
        roles.add(OperatorRole.APPROVE)  # a group can give it at any time
    if not await needs_second_administrator(at, roles):
        return
    if not person.invited_by:
        raise _refusal(f"it matters who invited {name}, and that is not on record", "Use `remit people` on the server.")
    if _is_among(at, administrator, [person.invited_by]):
        raise _refusal(f"whoever invited {name} cannot widen their access", _ASK_ANOTHER)


def _refusal(consequence: str, advice: str) -> CommandFailed:
    """The advice is part of the message, because the console leaves out a fix that names a command."""
    return CommandFailed(ErrorCode.ROLE_MISSING, f"Some changes need two approvers, so {consequence}. {advice}")


def _is_among(at: Installation, administrator: str, names: Collection[str]) -> bool:
    operators = known_operators(at.config.settings)
    return any(is_same_person(PERSON + administrator, PERSON + name, operators) for name in names)
