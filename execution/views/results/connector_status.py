"""The parts of a status that only the call of a connector has. Its preview and its write are exact."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import Catalog, UndoOutlook
from execution.core.calls.changes import ChangeList
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.preview_limit import TOO_LARGE, TOO_LARGE_MESSAGE
from execution.core.calls.refusals import READ_AGAIN
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_receipt
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.states import ApprovalState, CommandKind
from execution.proposal import CommandView
from execution.text.phrases import OffPage, phrase
from execution.views.messages import WORKING
from execution.views.results.change_lists import count_changes
from execution.views.results.tool_calls import is_connector_call

_PREVIEWING: Final = "Remit is preparing the preview, and has changed nothing."
_ASK_FOR_ACCESS: Final = "Tell the user why. Propose it again only after an administrator has allowed it."
_CORRECT: Final = "Correct the call as the system's message says, and propose it again."
_FOR_A_PERSON: Final = "Give the SQL to a person"
"""The database connector says this of a statement that no correction would make acceptable."""
_NEEDS_PERSON: Final = "No tool of Remit runs this statement. Give the SQL to a person who can run it."
_READ_AGAIN: Final = "Read the current state. If the change is still right, propose it again for a new approval."
_STORED: Final = "is completed, and the system has stored the approved change"
_NOT_UNDONE: Final = "Tell the user why it was not undone. Do not write the old values back unless they ask for that."


def with_connector_status(view: CommandView, saga: SagaState, catalog: Catalog) -> CommandView:
    """Sum up a waiting call, and say what to do after a refusal. `saga` has its sealed values."""
    if not is_connector_call(saga, catalog):
        return view
    message = view.message_parts
    if view.ending is None and not (view.done or saga.approvals or saga.attempts):
        return view.with_message(replace(message, activity=_PREVIEWING)) if message.activity == WORKING else view
    if not view.done and view.approval.state == ApprovalState.PENDING and view.ending is None:
        return view.with_notes(f"If approved: {_sum(saga)}")
    if view.ending == "completed":  # "verified" alone suggests more, such as a finished rollout
        return view.with_message(replace(message, outcome=_STORED)) if message.is_completion else view
    was_refused = view.ending == "failed" and outcome_of(saga) is Outcome.FAILED
    if not was_refused or not (view.messages or view.error_code == ErrorCode.CURRENT_VALUE_CHANGED):
        return view
    if view.error_code in READ_AGAIN:
        return view
    if saga.root.is_undo:
        return replace(view, revision_advice=_NOT_UNDONE)
    if view.error_code == ErrorCode.CURRENT_VALUE_CHANGED:
        return replace(view, next_action="fix_input", revision_advice=_READ_AGAIN)
    if view.error_code == ErrorCode.OUTSIDE_ACCESS:
        view = view.with_outcome("was refused, because the agent's access does not allow it", "Nothing was changed.")
        return replace(view, next_action="stop", revision_advice=_ASK_FOR_ACCESS)
    if view.error_code == TOO_LARGE:
        view = view.with_outcome("was refused, and nothing was changed", TOO_LARGE_MESSAGE)
    else:
        code = OffPage(f" with {view.error_code}")  # a page quotes the system's message instead
        view = view.with_outcome(phrase("was refused{code}, and nothing was changed", code=code))
    if is_for_a_person(view):
        return replace(view, next_action="stop", revision_advice=_NEEDS_PERSON)
    return replace(view, next_action="fix_input", revision_advice=_CORRECT)


def is_for_a_person(view: CommandView) -> bool:
    """Whether the command, or a call of the plan, was refused for a statement that only a person can run."""
    return any(_FOR_A_PERSON in (each.text or "") for each in view.messages)


def _sum(saga: SagaState) -> str:
    results = [parse_receipt(row.receipt).data for row in saga.members if row.kind is CommandKind.GATE and row.receipt]
    listed = signed_changes(results)
    sentences = [count_changes([listed])]
    if not listed.is_complete:
        sentences.append(listed.unlisted or "The approval page says what Remit cannot list.")
    if not saga.root.is_undo and listed.changes:
        sentences.append(_undo_sentence(results, listed))
    if listed.is_complete and listed.unlisted:
        sentences.append(listed.unlisted)
    return " ".join(sentences)


def _undo_sentence(results: Sequence[Mapping[str, Any]], listed: ChangeList) -> str:
    """Word the outlook that the approver signs."""
    stored = next(filter(None, (PreviewData.of(data).outlook_json for data in results)), None)
    if stored is None or any(each.irreversible for each in listed.changes):
        return "It cannot be undone."
    outlook = UndoOutlook(**json.loads(stored))
    return outlook.note if outlook.is_limited else "It can be undone."
