"""How alerts and `remit ls` present a group of similar commands that wait for a person."""

from typing import Final

from capabilities.issuer import RiskClass
from execution.store.approvals.pending import APPROVAL, PendingGroup
from server.configuration.policy import lowest_risk_minimum
from server.configuration.settings import Settings

ALIKE_SHOWN: Final = 3
"""How many similar commands are listed individually, so that a flood cannot hide the others."""


def suggested_command(group: PendingGroup, settings: Settings) -> str:
    """Return the command that handles this group. Bulk approval is suggested only where it is allowed."""
    if group.asked != APPROVAL:
        return f"`remit review ls --kind {group.asked}`"
    if group.count == 1:
        return f"`remit approve {group.example}`"
    low = {group.risk, lowest_risk_minimum(settings, (group.site,)).risk} == {RiskClass.LOW}
    if low and not group.several:
        return f"`remit approve --many --access {group.decision_id}`"
    return f"`remit approve {group.example}` (one at a time)"
