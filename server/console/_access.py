"""The Access page, where an operator renews an agent's access."""

from __future__ import annotations

import json
from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from starlette.responses import Response

from capabilities import base64url
from capabilities.issuer import RiskClass
from capabilities.keys import ACT_DOMAIN
from execution.policy import signed_acts
from execution.store import authority
from execution.store.acts import Act
from server.admin import tokens
from server.admin._access import RENEWS, Access, agents_access, renewed
from server.admin._read_grants import describe_reads
from server.admin.signing import OPERATOR, asked, believe, keep
from server.configuration.policy import least_within
from server.configuration.roles import ROLES, Verb
from server.console.consent import DAYS_MAX, DRAFTS_MAX, PROPOSALS_MAX, _number
from server.console.rendering import Visit, rendered
from server.exits import CommandFailed
from server.operators import approvers_within, check_others_approve, having


class AccessPages:
    """Handlers for `/access` and `/access/{decision_id}`. Only the session that prepared a renewal can sign it."""

    def __init__(self) -> None:
        self._drafts: OrderedDict[tuple[str, str], tuple[authority.Decision, Act]] = OrderedDict()

    async def show(self, visit: Visit) -> Response:
        """List the agents, each with a form to renew its access."""
        issuers = having(visit.at.config.settings, ROLES[Verb.DECISION_OPEN])
        limits = {"days_max": DAYS_MAX, "proposals_max": PROPOSALS_MAX}
        return rendered("access.html", visit, agents=await agents_access(visit.at), issuers=issuers, **limits)

    async def prepare(self, visit: Visit, form: Mapping[str, str]) -> str:
        """Build the unsigned decision and return the path of its confirmation page."""
        access = await _renewable(visit, form.get("subject", ""))
        days, uses = _number(form, "days", 1, DAYS_MAX), _number(form, "proposals", 1, PROPOSALS_MAX)
        decision = renewed(visit.at, access, by=OPERATOR + visit.operator, days=days, uses=uses)
        what: dict[str, Any] = {"act_id": decision.decision_id, **tokens.particulars(decision)}
        act = await asked(visit.at, visit.operator, Verb.DECISION_OPEN, access.agent, **what)
        _check_approvers(visit, decision)
        self._drafts[visit.session.csrf, act.act_id] = decision, act
        if len(self._drafts) > DRAFTS_MAX:
            self._drafts.popitem(last=False)
        return f"/access/{act.act_id}"

    async def confirm(self, visit: Visit) -> Response:
        """Show the decision to sign."""
        decision, act = self._draft(visit)
        statement, record = signed_acts.statement(act), tokens._record_of(decision)
        signing = {"statement": statement.decode(), "message": base64url.encode(ACT_DOMAIN + statement)}
        return rendered("access_renewal.html", visit, decision=record, reads=describe_reads(record.reads), **signing)

    async def sign(self, visit: Visit, form: Mapping[str, str]) -> str:
        """Record the signed decision, unless the agent has received another one meanwhile."""
        current = await _renewable(visit, self._draft(visit)[1].subject)
        decision, act = self._draft(visit)
        if RENEWS + current.decision.decision_id not in json.loads(decision.evidence):
            raise CommandFailed("overtaken", "Nothing was changed: this access was already renewed or replaced.")
        act = replace(act, signature=form.get("signature", ""))
        believe(visit.at, act)
        del self._drafts[visit.session.csrf, act.act_id]
        await keep(visit.at, act)
        await visit.at.store.transact(lambda conn: authority.open_decision(conn, decision))
        visit.session.told = f"Renewed the access of {act.subject}. Nothing needs a restart."
        return "/access"

    def _draft(self, visit: Visit) -> tuple[authority.Decision, Act]:
        draft = self._drafts.get((visit.session.csrf, visit.request.path_params["decision_id"]))
        if draft is None:
            raise CommandFailed("unknown_act", "This renewal has expired or was already signed.")
        return draft


async def _renewable(visit: Visit, agent: str) -> Access:
    access = next((each for each in await agents_access(visit.at) if each.agent == agent), None)
    if access is None:
        raise CommandFailed("decision_not_found", "This agent has no access to renew.")
    if access.obstacle:
        raise CommandFailed("usage", f"The access of {agent} {access.status}. {access.obstacle}")
    return access


def _check_approvers(visit: Visit, decision: authority.Decision) -> None:
    """At high risk, the operator who signs the decision cannot approve its proposals."""
    settings, record = visit.at.config.settings, tokens._record_of(decision)
    permissions = [each for each in record.permissions if each.intent in settings.grants()]
    places = tuple({resource.split("/")[1] for each in permissions for resource in each.resources})
    intents = tuple(each.intent for each in permissions)
    least = least_within(settings, places, intents)
    if RiskClass.HIGH in (record.risk_class, least.risk):
        among = approvers_within(settings, intents, places)
        check_others_approve(settings, (record.agent, record.who), least.approvals, among=among)
