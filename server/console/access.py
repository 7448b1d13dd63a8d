"""The Access page, where an operator renews an agent's access."""

import json
import math
from collections import OrderedDict
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.issuer import RiskClass
from capabilities.keys import ACT_DOMAIN
from execution.core.principals import PERSON
from execution.policy import signed_acts
from execution.store.access import authority
from execution.store.commands.acts import OperatorAct
from server.configuration.policy import lowest_risk_minimum
from server.configuration.roles import ROLES, OperatorVerb
from server.console.consent import DAYS_MAX, DRAFTS_MAX, PROPOSALS_MAX, _integer_field
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.access import tokens
from server.operations.access.access import DAY_MS, RENEWS, AgentAccess, agents_access, renewal_decision
from server.operations.access.read_grants import describe_reads
from server.operations.access.signing import unsigned_act, verify_act, verify_and_record
from server.operations.people.directory import connected_agents
from server.permissions.operators import approvers_within, check_others_approve, operators_with_role


class AccessPages:
    """Handlers for `/access` and `/access/{decision_id}`. Only the session that prepared a renewal can sign it."""

    def __init__(self) -> None:
        self._drafts: OrderedDict[tuple[str, str], tuple[authority.StoredDecision, OperatorAct]] = OrderedDict()

    async def show(self, visit: OperatorRequest) -> Response:
        """List the agents, each with a form to renew its access."""
        issuers = operators_with_role(visit.at.config.settings, ROLES[OperatorVerb.DECISION_OPEN])
        limits = {"days_max": DAYS_MAX, "proposals_max": PROPOSALS_MAX}
        agents = await agents_access(visit.at)
        connected = await visit.at.store.read(lambda conn: connected_agents(visit.at, conn))
        others = [each for each in connected if all(each.name != served.agent for served in agents)]
        renewals = {}
        for access in agents:
            if access.is_due and not access.obstacle and visit.operator in issuers:
                with suppress(CommandFailed):  # the form for other terms reports the cause
                    renewals[access.agent] = await self._renewal_on_same_terms(visit, access)
        return render_page(
            "access.html", visit, agents=agents, renewals=renewals, others=others, issuers=issuers, **limits
        )

    async def prepare(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build the unsigned decision and return the path of its confirmation page."""
        access = await _require_renewable_access(visit, form.get("subject", ""))
        days, uses = _integer_field(form, "days", 1, DAYS_MAX), _integer_field(form, "proposals", 1, PROPOSALS_MAX)
        _, act = await self._draft(visit, access, days, uses)
        return f"/access/{act.act_id}"

    async def _renewal_on_same_terms(self, visit: OperatorRequest, access: AgentAccess) -> dict[str, Any]:
        current = access.decision
        days = max(1, math.ceil((current.valid_until_ms - current.opened_at_ms) / DAY_MS))
        decision, act = await self._draft(visit, access, min(days, DAYS_MAX), min(current.uses_max, PROPOSALS_MAX))
        return _renewal_to_sign(decision, act)

    async def _draft(
        self, visit: OperatorRequest, access: AgentAccess, days: int, uses: int
    ) -> tuple[authority.StoredDecision, OperatorAct]:
        decision = renewal_decision(visit.at, access, by=PERSON + visit.operator, days=days, uses=uses)
        what: dict[str, Any] = {"act_id": decision.decision_id, **tokens.signed_decision_fields(decision)}
        act = await unsigned_act(visit.at, visit.operator, OperatorVerb.DECISION_OPEN, access.agent, **what)
        _check_approvers(visit, decision)
        self._drafts[visit.session.csrf, act.act_id] = decision, act
        if len(self._drafts) > DRAFTS_MAX:
            self._drafts.popitem(last=False)
        return decision, act

    async def confirm(self, visit: OperatorRequest) -> Response:
        """Show the decision to sign."""
        decision, act = self._require_draft_decision(visit)
        return render_page("access_renewal.html", visit, renewal=_renewal_to_sign(decision, act))

    async def sign(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Record the signed decision, unless the agent has received another one meanwhile."""
        current = await _require_renewable_access(visit, self._require_draft_decision(visit)[1].subject)
        decision, act = self._require_draft_decision(visit)
        if RENEWS + current.decision.decision_id not in json.loads(decision.evidence):
            raise CommandFailed("overtaken", "Nothing was changed: this access was already renewed or replaced.")
        act = replace(act, signature=form.get("signature", ""))
        verify_act(visit.at, act)
        del self._drafts[visit.session.csrf, act.act_id]
        await verify_and_record(visit.at, act)
        await visit.at.store.transact(lambda conn: authority.open_decision(conn, decision))
        visit.session.told = f"Renewed the access of {act.subject}. Nothing needs a restart."
        return "/access"

    def _require_draft_decision(self, visit: OperatorRequest) -> tuple[authority.StoredDecision, OperatorAct]:
        draft = self._drafts.get((visit.session.csrf, visit.request.path_params["decision_id"]))
        if draft is None:
            raise CommandFailed("unknown_act", "This renewal has expired or was already signed.")
        return draft


def _renewal_to_sign(decision: authority.StoredDecision, act: OperatorAct) -> dict[str, Any]:
    statement = signed_acts.act_statement(act)
    record = tokens._decision_record(decision)
    return {
        "decision": record,
        "reads": describe_reads(record.reads),
        "statement": statement.decode(),
        "message": base64url.encode(ACT_DOMAIN + statement),
    }


async def _require_renewable_access(visit: OperatorRequest, agent: str) -> AgentAccess:
    access = next((each for each in await agents_access(visit.at) if each.agent == agent), None)
    if access is None:
        raise CommandFailed("decision_not_found", "This agent has no access to renew.")
    if access.obstacle:
        raise CommandFailed(ErrorCode.USAGE, f"The access of {agent} {access.status}. {access.obstacle}")
    return access


def _check_approvers(visit: OperatorRequest, decision: authority.StoredDecision) -> None:
    """At high risk, the operator who signs the decision cannot approve its proposals."""
    settings, record = visit.at.config.settings, tokens._decision_record(decision)
    permissions = [each for each in record.permissions if each.intent in settings.grants()]
    places = tuple({resource.split("/")[1] for each in permissions for resource in each.resources})
    intents = tuple(each.intent for each in permissions)
    least = lowest_risk_minimum(settings, places, intents)
    if RiskClass.HIGH in (record.risk_class, least.risk):
        among = approvers_within(settings, intents, places)
        check_others_approve(settings, (record.agent, record.who), least.approvals, among=among)
