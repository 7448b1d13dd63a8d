"""Opens decisions and issues tokens under them.

Decisions are stored in the database; tokens are not. `issued.jsonl`, next to the issuer key, logs each token's ID,
times and owner, so that a token this installation did not issue can be detected.
"""

import json
import os
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from _remit.error_codes import ErrorCode
from capabilities.access_limits import NO_LIMITS, AccessLimits
from capabilities.details import SCHEDULE_S_MAX, GrantAction, IntentName, grant_action_named
from capabilities.errors import IssueCode, IssueError, KeyFileError
from capabilities.identifiers import is_segment
from capabilities.issuer import (
    DecisionOutcome,
    DecisionRecord,
    Issuer,
    Permission,
    RiskClass,
    TokenBudget,
    TokenRequest,
)
from capabilities.keyfile import PRIVATE_MODE, create_private_file, replace_file
from capabilities.keys import load_signing_key
from capabilities.resources import AGENT_PREFIX, QueryScope, parse_query_scope
from capabilities.revocation import RevocationKind, RevocationScope
from capabilities.token import EFFECT_S_MAX, Claims
from execution.core.events import canonical
from execution.core.identity import resource_name
from execution.core.windows import FreezeWindows
from execution.policy import signed_acts
from execution.policy.people import Approvers
from execution.policy.permissions import CONNECT_OWN_AGENT
from execution.ports.reads import UNPUBLISHED_SCOPE
from execution.store.access import authority
from execution.store.commands.acts import OperatorAct, acts_on_subject, find
from execution.store.connection import Connection
from execution.store.incarnation import expiry_clock_ms
from server.configuration.loader import ConfigError, load_config
from server.configuration.roles import OperatorVerb
from server.configuration.settings import Settings
from server.gateway.request import TARGETS, target_of
from server.intents.registry import policy_hash
from server.machine import new_secret
from server.operations.access.loosening import record_token
from server.operations.access.own_agents import is_personal, is_within_use_role
from server.operations.access.read_grants import (
    DEFAULT_SCOPES,
    as_decision_resources,
    listed_reads,
    offered_reads,
    reads_within,
)
from server.permissions.operators import known_operators
from server.permissions.person_limits import PersonLimits
from server.runtime.installation import Installation

TOKENS_DEFAULT: Final = 1_000
USES_DEFAULT: Final = 1_000
EXECUTION_MARGIN_S: Final = 86_400
"""Default authorization beyond the approval period, for the steps before and after it and their retries."""
UNPUBLISH: Final = "action:unpublish"
"""Among a decision's resources, this lets the agent propose to unpublish wherever it may publish."""
ISSUED_NAME: Final = "issued.jsonl"
ISSUED_LINES_MAX: Final = 5_000


