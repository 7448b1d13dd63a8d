"""The Rules page, where rules are listed and revoked, and the approval that also signs rules.

A form prepares the unsigned rule or revocation. Its confirmation page has the exact text, which the browser signs.
"""

from collections import OrderedDict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from decimal import Decimal
from functools import partial
from typing import Final

from starlette.responses import Response

from _remit.error_codes import ErrorCode
from capabilities import base64url
from capabilities.keys import ACT_DOMAIN
from execution.core.calls.order import proposal_order
from execution.core.calls.tools import intent_name
from execution.core.principals import PERSON
from execution.policy import signed_acts
from execution.policy.approval_rules import ApprovalRule, RuleState, RuleTerms, RuleUsage, parse_rules
from execution.store.commands.acts import OperatorAct
from execution.text.phrases import join_phrases
from server.configuration.roles import OperatorVerb
from server.console import signing
from server.console.approvals.hour import hour_dialog, ticked_calls
from server.console.approvals.pending import load_attention
from server.console.approvals.selected import SelectionProgress, SignedProposal, approve_each
from server.console.consent import DRAFTS_MAX, _integer_field
from server.console.rendering import OperatorRequest, render_page
from server.exits import CommandFailed
from server.operations.access.signing import unsigned_act, verify_act
from server.operations.approvals import approvals
from server.operations.approvals.recheck import recheck_selection
from server.operations.approvals.selection import Selection
from server.operations.history.lookup import find_status
from server.operations.rules import rules as approval_rules
from server.operations.rules.similar_calls import similar_calls

_NUMBER_MAX: Final = 1_000_000_000


