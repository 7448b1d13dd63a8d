"""The proposal types of release 0.1.0 and the functions that use them. Remit itself builds a `Proposal` directly."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from capabilities.details import IntentName
from capabilities.resources import QueryScope
from capabilities.scope import query_scopes
from execution.admission.intake import Intake
from execution.admission.new_saga import PlannedProposal
from execution.catalog import Catalog
from execution.core.command import Command
from execution.core.identity import BusinessKey, resource_name
from execution.core.windows import ActiveFreeze
from execution.proposal import CommandView, Proposal, Proposer
from execution.store._access.authority import StoredDecision
from execution.store._access.usage import QuotaUsage
from server.agent_api import request
from server.agent_api.arguments import ProposeProvisioning, ProposePublish
from server.agent_api.callers import Caller
from server.agent_api.gateway import AuthorizedProposal, Gateway, may_see_command
from server.agent_api.preview import PlanSummary, plan_of_proposal


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckedProposal:
    """A checked `PlannedProposal` under the field names of release 0.1.0."""

    incoming: PlannedProposal
    key: BusinessKey
    known: Command | None = None
    giving_way: tuple[Command, ...] = ()
    decision: StoredDecision | None = None
    taken: QuotaUsage | None = None
    closed: ActiveFreeze | None = None

    @classmethod
    def wrap(cls, checked: PlannedProposal) -> CheckedProposal:
        """Convert from the current type."""
        return cls(
            incoming=checked,
            key=checked.key,
            known=checked.existing,
            giving_way=checked.superseded,
            decision=checked.decision,
            taken=checked.usage,
            closed=checked.freeze_window,
        )

    def unwrap(self) -> PlannedProposal:
        """Convert to the current type."""
        return replace(
            self.incoming,
            key=self.key,
            existing=self.known,
            superseded=self.giving_way,
            decision=self.decision,
            usage=self.taken,
            freeze_window=self.closed,
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class LegacyRequest:
    """A `Proposal` and its `request.ToolTarget` under the field names of release 0.1.0."""

    intent: IntentName
    kind: str
    place: str
    place_named: str
    object_id: str
    object_named: str
    version: int
    meaning: Mapping[str, Any]
    content: bytes | None
    payload_ref: str | None = None
    media_type: str = "application/json"
    lists: frozenset[str] = field(default_factory=frozenset)
    repeat_of: str | None = None

    @property
    def target(self) -> str:
        """The resource that a token must cover."""
        return resource_name(self.kind, self.place, self.object_id)

    def proposal(self, correlation_id: str = "", trace_id: str | None = None) -> Proposal:
        """Convert to the current type."""
        return Proposal(
            intent=self.intent.action,
            site=self.place,
            object_id=self.object_id,
            version=self.version,
            arguments=self.meaning,
            content=self.content,
            content_media_type=self.media_type,
            payload_ref=self.payload_ref,
            repeat_of=self.repeat_of,
            correlation_id=correlation_id,
            trace_id=trace_id,
        )


def _legacy_request(proposal: Proposal) -> LegacyRequest:
    target = request.TARGETS[proposal.intent]
    return LegacyRequest(
        intent=target.intent,
        kind=target.kind,
        place=proposal.site,
        place_named=target.site_argument,
        object_id=proposal.object_id,
        object_named=target.object_argument,
        version=proposal.version,
        meaning=proposal.arguments,
        content=proposal.content,
        payload_ref=proposal.payload_ref,
        media_type=proposal.content_media_type,
        lists=frozenset(proposal.arguments.get("notify", ())),
        repeat_of=proposal.repeat_of,
    )


def publication(arguments: ProposePublish) -> LegacyRequest:
    """See `request.publish_proposal`."""
    return _legacy_request(request.publish_proposal(arguments))


def provisioning(arguments: ProposeProvisioning) -> LegacyRequest:
    """See `request.provision_proposal`."""
    return _legacy_request(request.provision_proposal(arguments))


async def payload_of(asked: LegacyRequest, contents: request.ContentLookup) -> request.Payload:
    """See `request.find_payload`."""
    return await request.find_payload(asked.proposal(), contents)


def proposal_of(asked: LegacyRequest, payload: request.Payload, correlation_id: str, trace_id: str | None) -> Proposal:
    """See `request.with_payload`."""
    return request.with_payload(asked.proposal(correlation_id, trace_id), payload)


def foreseen(judged: CheckedProposal, catalog: Catalog) -> PlanSummary:
    """`plan_of_proposal` for the result type of release 0.1.0."""
    return plan_of_proposal(judged.unwrap(), catalog)


async def foresee(self: Intake, proposal: Proposal, proposer: Proposer) -> CheckedProposal:
    """`Intake.dry_run` with the result type of release 0.1.0."""
    return CheckedProposal.wrap(await self.dry_run(proposal, proposer))


async def admit(
    self: Gateway, asked: LegacyRequest, caller: Caller, correlation_id: str, trace_id: str | None
) -> AuthorizedProposal:
    """`Gateway.authorize` with the request type of release 0.1.0."""
    return await self.authorize(asked.proposal(correlation_id, trace_id), caller)


async def recent_commands(self: Gateway, caller: Caller) -> tuple[CommandView, ...]:
    """The caller's last ten commands; the tenant's for a caller who may ask about all of them."""
    capability = await self.authorize_query(caller)
    claims = capability.claims
    everything = QueryScope() in query_scopes(claims.details)
    views = await self.statuses.recent(claims.tenant, None if everything else claims.sub)
    return tuple(view for view in views if may_see_command(capability, view))


def is_undo_request(proposal: Proposal) -> bool:
    """Return whether the proposal stands for a call of `propose_undo`, in the form that release 0.3.0 gave it."""
    return proposal.intent == "remit:undo"
