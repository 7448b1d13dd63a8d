"""The policy enforcement point: authenticates each call and checks it against the token's scope.

Every call verifies the token (see `callers`), checks the store for revocations, and enforces scope and limits. Refusals
are recorded without their content. An authorized proposal goes to admission, which makes the checks that need a
transaction. The token itself is never passed on.

These checks decide only whether an agent may propose. The write can follow days later, so the command keeps the token's
identifiers and permissions as its grant (`proposer_of`), and `execution.policy.fence` has them checked again then.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import accumulate, islice
from typing import Any, Final, Protocol

from _remit.error_codes import ErrorCode
from capabilities.access_limits import NO_LIMITS, AccessLimits
from capabilities.credential import texts_in, tokens_in
from capabilities.details import DETAILS_MAX, AuthorizationDetail, GrantAction, IntentName
from capabilities.errors import CredentialError, ExpiredTokenError, KeyFileError, ScopeCode, ScopeError
from capabilities.resources import QueryScope
from capabilities.revocation import RevocationScope, scopes_of, token_scope
from capabilities.scope import find_detail, may_query, permits, query_scopes
from capabilities.token import NO_FORMER_WORK, Capability, Claims, FormerWork, TokenVerifier
from execution.core.command import Command
from execution.core.identity import resource_name
from execution.core.plans.groups import GROUP_KIND
from execution.ports import Clock
from execution.proposal import AcceptedProposal, CommandView, IntakeRefused, Proposal, Proposer
from execution.store.access.token_replays import WORTHLESS
from execution.store.commands.registry import PageCursor, RootFilter
from execution.store.errors import StoreError
from execution.store.rate_limits import SharedRates
from server.gateway.advice.bots import invalid_token_refusal, with_bot_advice
from server.gateway.arguments import CONTENT_BYTES_MAX, QueryCommandStatus
from server.gateway.articles.unpublish import check_may_unpublish
from server.gateway.callers import Caller
from server.gateway.errors import (
    CallTooLarge,
    GatewayRefused,
    Refusal,
    credential_refusal,
    intake_refusal,
    refusal_error,
    scope_refusal,
    standard_refusal,
    token_file_refusal,
)
from server.gateway.request import Payload, ToolTarget, find_payload, resource_of, target_of, with_payload
from server.rate_limit import RateLimiter

CHOICES_MAX: Final = 15
LEAKED_TOKENS_MAX: Final = 8
CALL_CHARS_MAX: Final = 8 * 1024 * 1024
"""For all the texts of a call together. It is twice the largest plan."""
_INLINE_SCAN_CHARS_MAX: Final = 65_536
_OVERSIZED_SCAN_CHARS_MAX: Final = 262_144
STRANGERS_FILED_MAX: Final = 600
"""Refusals recorded per rate window for unauthenticated callers, so that they cannot fill the disk."""
AGENT_FILED_MAX: Final = 200
"""The same limit for each agent, across its tokens. Further calls are refused without being recorded."""

_SAME_CHECK_S: Final = 0.05
"""A request whose body came this soon after its headers is not checked for revocation a second time."""
TASK_POLLS_MAX: Final = 15_000
"""Polls of tasks per rate window for each agent: about 30 tasks at the suggested interval."""
_HOW_ACCESS_ENDED: Final = {
    "revoked": "This token's authorization was revoked",
    "decision_closed": "The access behind this token was closed",
}

log = logging.getLogger("remit.gateway")


class ProposalIntake(Protocol):
    """The part of intake that the gateway needs."""

    async def propose(self, proposal: Proposal, proposer: Proposer) -> AcceptedProposal: ...


class StatusSource(Protocol):
    """The part of the status reader that the gateway needs."""

    async def view(self, command_id: str) -> CommandView | None: ...
    async def view_for_agent(self, command_id: str, expected: Command | None = None) -> CommandView | None: ...
    async def row(self, command_id: str) -> Command | None: ...
    async def same_object_warnings(self, command_id: str) -> tuple[str, ...]: ...
    async def by_key(self, tenant: str, idempotency_key: str) -> CommandView | None: ...
    async def recent(self, tenant: str, principal: str | None, limit: int = 10) -> tuple[CommandView, ...]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class RefusalRow:
    """The audit record of a refusal: caller, intent, target and code. It never holds content."""

    tenant: str
    principal: str
    issuer: str
    token_id: str
    client_id: str
    intent: str
    target: str
    code: str
    decision_id: str = ""


@dataclass(frozen=True, slots=True)
class ObjectVersions:
    """An object's commands, oldest first, its next free version, and the ID of the last proposal that took effect."""

    roots: Sequence[Command]
    next: int
    landed: str | None


