"""The short title by which people and agents know a command."""

from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.attachments import full_params, full_receipt
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import SagaState, parse_receipt
from execution.core.editor_changes import corrected_title
from execution.core.root_kinds import Kind
from execution.core.states import CommandKind
from execution.text.titles import shorten_title

SPOKEN_CHARS_MAX: Final = 80
"""For a title inside a sentence."""
UNDO_PREFIX: Final = "Undo: "


def article_verb(saga: SagaState) -> str:
    """Say what a command does to its article, such as `Undo the edit of`."""
    plan = full_params(saga).get("plan", {})
    if plan.get("undoes"):
        return f"Undo the {undone_noun(plan)} of"
    if saga.kind is Kind.WITHDRAWAL:
        return "Withdraw"
    if plan.get("edit"):
        return "Edit"
    return "Save draft" if plan.get("status") == "draft" else "Publish"


def command_title(saga: SagaState) -> str:
    """Return one short line that names the change. After an erasure, it names only the kind of change."""
    root = saga.root
    plan = full_params(saga).get("plan", {}) if root.params else {}
    title = shorten_title(str(corrected_title(saga) or _title_from_check(saga) or plan.get("title") or ""))
    if root.saga_kind.writes_article:
        verb = article_verb(saga)
        return f'{verb} "{title}"' if title else f"{verb} {root.object_id}"
    if title:
        return title
    if tool := wrapped_tool_name(root.command_type):
        return tool.replace("_", " ").strip().capitalize()
    return shorten_title(f"{root.object_kind.replace('_', ' ').capitalize()} {plan.get('key_label') or root.object_id}")


def undone_noun(plan: Mapping[str, Any]) -> str:
    """Name what an article's undo reverses, given the undo's frozen plan."""
    edit = plan.get("edit")
    if not edit or "status" in plan["named"]:
        return "publication"
    replaced_public_post = "guards" in edit and plan.get("status") != "draft"
    return "publication" if replaced_public_post else "edit"


def _title_from_check(saga: SagaState) -> object:
    receipts = (row.receipt for row in saga.members if row.receipt and row.kind is CommandKind.GATE)
    titles = (PreviewData.of(full_receipt(saga, parse_receipt(receipt)).data).title for receipt in receipts)
    return next(filter(None, titles), None)


def quoted_title(title: str) -> str:
    """Return the title in quotation marks, which it cannot close itself."""
    inner = title.replace('"', "'")
    return f'"{inner}"'