class CredentialReused(Exception):
    """The client's proof of identity was already used."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DecisionScope:
    """The requested scope of a decision. `site` names any kind of place and `article` any object; `*` means any."""

    agent: str
    intents: tuple[IntentName, ...] = (GrantAction.PUBLISH,)
    site: str | tuple[str, ...] = "*"
    article: str | tuple[str, ...] = "*"
    any_query: bool = False
    evidence: tuple[str, ...] = ()
    risk: RiskClass = RiskClass.MEDIUM
    unpublish: bool = False
    read_scopes: tuple[str, ...] = DEFAULT_SCOPES
    with_configured_reads: bool = True
    """Add hidden posts on the sites that have `read_drafts`."""
    limits: AccessLimits = NO_LIMITS

    @property
    def sites(self) -> tuple[str, ...]:
        """The places that the scope is limited to; empty for all."""
        return _without_wildcard(self.site)

    @property
    def objects(self) -> tuple[str, ...]:
        """The objects that the scope is limited to; empty for all."""
        return _without_wildcard(self.article)


def _without_wildcard(given: str | tuple[str, ...]) -> tuple[str, ...]:
    names = (given,) if isinstance(given, str) else given
    return () if "*" in names else names


def build_decision(
    at: Installation, wanted: DecisionScope, *, by: str, tokens: int, uses: int, days: float
) -> authority.StoredDecision:
    """Build a decision without recording it. An end date among the limits takes the place of `days`."""
    now_ms = at.clock.now_ms()
    resources = [f"command/by-agent/{wanted.agent}", *(["command/any"] if wanted.any_query else [])]
    resources += [UNPUBLISH] if wanted.unpublish and GrantAction.PUBLISH in wanted.intents else []
    return authority.StoredDecision(
        decision_id=at.ids.new("dec"),
        tenant=at.tenant,
        opened_by=by,
        intents=canonical([intent.value for intent in wanted.intents]),
        resources=canonical(
            [
                *resources,
                *(resource_patterns(at, wanted) if wanted.intents else ()),
                *as_decision_resources(read_resources(at, wanted)),
                *wanted.limits.as_decision_resources(),
            ]
        ),
        evidence=canonical(list(wanted.evidence)),
        risk_class=wanted.risk.value,
        policy_hash=policy_hash(at.config),
        outcome=DecisionOutcome.APPROVED.value,
        opened_at_ms=now_ms,
        valid_until_ms=wanted.limits.until_s * 1000 if wanted.limits.until_s else now_ms + int(days * 86_400_000),
        tokens_max=tokens,
        uses_max=uses,
    )


def signed_decision_fields(decision: authority.StoredDecision) -> dict[str, Any]:
    """Return the decision's immutable fields, which the operator signs."""
    return {
        "intents": json.loads(decision.intents),
        "resources": json.loads(decision.resources),
        "evidence": json.loads(decision.evidence),
        "risk_class": decision.risk_class,
        "policy_hash": decision.policy_hash,
        "valid_until_ms": decision.valid_until_ms,
        "tokens_max": decision.tokens_max,
        "uses_max": decision.uses_max,
    }


def resource_patterns(at: Installation, wanted: DecisionScope) -> tuple[str, ...]:
    """Return resource patterns, one per intent and place, because only the last segment may be a wildcard."""
    return tuple(
        pattern for intent in wanted.intents for pattern in _patterns_for_intent(at.config.settings, wanted, intent)
    )


def read_resources(at: Installation, wanted: DecisionScope) -> tuple[str, ...]:
    """Return the read resources that a new decision with this scope grants."""
    resources = resource_patterns(at, wanted)
    permissions, scopes = [permission_of(each, resources) for each in wanted.intents], wanted.read_scopes
    sites = at.config.settings.site if scopes and wanted.with_configured_reads else {}
    drafts = (
        each for each in offered_reads(at.catalog, permissions, (UNPUBLISHED_SCOPE,)) if each.split("/")[1] in sites
    )
    configured = (each for each in drafts if sites[each.split("/")[1]].read_drafts)
    return tuple(dict.fromkeys((*offered_reads(at.catalog, permissions, scopes), *configured)))


def _patterns_for_intent(settings: Settings, wanted: DecisionScope, intent: IntentName) -> list[str]:
    target, known = target_of(intent.action), settings.places(intent)
    chosen = [place for place in wanted.sites or known if place in known]
    unknown = [place for place in wanted.sites if all(place not in settings.places(each) for each in wanted.intents)]
    if known and (unknown or not chosen):
        problem = f"no {target.site_argument} with this name is configured for {intent}"
        raise ConfigError(
            f"--{target.site_argument} {(unknown or wanted.sites)[0]}", problem, f"Use one of: {', '.join(known)}."
        )
    if intent not in settings.grants():
        section = f"[{target.site_argument}.NAME]" if intent.action in TARGETS else f"[intent.{intent}]"
        raise ConfigError(
            section, f"no {target.site_argument} is configured", f"Add a {section} section to remit.toml."
        )
    names = wanted.objects
    if intent in settings.intent:
        from execution.intents.planning import object_id

        names = tuple(name if is_segment(name) else object_id(name) for name in names)
    return [resource_name(target.kind, place, name) for place in chosen for name in names or ("*",)]


def places_in_scope(settings: Settings, wanted: DecisionScope) -> tuple[str, ...]:
    """Return the places in scope."""
    every = {place for intent in wanted.intents for place in settings.places(intent)}
    return wanted.sites or tuple(sorted(every))


def permission_of(intent: IntentName, resources: Iterable[str]) -> Permission:
    """Return the permission for those of the resources that belong to the intent."""
    prefix = resource_name(target_of(intent.action).kind, "", "").removesuffix("/")
    return Permission(intent=intent, resources=tuple(name for name in resources if name.startswith(prefix)))


