"""Computes the minimum risk class and approvals that the configuration requires, whatever a token asks for."""

from collections.abc import Collection, Iterator
from typing import Final

from capabilities.issuer import RiskClass
from execution.policy.risk import RiskMinimum
from server.configuration.roles import OperatorRole
from server.configuration.settings import Settings

_ORDER: Final = tuple(RiskClass)


def risk_minimum_of(settings: Settings, place: str, grant: str = "") -> RiskMinimum:
    """Return the requirements of a site, a service, or a place of the custom intent `grant`."""
    if grant in settings.intent:
        section = settings.intent[grant]
        risks = [section.place(place).risk]
        if section.for_site in settings.site:
            risks.append(risk_minimum_of(settings, str(section.for_site)).risk)
        if section.for_system in settings.intent:
            risks.append(settings.intent[section.for_system].risk)
        return RiskMinimum(risk=max(risks, key=_ORDER.index), approvals=settings.policy.approvals)
    site = settings.site.get(place)
    risk = settings.service[place].risk if site is None else max(settings.policy.publish, site.risk, key=_ORDER.index)
    return RiskMinimum(risk=risk, approvals=settings.policy.approvals)


def lowest_risk_minimum(settings: Settings, places: Collection[str], grants: Collection[str] = ()) -> RiskMinimum:
    """Return the lowest requirements among those places, for the intents in `grants` or else for all."""
    there = [
        least for grant, place, least in _all_places(settings) if place in places and (grant in grants or not grants)
    ]
    return min(
        there, key=lambda least: _ORDER.index(least.risk), default=RiskMinimum(approvals=settings.policy.approvals)
    )


def places_lacking_approvers(settings: Settings) -> Iterator[str]:
    """Yield the high-risk places that have too few approvers besides a token's issuer."""
    issuing, approving = (
        {name for name, operator in settings.operator.items() if role in operator.roles}
        for role in (OperatorRole.ISSUE, OperatorRole.APPROVE)
    )
    if issuing and not any(len(approving - {name}) >= settings.policy.approvals for name in issuing):
        yield from (place for _, place, least in _all_places(settings) if least.risk is RiskClass.HIGH)


def _all_places(settings: Settings) -> Iterator[tuple[str, str, RiskMinimum]]:
    for grant, places in settings.grants().items():
        yield from ((grant, place, risk_minimum_of(settings, place, grant)) for place in places)