class GatewayRecords(Protocol):
    """The store operations that the gateway uses directly.

    `why_not` returns the refusal code for a correctly signed token that is no longer valid, or None.
    """

    async def why_not(self, scopes: frozenset[RevocationScope], *, issued_s: int, expires_s: int) -> str | None: ...
    async def revoke(self, scope: RevocationScope, reason: str) -> None: ...
    async def file_refusal(self, row: RefusalRow) -> None: ...
    async def payload(self, ref: str) -> Payload | None: ...
    async def uses_left(self, claims: Claims, uses_max: int) -> int: ...
    async def text(self, sha256: str) -> str | None: ...
    async def arguments(self, root_id: str) -> dict[str, Any] | None: ...
    async def of_request(self, claims: Claims, request_id: str) -> Sequence[Command]: ...

    async def versions(
        self, tenant: str, workflow: str, *, newest_only: bool = False, including: str | None = None
    ) -> ObjectVersions: ...
    async def roots(
        self, wanted: RootFilter, limit: int, after: PageCursor | None
    ) -> tuple[Sequence[Command], PageCursor | None]: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class AuthorizedProposal:
    """A proposal that the caller's token permits. `target` is its resource name."""

    proposal: Proposal
    proposer: Proposer
    capability: Capability
    content_bytes: int
    target: str


