"""Turns a provisioning proposal into frozen parameters. No I/O.

The application's data is not frozen. The worker reads it, because it can change until the entitlement is granted.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from capabilities.identifiers import is_segment
from execution.bundled.frozen_params import frozen_fields, frozen_json, params_digest
from execution.catalog import Plan, PreviousVersion
from execution.core.definition import APPROVAL_TTL_S
from execution.core.events import canonical
from execution.core.identity import resource_name
from execution.policy.risk import NOTHING, RiskMinimum
from execution.proposal import IntakeRefused, Proposal

SERVICE: Final = "service"
"""The kind of object that these sagas are about."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceRules:
    """One service's configuration. subject, text: the welcome email, if any. least: minimum risk and approvals."""

    subject: str = ""
    text: str = ""
    database: str = ""
    least: RiskMinimum = NOTHING


@dataclass(frozen=True, slots=True, kw_only=True)
class ProvisionSettings:
    """Provisioning settings and saga timings. `mail_domain` is the domain part of Message-IDs."""

    services: Mapping[str, ServiceRules] = field(default_factory=dict)
    mail_domain: str = "remit.invalid"
    approval_ttl_s: float = APPROVAL_TTL_S
    deadline_s: float = 7 * 86_400.0


@dataclass(frozen=True, slots=True, kw_only=True)
class ProvisionParams:
    """Frozen parameters: the application and its version, the service, and the customer notification."""

    service: str
    application_id: str
    version: int
    subject: str
    text: str
    mail_domain: str

    @property
    def proposal_hash(self) -> str:
        """SHA-256 of everything above."""
        return params_digest(self)

    @classmethod
    def of(cls, params: Mapping[str, Any]) -> ProvisionParams:
        """The typed view of stored parameters."""
        return cls(**frozen_fields(cls, params))


def service_resource(params: Mapping[str, Any]) -> str:
    """The resource name of the application's service, as used in tokens."""
    return resource_name(SERVICE, params["service"], params["application_id"])


def plan_provisioning(
    settings: ProvisionSettings, proposal: Proposal, content_sha256: str, previous: PreviousVersion
) -> Plan:
    """Plan the provisioning of a service. Raises IntakeRefused."""
    if not is_segment(proposal.site) or not is_segment(proposal.object_id):
        raise IntakeRefused("invalid_name", field="application_id" if is_segment(proposal.site) else "service")
    rules = settings.services.get(proposal.site)
    if rules is None:
        raise IntakeRefused("unknown_service", field="service")
    again = proposal.version == previous.version and proposal.repeat_of is not None
    if proposal.version <= previous.version and not again:
        raise IntakeRefused("already_opened", field="version", actual=previous.version)
    frozen = ProvisionParams(
        service=proposal.site,
        application_id=proposal.object_id,
        version=proposal.version,
        subject=rules.subject,
        text=rules.text,
        mail_domain=settings.mail_domain,
    )
    params = frozen_json(frozen)
    return Plan(params=params, resources=(service_resource(params),))


def provisioning_policy_hash(settings: ProvisionSettings, params: Mapping[str, Any]) -> str:
    """Return the hash of the rules that apply to this plan and are not frozen in it."""
    rules = settings.services.get(params["service"])
    judged = None if rules is None else [rules.database, rules.least.risk.value, rules.least.approvals]
    return hashlib.sha256(canonical(judged).encode()).hexdigest()


def risk_minimum(settings: ProvisionSettings, params: Mapping[str, Any]) -> RiskMinimum:
    """Return the configured minimum risk and approvals for the plan."""
    rules = settings.services.get(params["service"])
    return NOTHING if rules is None else rules.least
