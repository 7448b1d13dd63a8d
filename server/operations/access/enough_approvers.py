"""Refuses access whose proposals too few people could approve."""

from collections.abc import Collection

from capabilities.issuer import RiskClass
from server.configuration.policy import lowest_risk_minimum
from server.operations.access.tokens import DecisionScope, places_in_scope
from server.permissions.operators import approvers_within, check_others_approve
from server.runtime.installation import Installation


def check_enough_approvers(at: Installation, wanted: DecisionScope, deciding: Collection[str], people: int = 1) -> None:
    """Check that enough operators could approve the agent's proposals. At high risk, those in `deciding` cannot."""
    least = lowest_risk_minimum(at.config.settings, places_in_scope(at.config.settings, wanted), wanted.intents)
    high = RiskClass.HIGH in (wanted.risk, least.risk)
    people = max(people, least.approvals) if high else people
    if wanted.intents and (high or people > 1):
        among = approvers_within(at.config.settings, wanted.intents, places_in_scope(at.config.settings, wanted))
        check_others_approve(at.config.settings, (wanted.agent, *(deciding if high else ())), people, among=among)
