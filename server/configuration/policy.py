"""Computes the minimum risk class and approvals that the configuration requires, whatever a token asks for."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from capabilities.issuer import RiskClass
from execution.policy.risk import Least
from server.configuration.roles import Role
from server.configuration.settings import Settings

_ORDER: Final = tuple(RiskClass)


def least_of(settings: Settings, place: str) -> Least:
    """What is asked of publications on that site, or of opening that service."""
    site = settings.site.get(place)
    risk = settings.service[place].risk if site is None else max(settings.policy.publish, site.risk, key=_ORDER.index)
    return Least(risk=risk, approvals=settings.policy.approvals)


def least_within(settings: Settings, places: Collection[str]) -> Least:
    """The same of a decision for those sites or services: of that one where the least is asked."""
    known = {*settings.site, *settings.service}
    there = [least_of(settings, name) for name in places if name in known]
    return min(there, key=lambda least: _ORDER.index(least.risk), default=Least(approvals=settings.policy.approvals))


def beyond_approval(settings: Settings) -> Iterator[str]:
    """Sites and services for which nobody here could approve what anybody here may have proposed."""
    issuing, approving = (
        {name for name, operator in settings.operator.items() if role in operator.roles}
        for role in (Role.ISSUE, Role.APPROVE)
    )
    if issuing and not any(len(approving - {name}) >= settings.policy.approvals for name in issuing):
        places = (*settings.site, *settings.service)
        yield from (name for name in places if least_of(settings, name).risk is RiskClass.HIGH)
