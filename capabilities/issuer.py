"""Issues short-lived tokens under a decision.

A decision states who may propose what, with how many tokens, and until when. A token never exceeds its decision. Only
the issuer holds the private key. The caller must record the token's jti in the transaction that counts it against the
decision.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final

from capabilities.access_limits import NO_LIMITS, AccessLimits
from capabilities.details import AuthorizationDetail, Details, GrantAction, IntentName, TokenConstraints, TokenLimits
from capabilities.errors import CredentialError, IssueCode, IssueError
from capabilities.jws import TOKEN_CHARS_MAX, sign
from capabilities.keys import Signer
from capabilities.resources import QueryScope, covers
from capabilities.token import LIFETIME_S_MAX, Claims, parse_claims

QUERY_USES_DEFAULT: Final = 500
CONTENT_BYTES_DEFAULT: Final = 262_144
EFFECT_S_DEFAULT: Final = 86_400
"""How long a command may start writes if its token does not say."""


class RiskClass(StrEnum):
    """How much harm a wrong decision can do; policy maps it to approvals and four-eyes."""

    LOW = "low"
    MEDIUM = "medium"
    HIGH = "high"


class DecisionOutcome(StrEnum):
    """What was decided."""

    APPROVED = "approved"
    REFUSED = "refused"


@dataclass(frozen=True, slots=True, kw_only=True)
class Permission:
    """One intent on some resource patterns."""

    intent: IntentName
    resources: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenBudget:
    """A number of tokens, and of uses across all of them."""

    tokens: int
    uses: int


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionRecord:
    """Who allowed what on which evidence. Times are epoch seconds; `closed_at_s` is None while it is open.

    `who` is the operator who decided, `agent` the subject it is for, `permissions` and `queries` the widest a token may
    be (asking about the decision's or the agent's own commands is always included). `spent` is counted by the store.
    """

    dec: str
    tenant: str
    who: str
    agent: str
    permissions: tuple[Permission, ...]
    evidence: tuple[str, ...]
    risk_class: RiskClass
    policy_hash: str
    outcome: DecisionOutcome
    opened_at_s: int
    valid_until_s: int
    budget: TokenBudget
    spent: TokenBudget
    queries: tuple[QueryScope, ...] = ()
    closed_at_s: int | None = None
    may_unpublish: bool = False
    reads: tuple[str, ...] = ()
    limits: AccessLimits = NO_LIMITS


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenRequest:
    """What to put into one token.

    `queries` defaults to the decision's own commands. `uses`, `content_bytes_max`, `open_commands_max`, `approvals`,
    `effect_not_after_s` (epoch seconds), `repeat`, `allow_rules` and `allow_short_rules` apply to each permission.
    `repeatable` names intents that may be repeated even without `repeat`.
    `schedule_not_after_s` and `unpublish` apply to publishing. `unpublish` is granted only if the decision allows it.
    `limits` narrow the token, as those of the decision do.
    """

    client_id: str
    permissions: tuple[Permission, ...]
    queries: tuple[QueryScope, ...] = ()
    ttl_s: int = LIFETIME_S_MAX
    uses: int = 1
    query_uses: int = QUERY_USES_DEFAULT
    content_bytes_max: int = CONTENT_BYTES_DEFAULT
    open_commands_max: int = 1
    approvals: int = 1
    effect_not_after_s: int | None = None
    repeat: bool = False
    allow_rules: bool = False
    repeatable: tuple[str, ...] = ()
    schedule_not_after_s: int | None = None
    unpublish: bool = True
    reads: tuple[str, ...] = ()
    allow_short_rules: bool = False
    limits: AccessLimits = NO_LIMITS


@dataclass(frozen=True, slots=True, kw_only=True)
class Issuer:
    """Signs tokens of one issuer for one gateway and tenant."""

    key: Signer
    issuer: str
    audience: str
    tenant: str

    def issue(
        self, decision: DecisionRecord, request: TokenRequest, *, now_s: int, new_id: Callable[[], str]
    ) -> tuple[str, Claims]:
        """Sign one token. `new_id` gives a fresh `tok_…` id.

        Raises IssueError when the decision does not allow it, the lifetime is over 900 s, or the token would be one
        that our own verifier refuses.
        """
        _check_decision(decision, request, self.tenant, now_s)
        if not 0 < request.ttl_s <= LIFETIME_S_MAX:
            raise IssueError(IssueCode.LIFETIME_TOO_LONG, field="ttl_s")
        limits, expiry_s = decision.limits.narrowed(request.limits), now_s + request.ttl_s
        if limits.has_ended(now_s):
            raise IssueError(IssueCode.DECISION_EXPIRED)
        if limits.until_s is not None:
            expiry_s = min(expiry_s, limits.until_s)
            request = replace(request, effect_not_after_s=request.effect_not_after_s or now_s + EFFECT_S_DEFAULT)
        claims = Claims(
            iss=self.issuer,
            sub=decision.agent,
            client_id=request.client_id,
            aud=self.audience,
            iat=now_s,
            nbf=now_s,
            exp=expiry_s,
            jti=new_id(),
            tenant=self.tenant,
            dec=decision.dec,
            details=limits.narrow_details(_authorization_details(decision, request, self.audience)),
            reads=limits.narrow_reads(request.reads),
        )
        payload = claims.encode()
        raw = sign(payload, self.key)
        if len(raw) > TOKEN_CHARS_MAX:
            raise IssueError(IssueCode.TOKEN_TOO_LONG)
        return raw, self._verified_claims(payload, claims)

    def _verified_claims(self, payload: bytes, claims: Claims) -> Claims:
        """Return the claims as a verifier reads them. Grouping changes the order of details and resources."""
        custom = [detail.intent for detail in claims.details]
        try:
            parsed = parse_claims(
                payload, issuer=self.issuer, audience=self.audience, tenant=self.tenant, custom=custom
            )
        except CredentialError as error:
            raise IssueError(IssueCode.INVALID_REQUEST, field=error.field) from None
        assert _with_sorted_details(parsed) == _with_sorted_details(claims), (
            "a payload reads back as the claims it was made from"
        )
        return parsed


def _with_sorted_details(claims: Claims) -> Claims:
    details = (replace(detail, resources=tuple(sorted(detail.resources))) for detail in claims.details)
    return replace(
        claims, details=tuple(sorted(details, key=lambda detail: detail.intent)), reads=tuple(sorted(claims.reads))
    )


def _check_decision(decision: DecisionRecord, request: TokenRequest, tenant: str, now_s: int) -> None:
    if decision.tenant != tenant:
        raise IssueError(IssueCode.DECISION_OTHER_TENANT)
    if decision.outcome is not DecisionOutcome.APPROVED:
        raise IssueError(IssueCode.DECISION_NOT_APPROVED)
    if decision.closed_at_s is not None:
        raise IssueError(IssueCode.DECISION_CLOSED)
    if not decision.opened_at_s <= now_s < decision.valid_until_s:
        raise IssueError(IssueCode.DECISION_EXPIRED)
    if not all(_is_within_decision(wanted, decision) for wanted in request.permissions):
        raise IssueError(IssueCode.OUTSIDE_DECISION, field="permissions")
    if not all(_may_query(wanted, decision) for wanted in request.queries):
        raise IssueError(IssueCode.OUTSIDE_DECISION, field="queries")
    if not set(request.reads) <= set(decision.reads):
        raise IssueError(IssueCode.OUTSIDE_DECISION, field="reads")
    uses = request.uses if request.permissions else 0  # the store counts a token's uses across all its intents
    if decision.spent.tokens >= decision.budget.tokens or decision.spent.uses + uses > decision.budget.uses:
        raise IssueError(IssueCode.BUDGET_EXHAUSTED)


def _is_within_decision(wanted: Permission, decision: DecisionRecord) -> bool:
    allowed = [have for item in decision.permissions if item.intent == wanted.intent for have in item.resources]
    return all(any(covers(have, resource) for have in allowed) for resource in wanted.resources)


def _may_query(wanted: QueryScope, decision: DecisionRecord) -> bool:
    own = (QueryScope(dec=decision.dec), QueryScope(agent=decision.agent))
    return QueryScope() in decision.queries or wanted in own or wanted in decision.queries


def _authorization_details(decision: DecisionRecord, request: TokenRequest, audience: str) -> Details:
    limits = TokenLimits(
        max_uses=request.uses, max_bytes=request.content_bytes_max, max_open_commands=request.open_commands_max
    )
    constraints = TokenConstraints(
        approvals=request.approvals,
        effect_not_after_s=request.effect_not_after_s,
        repeat=request.repeat,
        allow_rules=request.allow_rules and request.approvals == 1,
        allow_short_rules=request.allow_short_rules and not request.allow_rules and request.approvals == 1,
    )
    unpublish = request.unpublish and decision.may_unpublish
    publishing = replace(constraints, schedule_not_after_s=request.schedule_not_after_s, unpublish=unpublish)
    writes = tuple(
        AuthorizationDetail(
            intent=item.intent,
            location=audience,
            resources=item.resources,
            limits=limits,
            constraints=publishing if item.intent is GrantAction.PUBLISH else constraints,
        )
        for item in request.permissions
    )
    writes = tuple(_with_repeat_allowed(detail) if detail.intent in request.repeatable else detail for detail in writes)
    return (*writes, _query_detail(decision, request, audience))


def _with_repeat_allowed(detail: AuthorizationDetail) -> AuthorizationDetail:
    return replace(detail, constraints=replace(detail.constraints, repeat=True))


def _query_detail(decision: DecisionRecord, request: TokenRequest, audience: str) -> AuthorizationDetail:
    scopes = request.queries or (QueryScope(dec=decision.dec),)
    return AuthorizationDetail(
        intent=GrantAction.QUERY,
        location=audience,
        resources=tuple(scope.resource for scope in scopes),
        limits=TokenLimits(max_uses=request.query_uses),
        constraints=TokenConstraints(),
    )
