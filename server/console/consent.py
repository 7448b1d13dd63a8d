"""The OAuth consent pages, where an operator chooses what a connector may propose and signs that decision.

On a shared server, people connect their own agents on fixed terms, and choose only among their systems.
"""

import json
import re
from collections import Counter, OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from mcp.server.auth.provider import construct_redirect_uri
from pydantic import ValidationError
from starlette.responses import Response

from _remit.error_codes import ErrorCode
from _remit.urls import origin_of
from capabilities import base64url
from capabilities.details import grant_action_named
from capabilities.grouped_details import NAMES_CHARS_MAX, grouped_names_length
from capabilities.identifiers import is_segment
from capabilities.issuer import RiskClass
from capabilities.keys import ACT_DOMAIN
from capabilities.place_lists import PLACES_MAX, SITE_NAMES_CHARS_MAX
from capabilities.token import LIFETIME_S_MAX
from execution.core.events import canonical
from execution.core.principals import PERSON
from execution.policy import signed_acts
from execution.store.access import authority
from execution.store.commands import acts
from execution.store.commands.acts import OperatorAct
from execution.text.timestamps import format_timestamp
from server.configuration.policy import risk_minimum_of
from server.configuration.roles import OperatorRole, OperatorVerb
from server.configuration.system_limits import known_systems
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed, ExitCode
from server.machine import new_secret
from server.operations.access import connectors, own_agents, tokens
from server.operations.access.connectors import Consent, ConsentRequest
from server.operations.access.read_grants import as_decision_resources, describe_reads, listed_reads, read_scopes
from server.operations.access.signing import unsigned_act, verify_act, verify_and_record
from server.permissions.operators import approvers_within, check_others_approve, check_role, known_operators

DRAFTS_MAX: Final = 100
DAYS_MAX: Final = 365
PROPOSALS_MAX: Final = 100_000
TOKENS_PER_LIFETIME: Final = 3
"""Sizes the decision's token budget. Clients refresh before a token expires."""
EXCHANGE_S: Final = 60
"""The least time that a client has to exchange its code."""
_OWN_AGENT_TERMS: Final = {
    "days": str(own_agents.DAYS),
    "proposals": str(own_agents.PROPOSALS),
    "reads": "on",
    "unpublish": "on",
}
_START_AGAIN: Final = "Start connecting again from the application."


@dataclass(frozen=True, slots=True, kw_only=True)
class UnsignedConsent:
    """A decision that awaits its signature. `code` is worthless until then."""

    request: ConsentRequest
    grants: list[tuple[str, str]]
    decision: authority.StoredDecision
    act: OperatorAct
    code: str


