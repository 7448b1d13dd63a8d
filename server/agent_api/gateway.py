"""The policy enforcement point: who calls, and does their token reach this far?

Every call proves who calls (`callers`), asks the store whether that was revoked, and checks scope and limits; what is
refused leaves a row without content. What is permitted becomes a `Proposal` and a `Proposer` for intake, which judges
everything that needs the database, in its own transaction. The token's text goes no further.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, Final, Protocol

from capabilities.credential import tokens_in
from capabilities.details import AuthorizationDetail, Intent
from capabilities.errors import CredentialError, KeyFileError, ScopeError
from capabilities.resources import QueryScope
from capabilities.revocation import RevocationScope, scopes_of, token_scope
from capabilities.scope import find_detail, may_query, permits, query_scopes
from capabilities.token import Capability, Claims, Verifier
from execution.ports import Clock
from execution.proposal import Accepted, CommandView, IntakeRefused, Proposal, Proposer
from execution.store.errors import StoreError
from execution.store.token_replays import WORTHLESS
from server.agent_api.arguments import CONTENT_BYTES_MAX, QueryCommandStatus
from server.agent_api.callers import Caller
from server.agent_api.errors import (
    GatewayRefused,
    Refusal,
    from_credential,
    from_intake,
    from_scope,
    from_token_file,
    refusal,
    refused,
)
from server.agent_api.request import Asked, Payload, payload_of, proposal_of
from server.rate_limit import Rates

TOKENS_BURNT_MAX: Final = 8
STRANGERS_FILED_MAX: Final = 600
"""Refusal rows for callers whom no token proves, in WINDOW_S: whoever reaches a port must not fill the disk."""
AGENT_FILED_MAX: Final = 200
"""The same for one agent, over all of its tokens. What is not filed is refused all the same."""

_NEVER: Final = {
    Intent.PUBLISH.action: (Intent.PUBLISH, "intent_not_granted"),
    Intent.PROVISION.action: (Intent.PROVISION, "intent_not_granted"),
    Intent.QUERY.action: (Intent.QUERY, "query_not_granted"),
}
"""What a token must allow at all for a tool, and how it is refused that does not."""

log = logging.getLogger("remit.gateway")


class Proposals(Protocol):
    """Intake, as the gateway uses it."""

    async def propose(self, proposal: Proposal, proposer: Proposer) -> Accepted: ...


class Statuses(Protocol):
    """The status reader, as the gateway uses it."""

    async def view(self, command_id: str) -> CommandView | None: ...
    async def by_key(self, tenant: str, idempotency_key: str) -> CommandView | None: ...
    async def recent(self, tenant: str, principal: str | None, limit: int = 10) -> tuple[CommandView, ...]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class RefusalRow:
    """What a refusal leaves behind: who, which intent and target, which code. Never content."""

    tenant: str
    principal: str
    issuer: str
    token_id: str
    client_id: str
    intent: str
    target: str
    code: str


class Records(Protocol):
    """What the gateway needs of the store besides intake and status."""

    async def why_not(self, scopes: frozenset[RevocationScope], *, issued_s: int, expires_s: int) -> str | None: ...
    async def revoke(self, scope: RevocationScope, reason: str) -> None: ...
    async def file_refusal(self, row: RefusalRow) -> None: ...
    async def payload(self, ref: str) -> Payload | None: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Admitted:
    """A proposal that the gateway lets through. target: the resource that it is about."""

    proposal: Proposal
    proposer: Proposer
    capability: Capability
    content_bytes: int
    target: str


class Gateway:
    """Checks calls of one installation."""

    def __init__(
        self,
        *,
        verifier: Verifier,
        proposals: Proposals,
        statuses: Statuses,
        records: Records,
        clock: Clock,
        lists: frozenset[str],
        places: Mapping[Intent, Collection[str]],
    ) -> None:
        self._verifier = verifier
        self._proposals = proposals
        self._statuses = statuses
        self._records = records
        self._clock = clock
        self._lists = lists
        self._places = places
        self._rates = Rates(clock)
        self._strangers = Rates(clock)
        self._refused = Rates(clock)

    async def authenticate(self, raw: str) -> Capability:
        """Whom the token of an HTTP request proves, before anything else of it is read. Raises GatewayRefused."""
        try:
            capability = self._verifier.verify(raw, self._clock.now_ms() // 1000)
        except CredentialError as error:
            raise await self.stranger(from_credential(error)) from None
        try:
            await self._check_standing(capability, "http", "")
        except StoreError:
            log.debug("whether a token was revoked is asked again by the call")
        return capability

    async def check_reach(self, capability: Capability, tool: str, given: Mapping[str, Any]) -> None:
        """Refuse a token that allows no call of that tool, whatever its arguments. Raises GatewayRefused."""
        code, details = _NEVER.get(tool), capability.claims.details
        if code is None or find_detail(details, code[0]) is not None:
            return
        await self._burnt(given)
        raise await self._filed(refusal(code[1]), capability, tool, "")

    async def stranger(self, found: Refusal) -> GatewayRefused:
        """Refuse a request that proves nobody."""
        if self._strangers.take("", STRANGERS_FILED_MAX) > 0:
            return GatewayRefused(found)
        return await self._filed(found, None, "http", "")

    async def inspect(self, intent: str, given: Mapping[str, Any]) -> None:
        """Refuse arguments that carry a token: it has been through a prompt, so one of ours is revoked."""
        if await self._burnt(given):
            raise await self._filed(refusal("credential_in_arguments"), None, intent, "")

    async def misplaced(self, given: Sequence[str]) -> None:
        """Refuse a request that carries a token where none belongs: it has been through logs, so one of ours is
        revoked. Nobody has proven anything yet."""
        if await self._burnt(given):
            raise await self.stranger(refusal("credential_misplaced"))

    async def _burnt(self, given: Mapping[str, Any] | Sequence[str]) -> bool:
        found = tuple(islice(tokens_in(given), TOKENS_BURNT_MAX))
        for raw in found:
            await self._burn(raw)
        return bool(found)

    def offers(self, intent: Intent) -> bool:
        """Whether something of that kind can be proposed here."""
        return bool(self._places.get(intent))

    async def admit(self, asked: Asked, caller: Caller, correlation_id: str, trace_id: str | None) -> Admitted:
        """Check token, scope and limits of a proposal, and put it into normal form. Raises GatewayRefused."""
        capability = await self._prove(caller, asked.intent.action, asked.target)
        try:
            payload = await payload_of(asked, self._records)
            detail = self._within_scope(asked, capability, payload.size)
        except GatewayRefused as error:
            raise await self._filed(error.refusal, capability, asked.intent.action, asked.target) from None
        return Admitted(
            proposal=proposal_of(asked, payload, correlation_id, trace_id),
            proposer=proposer_of(capability, detail),
            capability=capability,
            content_bytes=payload.size,
            target=asked.target,
        )

    async def accept(self, admitted: Admitted) -> Accepted:
        """Hand over to intake. Raises GatewayRefused with what its transaction refused."""
        try:
            return await self._proposals.propose(admitted.proposal, admitted.proposer)
        except IntakeRefused as error:
            found = from_intake(error, command_id=await self._may_name(error.command_id, admitted.capability))
            intent = admitted.proposal.intent
            raise await self._filed(found, admitted.capability, intent, admitted.target) from None

    async def command(self, arguments: QueryCommandStatus, caller: Caller) -> CommandView:
        """The one command that was asked for. Absent and forbidden are the same answer."""
        capability = await self._asker(caller)
        view = await self._find(arguments, capability)
        if view is None or not _visible(capability, view):
            raise await self._filed(refusal("command_not_found"), capability, "query_command_status", "command")
        return view

    async def refreshed(self, shown: CommandView) -> CommandView:
        """The same command again, for a caller who was just allowed to see it."""
        return await self._statuses.view(shown.command_id) or shown

    async def own(self, accepted: Accepted) -> CommandView:
        """The command that intake just answered with."""
        view = await self._statuses.view(accepted.command_id)
        if view is None:
            raise refused("unavailable")
        return view

    async def latest(self, caller: Caller) -> tuple[CommandView, ...]:
        """The caller's last ten commands; the tenant's for a caller who may ask about all of them."""
        capability = await self._asker(caller)
        claims = capability.claims
        everything = QueryScope() in query_scopes(claims.details)
        views = await self._statuses.recent(claims.tenant, None if everything else claims.sub)
        return tuple(view for view in views if _visible(capability, view))

    async def _may_name(self, command_id: str | None, capability: Capability) -> str | None:
        """The id, when the caller's query scope covers that command."""
        view = None if command_id is None else await self._statuses.view(command_id)
        return command_id if view is not None and _visible(capability, view) else None

    async def _find(self, arguments: QueryCommandStatus, capability: Capability) -> CommandView | None:
        if arguments.command_id is not None:
            return await self._statuses.view(arguments.command_id)
        assert arguments.idempotency_key is not None, "without an id there is a list instead"
        return await self._statuses.by_key(capability.claims.tenant, arguments.idempotency_key)

    async def _asker(self, caller: Caller) -> Capability:
        capability = await self._prove(caller, "query_command_status", "command")
        detail = find_detail(capability.claims.details, Intent.QUERY)
        if detail is None or not query_scopes(capability.claims.details):
            raise await self._filed(refusal("query_not_granted"), capability, "query_command_status", "command")
        wait_s = self._rates.take(capability.claims.jti, detail.limits.max_uses)
        if wait_s > 0:
            raise GatewayRefused(refusal("rate_limited", limit=detail.limits.max_uses, retry_after_s=wait_s))
        return capability

    async def _prove(self, caller: Caller, intent: str, target: str) -> Capability:
        try:
            capability = caller()
        except CredentialError as error:
            raise await self._filed(from_credential(error), None, intent, target) from None
        except KeyFileError as error:
            raise await self._filed(from_token_file(error), None, intent, target) from None
        await self._check_standing(capability, intent, target)
        return capability

    async def _check_standing(self, capability: Capability, intent: str, target: str) -> None:
        """Refuse a token that was good and is not any more."""
        times = capability.claims
        why = await self._records.why_not(scopes_of(capability), issued_s=times.iat, expires_s=times.exp)
        if why is not None:
            raise await self._filed(refusal(why), capability, intent, target)

    def _within_scope(self, asked: Asked, capability: Capability, size: int) -> AuthorizationDetail:
        if size > CONTENT_BYTES_MAX:
            raise refused("limit_exceeded", field="content", limit=CONTENT_BYTES_MAX, actual=size)
        details, repeat = capability.claims.details, asked.repeat_of is not None
        try:
            detail = permits(details, asked.intent, asked.target, content_bytes=size, repeat=repeat)
        except ScopeError as error:
            raise GatewayRefused(from_scope(error, _beyond(asked, capability))) from None
        if asked.place not in self._places.get(asked.intent, ()):
            raise refused(f"unknown_{asked.place_named}", field=asked.place_named)
        if not asked.lists <= self._lists:
            raise refused("unknown_list", field="notify")
        return detail

    async def _burn(self, raw: str) -> None:
        try:
            claims = self._verifier.verify(raw, self._clock.now_ms() // 1000).claims
        except CredentialError:
            log.warning("a token-like text stood in the arguments of a call; it is not one of ours or no longer valid")
            return
        scope = token_scope(tenant=claims.tenant, iss=claims.iss, jti=claims.jti)
        await self._records.revoke(scope, "found in the arguments of a call")
        log.warning("token %s of %s stood in the arguments of a call and is revoked", claims.jti, claims.sub)

    async def _filed(self, found: Refusal, capability: Capability | None, intent: str, target: str) -> GatewayRefused:
        claims = capability.claims if capability else None
        if not self._may_file(found, claims):
            return GatewayRefused(found)
        row = RefusalRow(
            tenant=self._verifier.tenant,
            principal=claims.sub if claims else "",
            issuer=claims.iss if claims else "",
            token_id=claims.jti if claims else "",
            client_id=claims.client_id if claims else "",
            intent=intent,
            target=target,
            code=found.code,
        )
        await self._records.file_refusal(row)
        about = f"{intent}{target and f' on {target}'}{row.principal and f' by {row.principal}'}"
        log.info("refused %s: %s", about, found.code)
        return GatewayRefused(found)

    def _may_file(self, found: Refusal, claims: Claims | None) -> bool:
        """Whether there is room for one row more. A token that comes back has one of its own, whatever else its agent
        was refused before."""
        if claims is None:
            return self._refused.take("", STRANGERS_FILED_MAX) == 0
        if found.code in WORTHLESS and self._refused.take(claims.jti, 1) == 0:
            return True
        return self._refused.take(claims.sub, AGENT_FILED_MAX) == 0


def proposer_of(capability: Capability, detail: AuthorizationDetail) -> Proposer:
    """The facts of a verified token under the one detail that permits the call."""
    claims = capability.claims
    return Proposer(
        principal=claims.sub,
        client_id=claims.client_id,
        tenant=claims.tenant,
        issuer=claims.iss,
        token_id=claims.jti,
        key_id=capability.kid,
        key_set=capability.key_set,
        decision_id=claims.dec,
        details=tuple(item.to_json() for item in claims.details),
        chain=(claims.sub, claims.client_id),
        grant_until_s=detail.constraints.effect_not_after_s,
        max_uses=detail.limits.max_uses,
        max_open_commands=detail.limits.max_open_commands,
        may_repeat=detail.constraints.repeat,
        approvals_required=detail.constraints.approvals,
    )


def _beyond(asked: Asked, capability: Capability) -> str:
    """Which argument a token does not reach: the object where it covers others of that place, else the place."""
    detail = find_detail(capability.claims.details, asked.intent)
    there = asked.target.rpartition("/")[0] + "/"
    return asked.object_named if detail and any(r.startswith(there) for r in detail.resources) else asked.place_named


def _visible(capability: Capability, view: CommandView) -> bool:
    claims = capability.claims
    return may_query(
        claims.details, token_tenant=claims.tenant, tenant=view.tenant, dec=view.decision_id, agent=view.principal
    )