class Gateway:
    """Authenticates and authorizes the tool calls of one installation.

    `limits_of` returns the current limits of the person behind an agent and a decision. `advise` fits a refusal's
    advice to the token with an ID. `former_work_of` returns what removed people's agents did before a token's agent.
    """

    def __init__(
        self,
        *,
        verifier: TokenVerifier,
        proposals: ProposalIntake,
        statuses: StatusSource,
        records: GatewayRecords,
        clock: Clock,
        lists: frozenset[str],
        places: Mapping[IntentName, Collection[str]],
        rates: SharedRates | None = None,
        limits_of: Callable[[str, str], Awaitable[AccessLimits]] | None = None,
        former_work_of: Callable[[Claims], Awaitable[FormerWork]] | None = None,
        advise: Callable[[Refusal, str], Awaitable[Refusal]] | None = None,
    ) -> None:
        self._advise = advise
        self._limits_of = limits_of
        self._former_work_of = former_work_of
        self._verifier = verifier
        self._proposals = proposals
        self.statuses = statuses
        self.records = records
        self._clock = clock
        self._notification_lists = lists
        self.places = places
        self._query_rates = RateLimiter(clock, rates)
        self._anonymous_refusal_rate = RateLimiter(clock)
        self._refusal_record_rates = RateLimiter(clock)
        self._just_checked: list[tuple[Capability, float]] = []

    async def authenticate(self, raw: str) -> Capability:
        """Verify the token of an HTTP request before its body is read. Raises GatewayRefused."""
        try:
            capability = self._verifier.verify(raw, self._clock.now_ms() // 1000)
        except CredentialError as error:
            raise await self.refuse_anonymous(await self._credential_refusal(error)) from None
        try:
            # The time is taken first, so that a slow query cannot make its result look recent.
            began_s = self._clock.awake_s()
            await self._check_revocation(capability, "http", "")
            capability = await self._within_current_limits(capability, "http", "")
            self._just_checked = [*self._recent_checks(), (capability, began_s)]
        except StoreError:
            # This grants nothing: without `_just_checked`, `identify_caller` makes the check itself.
            log.debug("could not check for revocation; the tool call will check again")
        return capability

    async def check_tool(self, capability: Capability, tool: str, given: Mapping[str, Any]) -> None:
        """Refuse a token that allows no call of that tool, whatever its arguments. Raises GatewayRefused."""
        intents: tuple[IntentName, ...] = (GrantAction.QUERY, GrantAction.PUBLISH, GrantAction.PROVISION, *self.places)
        tool_intent = next((intent for intent in intents if intent.action == tool), None)
        if tool_intent is None or find_detail(capability.claims.details, tool_intent) is not None:
            return
        # The call ends here and never reaches the scan in `GatewayTools.call`.
        await self._revoke_leaked_tokens(given)
        code = "query_not_granted" if tool_intent is GrantAction.QUERY else "intent_not_granted"
        raise await self.refuse(standard_refusal(code), capability, tool, "")

    async def refuse_anonymous(self, found: Refusal) -> GatewayRefused:
        """Record and return the refusal of an unauthenticated request."""
        wait_s = self._anonymous_refusal_rate.take("", STRANGERS_FILED_MAX)
        if wait_s > 0:
            return GatewayRefused(found)
        return await self.refuse(found, None, "http", "")

    async def refuse_leaked_tokens(self, intent: str, given: Mapping[str, Any]) -> None:
        """Refuse arguments that contain a token, and revoke it, because it has passed through a prompt."""
        if await self._revoke_leaked_tokens(given):
            raise await self.refuse(standard_refusal("credential_in_arguments"), None, intent, "")

    async def refuse_misplaced_tokens(self, given: Sequence[str]) -> None:
        """Refuse a request with a token outside the Authorization header, and revoke it: it may be logged."""
        if await self._revoke_leaked_tokens(given):
            raise await self.refuse_anonymous(standard_refusal("credential_misplaced"))

    async def _revoke_leaked_tokens(self, values: Mapping[str, Any] | Sequence[str]) -> bool:
        """Revoke the tokens among the values, and return whether there were any.

        Raises CallTooLarge if the values are too large to search. Only their shortest texts are searched then.
        """
        texts = list(texts_in(values))
        size = sum(map(len, texts))
        if size > CALL_CHARS_MAX:
            texts.sort(key=len)
            texts = texts[: sum(total <= _OVERSIZED_SCAN_CHARS_MAX for total in accumulate(map(len, texts)))]
        search = islice(tokens_in(texts), LEAKED_TOKENS_MAX)
        tokens = tuple(search) if size <= _INLINE_SCAN_CHARS_MAX else await asyncio.to_thread(lambda: tuple(search))
        for raw in tokens:
            await self._revoke_token(raw)
        if size > CALL_CHARS_MAX and not tokens:
            fix = "The texts of one call may have `limit` characters together. Shorten them, or split the call."
            raise CallTooLarge(standard_refusal("payload_too_large", fix=fix, limit=CALL_CHARS_MAX, actual=size))
        return bool(tokens)

    def offers(self, intent: GrantAction) -> bool:
        """Whether any site or service is configured for the intent."""
        return bool(self.places.get(intent))

    async def authorize(self, proposal: Proposal, caller: Caller) -> AuthorizedProposal:
        """Check a proposal against the caller's token, scope and limits. Raises GatewayRefused."""
        capability = await self.identify_caller(caller, proposal.intent, resource_of(proposal))
        return await self.authorize_identified(proposal, capability)

    async def authorize_identified(self, proposal: Proposal, capability: Capability) -> AuthorizedProposal:
        """Like `authorize`, for a caller that `identify_caller` has accepted in this request."""
        resource = resource_of(proposal)
        try:
            payload = await find_payload(proposal, self.records)
            file_bytes = sum(len(content) for content in proposal.files.values())
            detail = self._check_scope(proposal, capability, payload.size + file_bytes)
        except GatewayRefused as error:
            raise await self.refuse(error.refusal, capability, proposal.intent, resource) from None
        return AuthorizedProposal(
            proposal=with_payload(proposal, payload),
            proposer=proposer_of(capability, detail),
            capability=capability,
            content_bytes=payload.size,
            target=resource,
        )

    async def accept(self, admitted: AuthorizedProposal) -> AcceptedProposal:
        """Submit the proposal to admission. Raises GatewayRefused."""
        try:
            accepted = await self._proposals.propose(admitted.proposal, admitted.proposer)
            if accepted.deduplicated and admitted.capability.former_work != NO_FORMER_WORK:
                root = await self.statuses.row(accepted.command_id)
                if root is not None and _is_namesakes(admitted.capability, root):
                    raise IntakeRefused(ErrorCode.ALREADY_PROPOSED, command_id=root.command_id)
            return accepted
        except IntakeRefused as error:
            # The refusal can be about another agent's command, whose ID this caller may not be allowed to see.
            command_id = await self._command_id_if_visible(error.command_id, admitted.capability)
            refusal = intake_refusal(error, command_id=command_id)
            raise await self.refuse(refusal, admitted.capability, admitted.proposal.intent, admitted.target) from None

    async def command(self, arguments: QueryCommandStatus, caller: Caller) -> CommandView:
        """Return the requested command. A forbidden command is reported as not found."""
        capability = await self.authorize_query(caller)
        return await self.visible_command(arguments, capability)

    async def visible_command(self, arguments: QueryCommandStatus, capability: Capability) -> CommandView:
        """Like `command`, for a caller that `authorize_query` has accepted."""
        view = await self._find_command(arguments, capability)
        if view is None or not may_see_command(capability, view):
            # Both cases get the same refusal, so that a query does not reveal which commands exist.
            refusal = standard_refusal("command_not_found")
            raise await self.refuse(refusal, capability, "query_command_status", "command")
        return view

    async def reload_status(self, shown: CommandView) -> CommandView:
        """Reload a command that the caller was already allowed to see."""
        return await self.statuses.view_for_agent(shown.command_id) or shown

    async def status_of(self, accepted: AcceptedProposal) -> CommandView:
        """Return the status of the command that admission just returned."""
        view = await self.statuses.view_for_agent(accepted.command_id, accepted.root)
        if view is None:
            raise refusal_error(ErrorCode.UNAVAILABLE)
        return view

    def allowed_names(self, capability: Capability) -> dict[str, list[str]]:
        """Return the values of `site`, `service`, `notify` and each `TOOL.place` that the caller can propose."""
        names = {}
        for intent in self.places:
            target = target_of(intent.action)
            argument: str = target.site_argument
            if argument == "place":
                argument = f"{intent.action}.place"
            names[argument] = self._granted_places(capability, target)
        names["notify"] = sorted(self._notification_lists) if names.get("site") else []
        return {argument: values for argument, values in names.items() if values}

    async def can_propose_again(self, caller: Caller, kind: str) -> bool:
        """Whether the caller's token has a use left for a correction. Advisory: admission enforces the limit."""
        try:
            claims = caller().claims
        except CredentialError, KeyFileError:
            return False
        for detail in claims.details:
            if detail.intent is GrantAction.QUERY:
                continue
            if kind in (target_of(detail.intent.action).kind, GROUP_KIND):
                uses_left = await self.records.uses_left(claims, detail.limits.max_uses)
                return uses_left > 0
        return False

    async def _command_id_if_visible(self, command_id: str | None, capability: Capability) -> str | None:
        """Return the ID if the caller's query scope covers that command, and None otherwise."""
        if command_id is None:
            return None
        view = await self.statuses.view(command_id)
        if view is None or not may_see_command(capability, view):
            return None
        return command_id

    async def _find_command(self, arguments: QueryCommandStatus, capability: Capability) -> CommandView | None:
        if arguments.command_id is not None:
            return await self.statuses.view_for_agent(arguments.command_id)
        assert arguments.idempotency_key is not None, "a query without an id returns a list"
        return await self.statuses.by_key(capability.claims.tenant, arguments.idempotency_key)

    async def authorize_query(self, caller: Caller) -> Capability:
        """Check that the caller may query, and count the call against its rate. Raises GatewayRefused."""
        capability = await self.identify_caller(caller, "query_command_status", "command")
        detail = find_detail(capability.claims.details, GrantAction.QUERY)
        if detail is None or not query_scopes(capability.claims.details):
            refusal = standard_refusal("query_not_granted")
            raise await self.refuse(refusal, capability, "query_command_status", "command")
        wait_s = await self._query_rates.take_shared(f"token:{capability.claims.jti}", detail.limits.max_uses)
        if wait_s > 0:
            raise GatewayRefused(
                standard_refusal(ErrorCode.RATE_LIMITED, limit=detail.limits.max_uses, retry_after_s=wait_s)
            )
        return capability

    async def polled_command(self, command_id: str, caller: Caller) -> tuple[Capability, CommandView]:
        """Like `command`, for a client's automatic polls. They do not use up the queries of the token."""
        capability = await self.identify_caller(caller, "query_command_status", "command")
        wait_s = self._query_rates.take(f"tasks:{capability.claims.sub}", TASK_POLLS_MAX)
        if wait_s > 0:
            raise GatewayRefused(standard_refusal(ErrorCode.RATE_LIMITED, limit=TASK_POLLS_MAX, retry_after_s=wait_s))
        view = await self.visible_command(QueryCommandStatus(command_id=command_id), capability)
        return capability, view

    async def identify_caller(self, caller: Caller, intent: str, target: str) -> Capability:
        """Verify the caller's token and check that it is not revoked. Raises GatewayRefused."""
        try:
            capability = caller()
        except CredentialError as error:
            raise await self.refuse(await self._credential_refusal(error), None, intent, target) from None
        except KeyFileError as error:
            raise await self.refuse(token_file_refusal(error), None, intent, target) from None
        if self._consume_recent_check(capability):
            return capability
        await self._check_revocation(capability, intent, target)
        return await self._within_current_limits(capability, intent, target)

    async def refuse_if_revoked_since(self, capability: Capability, command_id: str) -> None:
        """Withhold a command's status from a token whose access ended after its call began. Raises GatewayRefused.

        Expiry does not count, because that refusal would tell the agent to retry a proposal that was accepted.
        Nothing is recorded: the token was valid when it was presented, so this is no replay.
        """
        claims = capability.claims
        code = await self.records.why_not(scopes_of(capability), issued_s=claims.iat, expires_s=claims.exp)
        if code not in _HOW_ACCESS_ENDED:
            return
        fix = (
            f"{_HOW_ACCESS_ENDED[code]} while the call waited. The command may have taken effect. "
            f"Stop and tell the user, who can check with `remit status {command_id}`."
        )
        raise GatewayRefused(replace(standard_refusal(code, fix=fix), command_id=command_id))

    async def _within_current_limits(self, capability: Capability, intent: str, target: str) -> Capability:
        """Narrow a token whose person has less access than when it was issued. Raises GatewayRefused."""
        if self._former_work_of is not None:
            capability = replace(capability, former_work=await self._former_work_of(capability.claims))
        if self._limits_of is None:
            return capability
        claims = capability.claims
        limits = await self._limits_of(claims.sub, claims.dec)
        if limits == NO_LIMITS:
            return capability
        if limits.has_ended(self._clock.now_ms() // 1000):
            refusal = standard_refusal(
                ErrorCode.EXPIRED, fix="The access of this agent's person has ended. Tell the user."
            )
            raise await self.refuse(refusal, capability, intent, target)
        narrowed_claims = replace(
            claims,
            details=limits.narrow_details(claims.details),
            reads=limits.narrow_reads(claims.reads),
        )
        return replace(capability, claims=narrowed_claims)

    def _consume_recent_check(self, capability: Capability) -> bool:
        """Whether `authenticate` has just checked this request. Its check serves one call of `identify_caller`."""
        recent = self._recent_checks()
        # Identity, not equality: another request with the same token needs its own check.
        self._just_checked = [check for check in recent if check[0] is not capability]
        return len(self._just_checked) < len(recent)

    def _recent_checks(self) -> list[tuple[Capability, float]]:
        """A client that sends its body slowly must not be able to outlast a revocation."""
        now_s = self._clock.awake_s()
        return [(checked, began_s) for checked, began_s in self._just_checked if now_s - began_s < _SAME_CHECK_S]

    async def _check_revocation(self, capability: Capability, intent: str, target: str) -> None:
        """Refuse a correctly signed token that is no longer valid."""
        claims = capability.claims
        code = await self.records.why_not(scopes_of(capability), issued_s=claims.iat, expires_s=claims.exp)
        if code is not None:
            refusal = await self.advised(invalid_token_refusal(code, claims.sub, claims.client_id), claims.jti)
            raise await self._record_refusal(refusal, claims, intent, target)

    def _check_scope(self, proposal: Proposal, capability: Capability, size: int) -> AuthorizationDetail:
        """Return the token's authorization detail that permits the proposal. Raises GatewayRefused."""
        check_content_size(size)
        target = target_of(proposal.intent)
        resource = resource_of(proposal)
        is_repeat = proposal.repeat_of is not None
        try:
            detail = permits(capability.claims.details, target.intent, resource, content_bytes=size, repeat=is_repeat)
        except ScopeError as error:
            if error.code is not ScopeCode.RESOURCE_NOT_GRANTED:
                raise GatewayRefused(scope_refusal(error)) from None
            object_ids = granted_objects(capability, target, proposal.site)
            if object_ids:
                raise with_choices(scope_refusal(error, target.object_argument), object_ids) from None
            refusal = scope_refusal(error, target.site_argument)
            raise with_choices(refusal, self._granted_places(capability, target)) from None
        # This follows the scope check, so that a caller cannot find out which other sites are configured.
        if proposal.site not in self.places.get(target.intent, ()):
            refusal = standard_refusal(f"unknown_{target.site_argument}", field=target.site_argument)
            raise with_choices(refusal, self._granted_places(capability, target))
        check_may_unpublish(proposal, detail)
        if target.intent is GrantAction.PUBLISH:
            self._check_notification_lists(proposal)
        return detail

    def _check_notification_lists(self, proposal: Proposal) -> None:
        requested_lists = proposal.arguments.get("notify", ())
        unknown_lists = [name for name in requested_lists if name not in self._notification_lists]
        if unknown_lists:
            fix = f"No notification list is named {', '.join(unknown_lists)}. Correct or remove it."
            refusal = standard_refusal("unknown_list", field="notify", fix=fix)
            raise with_choices(refusal, sorted(self._notification_lists))

    def _granted_places(self, capability: Capability, target: ToolTarget) -> list[str]:
        """Return the configured sites or services that the token covers. Others are never revealed."""
        configured_places = self.places.get(target.intent, ())
        return sorted(place for place in configured_places if granted_objects(capability, target, place))

    async def _revoke_token(self, raw: str) -> None:
        try:
            # Without verification, anyone could revoke another agent's token by forging one with its ID.
            claims = self._verifier.verify(raw, self._clock.now_ms() // 1000).claims
        except CredentialError:
            log.warning("tool arguments contained a token that is expired or was not issued for this server")
            return
        scope = token_scope(tenant=claims.tenant, iss=claims.iss, jti=claims.jti)
        # Every later fence sees this, as it sees an operator's revocation.
        await self.records.revoke(scope, "found in the arguments of a call")
        log.warning("token %s of %s was found in tool arguments and is revoked", claims.jti, claims.sub)

    async def refuse(self, found: Refusal, capability: Capability | None, intent: str, target: str) -> GatewayRefused:
        """Record a refusal and return it as an exception."""
        claims = capability.claims if capability else None
        if claims is not None:
            found = await self.advised(with_bot_advice(found, claims.sub, claims.client_id), claims.jti)
        return await self._record_refusal(found, claims, intent, target)

    async def advised(self, found: Refusal, token_id: str) -> Refusal:
        """Return a refusal with the advice that fits the way in which this token was issued."""
        return await self._advise(found, token_id) if self._advise else found

    async def _credential_refusal(self, error: CredentialError) -> Refusal:
        found = credential_refusal(error)
        return await self.advised(found, error.token_id) if isinstance(error, ExpiredTokenError) else found

    async def _record_refusal(self, found: Refusal, claims: Claims | None, intent: str, target: str) -> GatewayRefused:
        if not self._may_record_refusal(found, claims):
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
            decision_id=claims.dec if claims else "",
        )
        await self.records.file_refusal(row)
        description = intent
        if target:
            description += f" on {target}"
        if row.principal:
            description += f" by {row.principal}"
        log.info("refused %s: %s", description, found.code)
        return GatewayRefused(found)

    def _may_record_refusal(self, refusal: Refusal, claims: Claims | None) -> bool:
        """Rate-limit refusal records. The first replay of an invalidated token is always recorded."""
        if claims is None:
            return self._refusal_record_rates.take("", STRANGERS_FILED_MAX) == 0
        if refusal.code in WORTHLESS and self._refusal_record_rates.take(claims.jti, 1) == 0:
            return True
        return self._refusal_record_rates.take(claims.sub, AGENT_FILED_MAX) == 0


def check_content_size(size: int) -> None:
    """Raise GatewayRefused for content that no token allows."""
    if size > CONTENT_BYTES_MAX:
        raise refusal_error("limit_exceeded", field="content", limit=CONTENT_BYTES_MAX, actual=size)


def proposer_of(capability: Capability, detail: AuthorizationDetail) -> Proposer:
    """Build the proposer from a verified token and the authorization detail that permits the call."""
    claims = capability.claims
    details = claims.details
    if len(details) > DETAILS_MAX:
        # Every fence parses the stored details, so those of a large token are reduced to the one that applies.
        details = (detail,)
    return Proposer(
        principal=claims.sub,
        client_id=claims.client_id,
        tenant=claims.tenant,
        issuer=claims.iss,
        token_id=claims.jti,
        key_id=capability.kid,
        key_set=capability.key_set,
        reads=claims.reads,
        decision_id=claims.dec,
        details=tuple(item.to_json() for item in details),
        chain=(claims.sub, claims.client_id),
        grant_until_s=detail.constraints.effect_not_after_s,
        schedule_until_s=detail.constraints.schedule_not_after_s,
        max_uses=detail.limits.max_uses,
        max_open_commands=detail.limits.max_open_commands,
        may_repeat=detail.constraints.repeat,
        approvals_required=detail.constraints.approvals,
    )


def granted_objects(capability: Capability, target: ToolTarget, site: str) -> list[str]:
    """Return the object IDs that a token covers on one site; `*` means all."""
    detail = find_detail(capability.claims.details, target.intent)
    prefix = resource_name(target.kind, site, "")
    resources = detail.resources if detail else ()
    return [resource.removeprefix(prefix) for resource in resources if resource.startswith(prefix)]


def with_choices(found: Refusal, choices: Sequence[str]) -> GatewayRefused:
    """Add the valid values of the refused argument to the advice."""
    if choices:
        listed_choices = ", ".join(choices[:CHOICES_MAX])
        if len(choices) > CHOICES_MAX:
            listed_choices += ", …"
        advice = f"Allowed values of `{found.field}`: {listed_choices}."
    else:
        advice = f"No value of `{found.field}` is available."
    return GatewayRefused(replace(found, fix=f"{found.fix} {advice}"))


def _is_namesakes(capability: Capability, view: CommandView | Command) -> bool:
    """Whether the command is that of a removed person's agent, whose name the bearer has now."""
    has_same_name = view.principal == capability.claims.sub
    return has_same_name and not capability.is_own(view.principal, view.decision_id, view.created_at_ms)


def may_see_command(capability: Capability, view: CommandView | Command) -> bool:
    """Whether the token's query scope covers the command."""
    claims = capability.claims
    if _is_namesakes(capability, view) and QueryScope() not in query_scopes(claims.details):
        return False
    return may_query(
        claims.details, token_tenant=claims.tenant, tenant=view.tenant, dec=view.decision_id, agent=view.principal
    )