class ConsentPages:
    """Handlers for `/connect` and `/connect/{decision_id}`. Only the session that prepared a draft can use it."""

    def __init__(self) -> None:
        self._drafts: OrderedDict[tuple[str, str], UnsignedConsent] = OrderedDict()

    async def show_permission_choices(self, visit: OperatorRequest) -> Response:
        """Show who is asking, and the permissions to choose from."""
        client = _validated_client(visit, _parse_consent_request(visit))
        if _is_own_agent(visit):
            return _own_agent_page(visit, client)
        agent = "-".join([*re.findall("[a-z0-9]+", client["name"].lower()[:40]), "connector"])
        limits = {"days_max": DAYS_MAX, "proposals_max": PROPOSALS_MAX}
        return render_page(
            "consent.html", visit, **client, **limits, draft=None, grants=_available_grants(visit), agent=agent
        )

    async def prepare(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build the unsigned decision and return the path of its confirmation page."""
        request, agent = _parse_consent_request(visit), form.get("agent", "").strip()
        client, personal = _validated_client(visit, request), _is_own_agent(visit)
        grants = [grant for grant in _available_grants(visit) if "/".join(grant) in form]
        if personal:
            agent, form = own_agents.agent_name(visit.operator, client["name"]), _OWN_AGENT_TERMS
        decision = _consent_decision(visit, agent, grants, form, personal=personal)
        code = f"{decision.decision_id}.{new_secret()}"
        consent = Consent(
            **request.model_dump(exclude={"client_id", "state"}),
            client=connectors.principal_of(request.client_id),
            code_sha256=connectors.sha256(code),
            code_expires_s=decision.opened_at_ms // 1000 + connectors.CODE_TTL_S,
            personal=personal,
        )
        decision = replace(decision, evidence=canonical([consent.model_dump_json(exclude_defaults=True)]))
        act = await _unsigned_consent(visit, agent, decision)
        draft = UnsignedConsent(request=request, grants=grants, decision=decision, act=act, code=code)
        self._drafts[visit.session.csrf, act.act_id] = draft
        if len(self._drafts) > DRAFTS_MAX:
            self._drafts.popitem(last=False)
        return f"/connect/{act.act_id}"

    async def confirm(self, visit: OperatorRequest) -> Response:
        """Show the decision to sign."""
        draft = self._require_draft_decision(visit)
        statement = signed_acts.act_statement(draft.act)
        signing = {"statement": statement.decode(), "message": base64url.encode(ACT_DOMAIN + statement)}
        unpublish = tokens.UNPUBLISH in json.loads(draft.decision.resources)
        reads = describe_reads(listed_reads(json.loads(draft.decision.resources)))
        return render_page(
            "consent.html",
            visit,
            **_validated_client(visit, draft.request),
            **signing,
            draft=draft,
            reads=reads,
            unpublish=unpublish,
        )

    async def sign(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Record the signed decision and return the client's redirect URI with the code."""
        draft = self._require_draft_decision(visit)
        act = replace(draft.act, signature=form.get("signature", ""))
        _validated_client(visit, draft.request)
        if _is_issuer(visit):
            verify_act(visit.at, act)
            del self._drafts[visit.session.csrf, act.act_id]
            await verify_and_record(visit.at, act)
        else:
            _verify_own_consent(visit, draft.decision, act)
            del self._drafts[visit.session.csrf, act.act_id]
            await visit.at.store.transact(lambda conn: acts.record(conn, act))
        await visit.at.store.transact(lambda conn: authority.open_decision(conn, draft.decision))
        return _redirect_uri(visit, draft.request, code=draft.code)

    def _require_draft_decision(self, visit: OperatorRequest) -> UnsignedConsent:
        draft = self._drafts.get((visit.session.csrf, visit.request.path_params["decision_id"]))
        if draft is None or visit.now_ms - draft.decision.opened_at_ms > (connectors.CODE_TTL_S - EXCHANGE_S) * 1000:
            raise CommandFailed("unknown_act", f"This request has expired or was already signed. {_START_AGAIN}")
        return draft


def _is_issuer(visit: OperatorRequest) -> bool:
    return OperatorVerb.DECISION_OPEN in visit.verbs


def _is_own_agent(visit: OperatorRequest) -> bool:
    """Whether the fixed terms for a person's own agent apply. Only the issue role can choose others."""
    settings = visit.at.config.settings
    if _is_issuer(visit):
        return settings.team.is_shared and "custom" not in visit.request.query_params
    return settings.team.is_shared or OperatorRole.USE in settings.operator[visit.operator].roles


def _own_agent_page(visit: OperatorRequest, client: Mapping[str, Any]) -> Response:
    settings = visit.at.config.settings
    limits, systems = settings.operator[visit.operator].limits, known_systems(settings).items()
    tables = {(intent, place): limits.tables_of(system) for system, (intent, places) in systems for place in places}
    ends_sooner = limits.has_ended(visit.now_ms // 1000 + own_agents.DAYS * 86_400)
    return render_page(
        "consent_own.html",
        visit,
        **client,
        agent=own_agents.agent_name(visit.operator, client["name"]),
        grants=_available_grants(visit),
        tables=tables,
        is_read_only=limits.writes == (),
        until=format_timestamp(limits.until_s * 1000) if limits.until_s and ends_sooner else None,
        days=own_agents.DAYS,
        proposals=own_agents.PROPOSALS,
        may_customize=_is_issuer(visit),
    )


async def _unsigned_consent(visit: OperatorRequest, agent: str, decision: authority.StoredDecision) -> OperatorAct:
    verb, what = OperatorVerb.DECISION_OPEN, tokens.signed_decision_fields(decision)
    if _is_issuer(visit):
        return await unsigned_act(visit.at, visit.operator, verb, agent, act_id=decision.decision_id, **what)
    own_agents.check_agent_name(visit.at.config.settings, visit.operator, agent)
    return OperatorAct(
        act_id=decision.decision_id,
        verb=verb,
        subject=agent,
        by=decision.opened_by,
        at_ms=decision.opened_at_ms,
        what=canonical(what),
    )


def _verify_own_consent(visit: OperatorRequest, decision: authority.StoredDecision, act: OperatorAct) -> None:
    """Make the check that the issuer repeats for every token."""
    if not tokens.is_signed(decision, act, known_operators(visit.at.config.settings)):
        message = f"Nothing was connected: the signature is invalid, or your access has changed. {_START_AGAIN}"
        raise CommandFailed(ErrorCode.BAD_SIGNATURE, message, "", ExitCode.AUTH)


def _parse_consent_request(visit: OperatorRequest) -> ConsentRequest:
    try:
        return ConsentRequest.model_validate(dict(visit.request.query_params))
    except ValidationError:
        raise _usage_error(f"This connection request is incomplete. {_START_AGAIN}") from None


def _validated_client(visit: OperatorRequest, request: ConsentRequest) -> dict[str, Any]:
    """Check the request again, because anyone can link to this page. Return the client's details for display."""
    settings = visit.at.config.settings
    if not settings.connectors.enabled:
        raise _usage_error("Connectors are disabled. Set [connectors] enabled = true in remit.toml.")
    registration = connectors.registration_of(request.client_id, settings.connectors)
    if registration is None or not registration.redirects_to(request.redirect_uri):
        raise _usage_error(f"This application or its redirect URI is not allowed. {_START_AGAIN}")
    if not _is_own_agent(visit):
        check_role(settings, visit.operator, OperatorVerb.DECISION_OPEN)
    return {
        "name": registration.name,
        "origin": origin_of(str(request.redirect_uri)),
        "local": connectors.is_loopback(request.redirect_uri),
        "deny": _redirect_uri(visit, request, error="access_denied"),
    }


def _available_grants(visit: OperatorRequest) -> list[tuple[str, str]]:
    return own_agents.own_grants(visit.at.config.settings, visit.operator)


def _consent_decision(
    visit: OperatorRequest, agent: str, grants: list[tuple[str, str]], form: Mapping[str, str], *, personal: bool
) -> authority.StoredDecision:
    if not grants:
        raise _usage_error("Select at least one permission.")
    if not is_segment(agent):
        raise _usage_error("The agent name must have 1 to 64 characters from a-z, 0-9, '.', '_' and '-'.")
    at, issuer = visit.at, visit.at.config.settings.issuer
    intents = Counter(intent for intent, _ in grants)
    if max(intents.values()) > PLACES_MAX:
        raise _usage_error(f"Select at most {PLACES_MAX} places for each intent.")
    if len(" ".join(place for intent, place in grants if intent == "publish")) > SITE_NAMES_CHARS_MAX:
        raise _usage_error(f"Select fewer sites. A token holds about {SITE_NAMES_CHARS_MAX:,} characters of names.")
    if grouped_names_length([each for each in grants if each[0] != "publish"]) > NAMES_CHARS_MAX:
        raise _usage_error(
            f"Select fewer permissions. A token holds about {NAMES_CHARS_MAX:,} characters of their names."
        )
    days, uses = _integer_field(form, "days", 1, DAYS_MAX), _integer_field(form, "proposals", 1, PROPOSALS_MAX)
    budget = TOKENS_PER_LIFETIME * days * 86_400 // (issuer.token_ttl_s if issuer else LIFETIME_S_MAX)
    scopes = read_scopes(no_reads=not form.keys() & {"reads", "read_drafts"}, drafts="read_drafts" in form)
    wanted = tokens.DecisionScope(agent=agent, intents=(), read_scopes=scopes, with_configured_reads=personal)
    decision = tokens.build_decision(at, wanted, by=PERSON + visit.operator, tokens=budget, uses=uses, days=days)
    resources = json.loads(decision.resources)
    for intent, place in grants:
        _check_approvers(visit, agent, intent, place)
        granted = replace(wanted, intents=(grant_action_named(intent),), site=place)
        resources += [
            *tokens.resource_patterns(at, granted),
            *as_decision_resources(tokens.read_resources(at, granted)),
        ]
    resources += [tokens.UNPUBLISH] if "unpublish" in form and "publish" in intents else []
    return replace(decision, intents=canonical(list(intents)), resources=canonical(resources))


def _check_approvers(visit: OperatorRequest, agent: str, intent: str, place: str) -> None:
    """At high risk, the operator who signs the decision cannot approve its proposals."""
    settings = visit.at.config.settings
    if (least := risk_minimum_of(settings, place, intent)).risk is RiskClass.HIGH:
        among = approvers_within(settings, (intent,), (place,))
        try:
            check_others_approve(settings, (agent, PERSON + visit.operator), least.approvals, among=among)
        except CommandFailed as error:
            message = f'"{place}" is high-risk, so you cannot approve these proposals, and too few others can.'
            otherwise = "have another operator sign" if _is_issuer(visit) else "ask for more approvers"
            raise CommandFailed(error.code, message, f"Deselect it, or {otherwise}.", ExitCode.AUTH) from None


def _integer_field(form: Mapping[str, str], name: str, least: int, most: int) -> int:
    text = form.get(name, "").strip()
    if not re.fullmatch("[0-9]{1,9}", text) or not least <= int(text) <= most:
        raise _usage_error(f"The number of {name} must be between {least} and {most:,}.")
    return int(text)


def _redirect_uri(visit: OperatorRequest, request: ConsentRequest, **result: str) -> str:
    issuer = visit.at.config.settings.gateway.issuer
    return construct_redirect_uri(str(request.redirect_uri), **result, state=request.state, iss=issuer)


def _usage_error(message: str) -> CommandFailed:
    return CommandFailed(ErrorCode.USAGE, message, "", ExitCode.USAGE)
