"""The Rules page, where rules are listed and revoked, and the approval that also allows similar calls.

A form prepares the unsigned rule or revocation. Its confirmation page has the exact text, which the browser signs.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from decimal import Decimal
from typing import Final

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from execution.core._calls.tools import intent_name
from execution.policy import signed_acts
from execution.policy.approval_rules import ADD, ApprovalRule, RuleState, RuleUsage, parse_rules
from execution.store._commands.acts import OperatorAct
from execution.text._phrases import join_phrases
from server._access.signing import unsigned_act, verify_act
from server._approvals import approvals
from server._rules import rules as approval_rules
from server._rules.similar_calls import similar_calls
from server.configuration.roles import OperatorVerb
from server.console import signing
from server.console.consent import DRAFTS_MAX, _integer_field
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed

_NUMBER_MAX: Final = 1_000_000_000


@dataclass(frozen=True)
class _Draft:
    """An unsigned rule or revocation. A rule is signed together with `approval`, which is for `approval_fields`."""

    act: OperatorAct
    rule: ApprovalRule
    approval: bytes = b""
    approval_fields: Mapping[str, str] = field(default_factory=dict)


async def rules_page(visit: OperatorRequest) -> Response:
    """List the approval rules and their usage, newest first."""
    views = (await approval_rules.list_rules(visit.at))[::-1]
    revocable = [each for each in views if approval_rules.may_revoke(visit.at, visit.operator, each.rule)]
    shown = views if visit.viewer.sees_all else revocable
    return render_page("rules.html", visit, rules=shown, revocable=revocable)


class RuleForms:
    """Handlers for the forms that change rules. Only the session that prepared a change can sign it."""

    def __init__(self) -> None:
        self._drafts: OrderedDict[tuple[str, str], _Draft] = OrderedDict()

    async def prepare_similar(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build the rule that the operator chose, and return the path of its confirmation page."""
        at, command_id = visit.at, visit.request.path_params["command_id"]
        shown = await approvals.load_pending_approval(at, command_id)
        fields = {"approval": shown.approval.approval_id, "hash": shown.approval.content_hash}
        if any(form.get(name) != value for name, value in fields.items()):
            raise CommandFailed("asked_anew", "Nothing was approved: this request has changed. Reload the page.")
        if (similar := await similar_calls(at, shown, visit.operator)) is None:
            raise CommandFailed(ErrorCode.USAGE, "No rule can approve calls like this one. Approve it by itself.")
        numbered, rule_id = list(enumerate(similar.arguments)), at.ids.new("rul")
        terms = similar.terms(
            at,
            rule_id,
            folders={
                each.name: each.folders[_integer_field(form, f"folder-{n}", 0, len(each.folders) - 1)]
                for n, each in numbered
                if form.get(f"folder-{n}")
            },
            free=[each.name for n, each in numbered if f"free-{n}" in form],
            count=_integer_field(form, "count", 1, _NUMBER_MAX),
            lifetime_s=_integer_field(form, "lifetime", 1, _NUMBER_MAX),
        )
        subject = intent_name(shown.saga.root)
        approval_rules.check_may_sign(at, visit.operator, subject, terms)
        act = await unsigned_act(at, visit.operator, OperatorVerb.RULE_ADD, subject, act_id=rule_id, **terms.signed())
        self._keep(visit, _Draft(act, parse_rules(act)[0], approvals.statement_to_sign(shown, visit.operator), fields))
        return f"/approvals/{command_id}/similar/{rule_id}"

    async def prepare_revocation(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build the revocation, and return the path of its confirmation page."""
        rule = await approval_rules.revocable_rule(visit.at, visit.operator, form.get("subject", ""))
        verb, what = OperatorVerb.RULE_REVOKE, {"name": rule.terms.name, "reason": ""}
        act = await unsigned_act(visit.at, visit.operator, verb, rule.act.act_id, act_id=None, **what)
        self._keep(visit, _Draft(act, rule))
        return f"/rules/{act.act_id}"

    async def confirm(self, visit: OperatorRequest) -> Response:
        """Show what will be signed."""
        draft = self._draft(visit)
        statement, unused = (
            signed_acts.act_statement(draft.act),
            RuleUsage(count=0, amount=Decimal(), reserved=Decimal()),
        )
        return render_page(
            "rule_sign.html",
            visit,
            view=approval_rules.RuleView(
                draft.rule, RuleState.ACTIVE, unused, risks=approval_rules.risks_of_rule(visit.at, draft.rule)
            ),
            statement="\n\n".join(each.decode() for each in (draft.approval, statement) if each),
            rule_message=base64url.encode(ACT_DOMAIN + statement),
            approval_message=draft.approval and signing.approval_message(draft.approval),
        )

    async def sign(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Record what was signed. A rule is stored only if the approval that came with it is accepted."""
        draft = self._draft(visit)
        act = replace(draft.act, signature=form.get("rule-signature", ""))
        verify_act(visit.at, act)
        if act.verb == ADD:
            approval = {**draft.approval_fields, "signature": form.get("signature", "")}
            following = await signing.approve(visit, approval)
            terms = (await approval_rules.store_rule(visit.at, act)).rule.terms
            allowed = (
                f"Up to {terms.count} similar calls an hour now run without approval. You can revoke that in Rules."
            )
            visit.session.told = join_phrases((visit.session.told, allowed))
        else:
            await approval_rules.store_revocation(visit.at, draft.rule, act)
            visit.session.told, following = f"Revoked the rule “{draft.rule.terms.name}”.", "/rules"
        self._drafts.pop((visit.session.csrf, act.act_id), None)
        return following

    def _keep(self, visit: OperatorRequest, draft: _Draft) -> None:
        self._drafts[visit.session.csrf, draft.act.act_id] = draft
        if len(self._drafts) > DRAFTS_MAX:
            self._drafts.popitem(last=False)

    def _draft(self, visit: OperatorRequest) -> _Draft:
        given = visit.request.path_params
        draft = self._drafts.get((visit.session.csrf, given["act_id"]))
        if draft is None or bool(draft.approval) != ("command_id" in given):
            raise CommandFailed("unknown_act", "This change has expired or was already signed.")
        return draft
