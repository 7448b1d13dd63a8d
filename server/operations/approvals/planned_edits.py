"""Gives each edit in a plan the risks that follow from comparing it with its post, as its own page would."""

from dataclasses import replace
from typing import Final

from capabilities.details import GrantAction
from execution.admission.groups import StoredCall
from execution.core.calls.risk_kinds import Risk, RiskKind, risks_of_kind
from execution.core.events import canonical
from execution.core.identity import ARTICLE, workflow_id
from execution.core.plans.groups import calls_of_steps
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from server.operations.approvals.articles.article_screen import ApprovalScreen
from server.operations.approvals.articles.reverted_changes import reverted_changes
from server.operations.approvals.request import LiveArticle, RequestScreen
from server.runtime.installation import Installation

_SHOWN_OTHERWISE: Final = frozenset({RiskKind.CLAIM, RiskKind.RATING, RiskKind.WHITESPACE})
"""The signed preview of a call has the first two, and a plan's diffs collapse no whitespace."""


def risks_of_edits(at: Installation, conn: Connection, plan: RequestScreen) -> list[Risk]:
    """Return those risks, each with the position of its call."""
    calls = calls_of_steps(plan.subject["calls"], plan.subject["steps"])
    edits = {position: call for position, call in enumerate(calls, 1) if call["intent"] == GrantAction.PUBLISH.action}
    documents = load_documents(conn, [call["sha256"] for call in edits.values()])
    risks = []
    for position, entry in edits.items():
        call = StoredCall.of(documents[entry["sha256"]])
        screen = _own_screen(at, plan, call)
        if screen is None:
            continue
        found = [risk for risk in screen.risks() if risk.kind not in _SHOWN_OTHERWISE]
        if not call.params.get("undoes"):
            found += risks_of_kind(RiskKind.REVERTED, reverted_changes(at, conn, screen))
        risks += [replace(risk, call=position) for risk in found]
    return risks


def _own_screen(at: Installation, plan: RequestScreen, call: StoredCall) -> ApprovalScreen | None:
    """Return the screen that the edit would have alone, without what only its draft can tell. It is never shown."""
    intent = at.catalog.intents.get(call.proposal.intent)
    if intent is None or intent.in_group is None or intent.in_group.compare is None:
        return None
    edit = intent.in_group.compare(call.proposal, call.params)
    if edit is None:
        return None
    subject = {**edit["fields"], "replaces": edit["replaced_fields"]}

    site, object_id = call.proposal.site, call.proposal.object_id
    root = replace(
        plan.saga.root,
        site=site,
        object_kind=ARTICLE,
        object_id=object_id,
        workflow_id=workflow_id(plan.saga.root.tenant, ARTICLE, site, object_id),
        command_type=intent.definition.name,
        definition_version=intent.definition.version,
        params=canonical({"plan": call.params}),
    )
    live = LiveArticle(fields=edit["replaced_fields"], content=edit["replaced_content"])
    saga = replace(plan.saga, root=root)
    return ApprovalScreen(approval=plan.approval, subject=subject, proposed=edit["content"], live=live, saga=saga)
