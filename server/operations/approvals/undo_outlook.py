"""Says whether a proposal could be undone. The console and the terminal both ask here, so that they agree."""

from dataclasses import replace

from execution.catalog import UndoOutlook
from execution.core.calls.attachments import full_receipt, unsealed_plan
from execution.core.command import SagaState, parse_receipt
from execution.core.plans.groups import Reversibility
from execution.core.root_kinds import Kind
from server.operations.approvals.call_screen import CustomApprovalScreen
from server.operations.approvals.request import RequestScreen
from server.runtime.installation import Installation


def outlook_of(at: Installation, saga: SagaState) -> UndoOutlook | None:
    """Say whether a single call could be undone once it has run. Plans, undos and new drafts have no outlook."""
    root = saga.root
    plan = unsealed_plan(saga)
    definition = at.catalog.find(root.command_type, root.definition_version)
    is_new_draft = plan.get("mode") == "first" and plan.get("status") == "draft"
    is_article = plan.get("shared") and not is_new_draft
    has_outlook = "arguments" in plan or plan.get("edit") or is_article
    if definition is None or not has_outlook or root.saga_kind is Kind.PLAN or root.is_undo:
        return None
    rows = (row for row in saga.members if row.receipt)
    results = {row.command_type: full_receipt(saga, parse_receipt(row.receipt or "")) for row in rows}
    support = at.catalog.intents[definition.intent].undo
    return support.outlook(plan, results) if support else UndoOutlook(kind="final")


def with_undo_outlook(at: Installation, shown: RequestScreen) -> RequestScreen:
    """Add whether a single call can be undone. Not every such call says so in what the approver signs."""
    if not isinstance(shown, CustomApprovalScreen):
        return shown
    outlook = outlook_of(at, shown.saga)
    can_be_undone = outlook is not None and outlook.kind == Reversibility.UNDOABLE
    return replace(shown, undo_outlook=outlook, can_be_undone=can_be_undone)