async def allowed_intents(at: Installation, decision_id: str) -> tuple[IntentName, ...]:
    """Return the intents a decision allows. Raises the errors of `load_verified_decision`."""
    return tuple(permission.intent for permission in (await load_verified_decision(at, decision_id)).permissions)


async def load_verified_decision(at: Installation, decision_id: str) -> DecisionRecord:
    """Load a decision and verify that an operator who may still open decisions signed it.

    The row alone is not trusted: anyone who can write to the database could edit or reopen it. Raises IssueError
    (decision_not_found, decision_not_signed, decision_closed), ConfigError.
    """
    operators = known_operators(load_config(at.config.home).settings)
    return await at.store.read(lambda conn: _load_verified_decision(conn, decision_id, operators))


async def signed_resources(at: Installation, decision_id: str) -> list[str]:
    """Return a decision's resources exactly as they were signed. Raises IssueError."""
    decision, act = await at.store.read(
        lambda conn: (authority.find_decision(conn, decision_id), find(conn, decision_id))
    )
    if decision is None or not is_signed(decision, act, known_operators(load_config(at.config.home).settings)):
        raise IssueError(IssueCode.DECISION_NOT_SIGNED)
    return list(json.loads(decision.resources))


def _load_verified_decision(conn: Connection, decision_id: str, operators: Approvers) -> DecisionRecord:
    decision = authority.find_decision(conn, decision_id)
    if decision is None:
        raise IssueError(IssueCode.DECISION_NOT_FOUND)
    try:
        record = _decision_record(decision)
    except TypeError, ValueError:  # a decision for an operator's own proposal, or a malformed row
        raise IssueError(IssueCode.DECISION_NOT_SIGNED) from None
    if not is_signed(decision, find(conn, decision_id), operators):
        raise IssueError(IssueCode.DECISION_NOT_SIGNED)
    if acts_on_subject(conn, decision_id, OperatorVerb.DECISION_CLOSE):
        raise IssueError(IssueCode.DECISION_CLOSED)
    return record


def is_signed(decision: authority.StoredDecision, opened: OperatorAct | None, operators: Approvers) -> bool:
    """Whether the signed action matches the decision and its signer may still open it."""
    if opened is None or (opened.verb, opened.by) != (OperatorVerb.DECISION_OPEN, decision.opened_by):
        return False
    refusal = signed_acts.act_refusal(opened, operators)
    if refusal not in (None, ErrorCode.ROLE_MISSING) or json.loads(opened.what) != signed_decision_fields(decision):
        return False
    return refusal is None or _is_for_own_agent(decision, opened, operators)


def _is_for_own_agent(decision: authority.StoredDecision, opened: OperatorAct, operators: Approvers) -> bool:
    signer = operators[opened.by]
    try:
        return CONNECT_OWN_AGENT in signer.may and is_within_use_role(_decision_record(decision), signer, opened.at_ms)
    except TypeError, ValueError:  # a malformed decision
        return False


def _decision_record(decision: authority.StoredDecision) -> DecisionRecord:
    listed = [str(resource) for resource in json.loads(decision.resources)]
    queries = tuple(scope for scope in map(parse_query_scope, listed) if scope is not None)
    agent = next((scope.agent for scope in queries if scope.agent is not None), None)
    if agent is None:
        raise ValueError("the decision names no agent")
    return DecisionRecord(
        dec=decision.decision_id,
        tenant=decision.tenant,
        who=decision.opened_by,
        agent=agent,
        permissions=tuple(permission_of(grant_action_named(name), listed) for name in json.loads(decision.intents)),
        evidence=tuple(json.loads(decision.evidence)),
        risk_class=RiskClass(decision.risk_class),
        policy_hash=decision.policy_hash,
        outcome=DecisionOutcome(decision.outcome),
        opened_at_s=decision.opened_at_ms // 1000,
        valid_until_s=decision.valid_until_ms // 1000,
        budget=TokenBudget(tokens=decision.tokens_max, uses=decision.uses_max),
        spent=TokenBudget(tokens=decision.tokens_issued, uses=decision.uses),
        queries=queries,
        may_unpublish=UNPUBLISH in listed,
        reads=listed_reads(listed),
        limits=AccessLimits.of_decision(listed),
        closed_at_s=None if decision.closed_at_ms is None else decision.closed_at_ms // 1000,
    )