@dataclass(frozen=True)
class _Draft:
    """Unsigned rules or a revocation, each act with its rule.

    Rules are signed together with `approval`, which is for `approval_fields`, and with the `others` that were ticked.
    """

    acts: Sequence[OperatorAct]
    rules: Sequence[ApprovalRule]
    does: str
    approval: bytes = b""
    approval_fields: Mapping[str, str] = field(default_factory=dict)
    others: Sequence[approvals.RequestScreen] = ()
    allowed: str = ""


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
        at = visit.at
        shown, fields = await _request_as_shown(visit, form)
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
        act = await _unsigned_rule(visit, intent_name(shown.saga.root), rule_id, terms)
        draft = _Draft(
            [act],
            parse_rules(act),
            "Approve, and allow similar",
            approvals.statement_to_sign(shown, visit.operator),
            fields,
            allowed=f"Up to {terms.count} similar calls an hour now run without approval.",
        )
        self._keep(visit, draft)
        return f"/approvals/{shown.approval.root_id}/similar/{rule_id}"

    async def prepare_hour(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build each server's rule for an hour, and return the path of their confirmation page."""
        at = visit.at
        shown, fields = await _request_as_shown(visit, form)
        dialog = await hour_dialog(visit, shown, await load_attention(visit))
        if dialog is None:
            raise CommandFailed(ErrorCode.USAGE, "Nothing here can be allowed for an hour. Approve it by itself.")
        choices = {}
        unsigned = []
        for offer in dialog.offer.servers:
            choice = 0
            if form.get(f"folder-{offer.server}"):
                choice = _integer_field(form, f"folder-{offer.server}", 0, len(offer.folders) - 1)
            choices[offer.server] = choice
            rule_id = at.ids.new("rul")
            terms = dialog.offer.terms(at, offer, rule_id, offer.folders[choice] if offer.folders else None)
            unsigned.append(await _unsigned_rule(visit, offer.server, rule_id, terms))
        draft = _Draft(
            unsigned,
            parse_rules(*unsigned),
            "Approve, and allow for an hour",
            approvals.statement_to_sign(shown, visit.operator),
            fields,
            others=ticked_calls(dialog, choices, form),
            allowed=f"For an hour, such calls of {', '.join(choices)} run without approval.",
        )
        self._keep(visit, draft)
        return f"/approvals/{shown.approval.root_id}/similar/{unsigned[0].act_id}"

    async def prepare_revocation(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Build the revocation, and return the path of its confirmation page."""
        rule = await approval_rules.revocable_rule(visit.at, visit.operator, form.get("subject", ""))
        verb, what = OperatorVerb.RULE_REVOKE, {"name": rule.terms.name, "reason": ""}
        act = await unsigned_act(visit.at, visit.operator, verb, rule.act.act_id, act_id=None, **what)
        self._keep(visit, _Draft([act], [rule], "Revoke the rule"))
        return f"/rules/{act.act_id}"

    async def confirm(self, visit: OperatorRequest) -> Response:
        """Show what will be signed."""
        draft = self._draft(visit)
        unused = RuleUsage(count=0, amount=Decimal(), reserved=Decimal())
        views = [
            approval_rules.RuleView(rule, RuleState.ACTIVE, unused, risks=approval_rules.risks_of_rule(visit.at, rule))
            for rule in draft.rules
        ]
        of_approvals = {"signature": draft.approval} if draft.approval else {}
        for other in draft.others:
            of_approvals[_signature_field(other)] = approvals.statement_to_sign(other, visit.operator)
        of_acts = {_rule_signature_field(n): signed_acts.act_statement(act) for n, act in enumerate(draft.acts)}
        messages = {name: signing.approval_message(statement) for name, statement in of_approvals.items()}
        messages |= {name: base64url.encode(ACT_DOMAIN + statement) for name, statement in of_acts.items()}
        return render_page(
            "rule_sign.html",
            visit,
            does=draft.does,
            views=views,
            others=draft.others,
            statement="\n\n".join(each.decode() for each in (*of_approvals.values(), *of_acts.values())),
            messages=messages,
        )

    async def sign(self, visit: OperatorRequest, form: Mapping[str, str]) -> str:
        """Record what was signed. Rules are stored in the transaction of the approval that came with them."""
        draft = self._draft(visit)
        signed = [replace(act, signature=form.get(_rule_signature_field(n), "")) for n, act in enumerate(draft.acts)]
        for act in signed:
            verify_act(visit.at, act)
        if draft.approval:
            following = await _approve_with_rules(visit, draft, signed, form)
        else:
            await approval_rules.store_revocation(visit.at, draft.rules[0], signed[0])
            visit.session.told = f"Revoked the rule “{draft.rules[0].terms.name}”."
            following = "/rules"
        self._drafts.pop((visit.session.csrf, signed[0].act_id), None)
        return following

    def _keep(self, visit: OperatorRequest, draft: _Draft) -> None:
        self._drafts[visit.session.csrf, draft.acts[0].act_id] = draft
        if len(self._drafts) > DRAFTS_MAX:
            self._drafts.popitem(last=False)

    def _draft(self, visit: OperatorRequest) -> _Draft:
        given = visit.request.path_params
        draft = self._drafts.get((visit.session.csrf, given["act_id"]))
        if draft is None or bool(draft.approval) != ("command_id" in given):
            raise CommandFailed("unknown_act", "This change has expired or was already signed.")
        return draft


def _rule_signature_field(position: int) -> str:
    return f"rule-signature-{position}" if position else "rule-signature"


def _signature_field(other: approvals.RequestScreen) -> str:
    return f"signature-{other.approval.root_id}"


async def _request_as_shown(
    visit: OperatorRequest, form: Mapping[str, str]
) -> tuple[approvals.RequestScreen, dict[str, str]]:
    """Return the request and the fields that identify it. Raises CommandFailed if the form is for an earlier one."""
    shown = await approvals.load_pending_approval(visit.at, visit.request.path_params["command_id"])
    fields = {"approval": shown.approval.approval_id, "hash": shown.approval.content_hash}
    if any(form.get(name) != value for name, value in fields.items()):
        raise CommandFailed("asked_anew", "Nothing was approved: this request has changed. Reload the page.")
    return shown, fields


async def _unsigned_rule(visit: OperatorRequest, subject: str, rule_id: str, terms: RuleTerms) -> OperatorAct:
    approval_rules.check_may_sign(visit.at, visit.operator, subject, terms)
    return await unsigned_act(
        visit.at, visit.operator, OperatorVerb.RULE_ADD, subject, act_id=rule_id, **terms.signed()
    )


async def _approve_with_rules(
    visit: OperatorRequest, draft: _Draft, rules: Sequence[OperatorAct], form: Mapping[str, str]
) -> str:
    """Approve the page's request and the ticked calls as one selection, in the order in which they were proposed."""
    proposals = [
        SignedProposal(
            view=await find_status(visit.at, other.approval.root_id),
            content_hash=other.approval.content_hash,
            signature=form.get(_signature_field(other), ""),
        )
        for other in draft.others
    ]
    progress = SelectionProgress(proposals=proposals, selection=Selection(visit.at))
    earlier = []
    if proposals:
        # This refuses a request that was decided or replaced, before any of the others is approved.
        own, _ = await _request_as_shown(visit, draft.approval_fields)
        await recheck_selection(visit.at, [each.view.command_id for each in proposals], PERSON + visit.operator)
        own_place = proposal_order(own.saga.root)
        earlier = [each for each in proposals if (each.view.created_at_ms, each.view.command_id) < own_place]

    await approve_each(visit, progress, earlier)
    approval = {**draft.approval_fields, "signature": form.get("signature", "")}
    store_rules = partial(approval_rules.record_rules, visit.at, rules)
    shown = await signing.record_approval(visit, approval, progress.selection, store_rules)
    await approve_each(visit, progress, progress.remaining)

    also = [f"Also approved {len(progress.approved)} of the {len(proposals)} that you ticked."] if proposals else []
    allowed = f"{draft.allowed} You can revoke that in Rules."
    visit.session.told = join_phrases((visit.session.told, *also, *dict.fromkeys(progress.notes), allowed))
    return await signing.page_after_approval(visit, shown)
