"""Says where it matters who invited a person. `server.operations.people.second_administrator` explains why it does."""

from typing import Final

from server.configuration.settings import OperatorSection, Settings
from server.configuration.team import TwoApproversSection

SERVER: Final = "the server"
"""The inviter of a person who was invited with `remit people`. No person can have this name."""


def requires_two_approvers(settings: Settings) -> bool:
    """Whether remit.toml requires two approvers for any change."""
    has_limit = any(limit != TwoApproversSection() for limit in settings.team.two_approvers.values())
    has_client = any(client.approvals > 1 for client in settings.client.values())
    return has_limit or has_client or settings.policy.approvals > 1


def provider_decides_approval(settings: Settings, person: OperatorSection) -> bool:
    """Whether the person's groups alone make them an approver.

    An administrator could otherwise invite a second name, and link it to their own account at the provider.
    """
    if settings.sso is None or not settings.sso.trust_approvers:
        return False
    return person.invited_by in ("", SERVER) or not requires_two_approvers(settings)