async def issue(
    at: Installation,
    decision: DecisionRecord,
    request: TokenRequest,
    *,
    token_id: str,
    by: str,
    once: Callable[[Connection], bool] = lambda _: True,
    already_counted: bool = False,
) -> tuple[str, Claims]:
    """Sign a token for operator `by` and count it against `decision`, which must come from `load_verified_decision`.

    `once` runs in the counting transaction, one issuer at a time. If it returns False, CredentialReused is raised.
    Also raises IssueError, ConfigError, KeyFileError.

    With `already_counted`, `token_id` is that of an earlier token, whose uses it shares.
    """
    issuer = issuer_of(at)
    now_ms = await at.store.read(lambda conn: expiry_clock_ms(conn, at.clock.now_ms()))
    await _check_not_revoked(at, decision, request, issuer.key.kid)
    of_person = await PersonLimits(at.config, at.store).of_agent(decision.agent, decision.dec)
    request = replace(request, limits=request.limits.narrowed(of_person))
    if request.effect_not_after_s is None:
        request = replace(
            request,
            effect_not_after_s=_default_effects_until_s(at, request, now_ms),
            schedule_not_after_s=request.schedule_not_after_s or now_ms // 1000 + SCHEDULE_S_MAX,
        )
    raw, claims = issuer.issue(decision, request, now_s=now_ms // 1000, new_id=lambda: token_id)

    def count_issued_token(conn: Connection) -> bool | None:
        return authority.spend_token(conn, decision.dec, now_ms) if once(conn) else None

    spent: bool | None = (
        True if already_counted else await at.store.transact(count_issued_token, locks=("token issue",))
    )
    if spent is None:
        raise CredentialReused
    if not spent:
        raise IssueError(IssueCode.BUDGET_EXHAUSTED)  # the decision was spent or closed concurrently
    if request.allow_rules and not is_personal(decision):  # the change of `[team] rules` had its own notice
        await record_token(at, decision.agent, decision.dec, by)
    log_issued_token(issued_log_file(at), claims, issuer.key.kid, by)
    return raw, claims


async def check_issuable(at: Installation, decision: DecisionRecord, request: TokenRequest) -> None:
    """Raise the error that `issue` would, without counting or returning a token."""
    issuer = issuer_of(at)
    await _check_not_revoked(at, decision, request, issuer.key.kid)
    now_ms = await at.store.read(lambda conn: expiry_clock_ms(conn, at.clock.now_ms()))
    issuer.issue(decision, request, now_s=now_ms // 1000, new_id=lambda: at.ids.new("tok"))


def _default_effects_until_s(at: Installation, request: TokenRequest, now_ms: int) -> int:
    """Return a limit that outlasts the approval period. Like that period, it does not count freeze windows.

    The limit is written into the token, so a token without one keeps the gateway's shorter default.
    """
    sites = {resource.split("/")[1] for item in request.permissions for resource in item.resources}
    windows = FreezeWindows(
        tuple(window for window in at.engine.windows.every if not window.site or window.site in sites)
    )
    until_ms = windows.add_unfrozen_time(now_ms, at.config.settings.engine.approval_ttl_s + EXECUTION_MARGIN_S)
    return min(until_ms // 1000, now_ms // 1000 + EFFECT_S_MAX)


def renewal_request(
    settings: Settings, decision: DecisionRecord, client_id: str, *, ttl_s: int, uses: int, open_commands_max: int
) -> TokenRequest:
    """Request what the decision still allows. The gateway would reject a token that names a removed intent."""
    permissions = tuple(each for each in decision.permissions if each.intent in settings.grants())
    uses_left = decision.budget.uses - decision.spent.uses
    return TokenRequest(
        client_id=client_id,
        permissions=permissions,
        queries=token_query_scopes(decision),
        reads=reads_within(decision.reads, permissions),
        ttl_s=ttl_s,
        uses=max(1, min(uses, uses_left)),
        open_commands_max=open_commands_max,
        repeatable=tuple(settings.intent),
    )


def token_query_scopes(record: DecisionRecord) -> tuple[QueryScope, ...]:
    """Return the commands a token may query: all if the decision allows that, otherwise the agent's own."""
    return (QueryScope(),) if QueryScope() in record.queries else (QueryScope(agent=record.agent),)


def agent_subject(name: str) -> str:
    """Add the `agent:` prefix if it is missing."""
    return name if name.startswith(AGENT_PREFIX) else AGENT_PREFIX + name


def write_token(path: Path, raw: str) -> None:
    """Atomically replace the token file, readable only by its owner."""
    replace_file(path, raw.encode() + b"\n", mode=PRIVATE_MODE)


def connector_secret_file(folder: Path) -> Path:
    """Return the file of the connectors' HMAC secret in the issuer key's folder, creating it on first use.

    If it is lost, every hosted client must connect again.
    """
    path = folder / "connectors.secret"
    with suppress(KeyFileError):  # it exists, or reading it reports the problem
        create_private_file(path, f"{new_secret()}{new_secret()}\n".encode())
    return path


def issued_log_file(at: Installation) -> Path:
    """Return the path of the log of issued tokens."""
    section = at.config.settings.issuer
    return at.config.path(section.key_file if section else "keys/none").parent / ISSUED_NAME


def log_issued_token(path: Path, claims: Claims, kid: str, by: str) -> None:
    """Append a token's metadata to the log."""
    line = {
        "jti": claims.jti,
        "sub": claims.sub,
        "client_id": claims.client_id,
        "kid": kid,
        "dec": claims.dec,
        "iat": claims.iat,
        "exp": claims.exp,
        "by": by,
    }
    approvals = max((detail.constraints.approvals for detail in claims.details), default=0)
    if approvals > 1:
        line["approvals"] = approvals
    descriptor = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, PRIVATE_MODE)
    with os.fdopen(descriptor, "a", encoding="utf-8") as file:
        file.write("\n" * _ends_mid_line(path) + json.dumps(line) + "\n")


def _ends_mid_line(path: Path) -> bool:
    """Whether the last line is incomplete, for example after the disk filled up."""
    with path.open("rb") as file:
        end = file.seek(0, os.SEEK_END)
        file.seek(max(0, end - 1))
        return file.read(1) not in (b"", b"\n")


def read_issued_log(path: Path) -> list[dict[str, Any]]:
    """Return the last ISSUED_LINES_MAX log entries, oldest first."""
    if not path.exists():
        return []
    lines = path.read_text(encoding="utf-8", errors="replace").splitlines()[-ISSUED_LINES_MAX:]
    return [row for line in lines if (row := _parse_log_line(line)) is not None]


def _parse_log_line(line: str) -> dict[str, Any] | None:
    """Parse a log line. Return None for a damaged line, whose token then counts as not logged."""
    try:
        row = json.loads(line)
    except ValueError:
        return None
    return row if isinstance(row, dict) else None


async def _check_not_revoked(at: Installation, decision: DecisionRecord, request: TokenRequest, kid: str) -> None:
    """Refuse to issue a token that a revocation would make useless."""
    named = {
        RevocationKind.DECISION: decision.dec,
        RevocationKind.AGENT: decision.agent,
        RevocationKind.CLIENT: request.client_id,
        RevocationKind.KEY: kid,
        RevocationKind.TENANT: at.tenant,
    }
    scopes = (RevocationScope(tenant=at.tenant, kind=kind, value=value) for kind, value in named.items())
    kinds = {authority.revocation_key(scope): scope.kind for scope in scopes}
    revoked = await at.store.read(lambda conn: authority.restricted_scopes(conn, tuple(kinds)))
    for key, kind in kinds.items():
        if key in revoked:
            raise IssueError(IssueCode.REVOKED, field=kind.value)


def issuer_of(at: Installation) -> Issuer:
    """Return the token issuer. Raises ConfigError, KeyFileError.

    The configuration is reread so that `token issue --watch` picks up a rotated key.
    """
    section, gateway = load_config(at.config.home).settings.issuer, at.config.settings.gateway
    if section is None:
        fix = "Issue tokens on the machine that has the issuer key, or set [issuer] key_file in remit.toml."
        raise ConfigError(str(at.config.home), "this home has no issuer key", fix)
    key = load_signing_key(at.config.path(section.key_file))
    return Issuer(key=key, issuer=gateway.issuer, audience=gateway.audience, tenant=gateway.tenant)
