"""The calls of a plan, as they were signed and as they stand.

What is shown comes from the documents that the approval request names by hash, so it is what a signature covers.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from enum import StrEnum
from typing import Any

from execution.admission.groups import StoredCall
from execution.catalog import Catalog
from execution.core.calls.attachments import unsealed_plan
from execution.core.calls.call_risks import STATUS_WARNINGS, SignedCall, call_risks
from execution.core.calls.check_fields import PreviewData
from execution.core.calls.choices import choices_in
from execution.core.calls.member_order import ordered_arguments
from execution.core.calls.risk_kinds import Gravity, RiskKind, risks_of_kind
from execution.core.calls.signed_changes import UNKNOWN
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import SagaState
from execution.core.plans.groups import (
    Outcome,
    Progress,
    Reversibility,
    calls_of_steps,
    error_code_of,
    is_under_rules,
    listed_calls,
    may_have_lost_calls,
    outcome_of,
    progress_of,
    shown_request,
)
from execution.core.plans.readiness import startup_in
from execution.core.plans.same_finding import has_only_own_fields
from execution.core.plans.selection import is_work_undo
from execution.core.root_kinds import UNDOES
from execution.core.states import IN_DOUBT, Blocker, ReviewKind
from execution.plans.preview import Preview
from execution.proposal import CallView, GroupView
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.connection import Connection
from execution.text.titles import first_sentence, shorten_title
from execution.views.results.change_lists import is_undo
from execution.views.results.readiness import wait_notes
from execution.views.results.reversal import reversal_of


class CallState(StrEnum):
    """WAITING needs a person or the end of a freeze. UNCERTAIN has ended, and may have had a part of its effect."""

    PENDING = "PENDING"
    RUNNING = "RUNNING"
    WAITING = "WAITING"
    OUTCOME_UNKNOWN = "OUTCOME_UNKNOWN"
    DONE = "DONE"
    FAILED = "FAILED"
    UNCERTAIN = "UNCERTAIN"
    NOT_RUN = "NOT_RUN"
    UNDOING = "UNDOING"
    UNDONE = "UNDONE"
    UNDO_FAILED = "UNDO_FAILED"


class UndoDetail(StrEnum):
    """An undo came LATER than the plan's end, reversed the call only IN_PART, or ended with an UNCERTAIN outcome."""

    LATER = "UNDONE_LATER"
    IN_PART = "PARTLY_UNDONE"
    UNCERTAIN = "UNDO_UNCERTAIN"


def load_group(
    conn: Connection, saga: SagaState, *, contents: bool = True, catalog: Catalog | None = None
) -> GroupView:
    """Describe a plan. Without `contents`, its calls have no arguments, diffs or notes.

    With the `catalog`, they are named by the summaries of their intents.
    """
    progress = progress_of(saga)
    listed, steps = _signed_lists(saga)
    pivot = next((n for n, step in enumerate(steps, start=1) if step["undo"] == Reversibility.FINAL), None)
    has_no_rollback = is_under_rules(saga)
    calls, complete = [], len(steps) == len(listed)
    digests = [*(entry["sha256"] for entry in listed), *(step.get("preview", "") for step in steps)]
    documents = load_documents(conn, digests) if contents else {}
    for position, entry in enumerate(listed, start=1):
        step = steps[position - 1] if position <= len(steps) else {}
        call = CallView(
            position=position,
            tool=entry["tool"],
            intent=entry["intent"],
            site=entry["site"],
            title=entry["tool"].removeprefix("propose_"),
            undo=step.get("undo", ""),
            is_pivot=position == pivot and not has_no_rollback,
            **_standing(conn, saga, progress, position),
        )
        if saga.root.is_terminal:
            call = _with_later_undo(conn, call)
        if contents:
            document, preview = documents.get(entry["sha256"]), documents.get(step.get("preview", ""))
            call = _with_call(call, StoredCall.of(document)) if document else call
            if preview:
                call = _with_wait(_with_preview(call, Preview.of(preview)), saga, step, Preview.of(preview))
                call = _with_action(call, catalog)
            complete = complete and bool(document and preview)
        calls.append(call)
    title = shorten_title(str(unsealed_plan(saga)["title"])) or f"Plan of {len(calls)} calls"
    undoes_plan = is_undo(calls) and not is_work_undo(saga.root)
    left = _calls_left(conn, calls) if undoes_plan and not progress.calls and not saga.root.is_terminal else ()
    return GroupView(
        title=title,
        calls=tuple(calls),
        pivot=None if has_no_rollback else pivot,
        complete=complete,
        left=left,
        is_under_rules=has_no_rollback,
    )


def _calls_left(conn: Connection, undos: Sequence[CallView]) -> tuple[str, ...]:
    """Return the titles of the finished calls that the undo of a plan does not reverse."""
    reversed_ids = {call.undoes for call in undos}
    original = registry.find(conn, undos[0].undoes or "")
    plan = registry.find_plan(conn, original) if original else None
    if plan is None:
        return ()
    calls = load_group(conn, registry.load_saga(conn, plan.command_id)).calls
    standing = (call for call in calls if call.is_in_effect or call.state == CallState.UNCERTAIN)
    return tuple(call.title for call in standing if call.command_id not in reversed_ids)


def _signed_lists(saga: SagaState) -> tuple[Sequence[Mapping[str, str]], Sequence[Any]]:
    """Return the calls and their previews from the approval request, or only the calls if there is none yet."""
    request = shown_request(saga)
    try:
        subject = json.loads(request.subject) if request else {}
        return calls_of_steps(subject["calls"], subject["steps"]), subject["steps"]
    except ValueError, LookupError, TypeError:
        return listed_calls(saga.root), ()


def _with_later_undo(conn: Connection, call: CallView) -> CallView:
    """A person or an agent may have undone the call after the plan ended."""
    root = registry.find(conn, call.command_id) if call.is_in_effect and call.command_id else None
    reversal = reversal_of(conn, root) if root else None
    if reversal is None:
        return call
    call = replace(call, undo_detail=UndoDetail.IN_PART if reversal.is_partial else UndoDetail.LATER)
    if reversal.undo_id is None:
        return call
    return replace(call, state=CallState.UNDONE, undo_command_id=reversal.undo_id, error_code=None)


def _with_call(call: CallView, stored: StoredCall) -> CallView:
    arguments = ordered_arguments(stored.params)
    if wrapped_tool_name(stored.proposal.intent) and arguments.keys() == {"arguments"}:
        arguments = arguments["arguments"]
    references = tuple(
        f"The value at {use.target} is only a sample. It will be replaced by {use.source or 'the text'} of the "
        f"result of call {use.call}, which you cannot see in advance."
        for use in stored.uses
    )
    return replace(
        call,
        tool=stored.proposal.intent.replace(".", "_"),
        intent=stored.proposal.intent,
        site=stored.proposal.site,
        title=shorten_title(str(stored.params.get("title") or "")) or call.title,
        arguments=arguments,
        references=references,
        repeat_of=stored.repeats,
        undoes=stored.params.get(UNDOES) or None,
    )


def _with_preview(call: CallView, preview: Preview) -> CallView:
    receipts = preview.receipts
    signed = SignedCall(
        intent=call.intent,
        arguments=None if call.undoes else call.arguments,  # an undo restores values that Remit has saved whole
        results=[each.data for each in receipts.values()],
        is_undo=bool(call.undoes),
        undeclared=preview.undeclared,
        undo=call.undo,
        undo_note=preview.undo_note,
        diff=preview.diff,
        sets_fields=bool(preview.fields),
        notices=preview.warnings,
    )
    risks = call_risks(signed)
    checked = dict(zip(receipts, signed.previews, strict=True))
    diffs = [preview.diff, *(str(each.diff or "") for each in checked.values())]
    facts = {
        gate.lower(): {
            "id": _own_id(gate, each.resource_id),
            "url": each.reference,
            "version": each.version,
            **each.data,
        }
        for gate, each in receipts.items()
        if checked[gate].diff is None and not has_only_own_fields(each.data)
    }
    return replace(
        call,
        title=next((str(each.title) for each in checked.values() if each.title is not None), call.title),
        arguments=preview.fields or call.arguments,
        added_steps=preview.added_steps,
        diff="\n".join(filter(None, diffs)),
        risks=tuple(risks),
        warnings=tuple(risk.text for risk in risks if risk.kind in STATUS_WARNINGS),
        losses=tuple(risk.text for risk in risks if risk.gravity is Gravity.LOSS),
        facts={
            gate: {name: value for name, value in each.items() if value != "" and not name.startswith("remit_")}
            for gate, each in facts.items()
        },
        undo_note=preview.undo_note,
        has_deleted_copy=any(each.packed_deleted_copy is not None for each in checked.values()),
        replaces_nothing=signed.changes == UNKNOWN and any(_describes_effect(each.data) for each in receipts.values()),
        may_ask_again=any(each.is_unseen for each in checked.values()),
        changes=signed.changes,
        choices=choices_in(signed.results),
        packed_changes=tuple(each.packed_changes for each in checked.values() if each.packed_changes),
    )


def _own_id(gate: str, resource_id: str) -> str:
    """A check that reads no ID uses its own name, which is the error code for its failure."""
    return "" if gate.lower().endswith(f"_{resource_id}") else resource_id


def _describes_effect(data: Mapping[str, Any]) -> bool:
    return has_only_own_fields(data) and PreviewData.of(data).is_final and not PreviewData.of(data).is_unseen


def _with_action(call: CallView, catalog: Catalog | None) -> CallView:
    """Only a wrapped tool's effect is unknown. Someone here has written down what an intent does."""
    if call.changes != UNKNOWN or call.undoes or wrapped_tool_name(call.intent):
        return call
    entry = catalog.intents.get(call.intent) if catalog else None
    if entry is None or entry.tool is None:
        action = f"Run {call.intent.replace('_', ' ')}"
    elif call.replaces_nothing and entry.wording and entry.wording.past == "sent":
        action = f"Send the {entry.wording.noun}"
    else:
        action = first_sentence(entry.tool.description).rstrip(".")
    is_pointed_out = call.replaces_nothing or call.undo == Reversibility.FINAL
    risks = (risk for risk in call.risks if not (is_pointed_out and risk.kind is RiskKind.UNKNOWN_EFFECT))
    return replace(call, action=action, risks=tuple(risks))


def _with_wait(call: CallView, plan: SagaState, step: Mapping[str, Any], preview: Preview) -> CallView:
    startup = startup_in(each.data for each in preview.receipts.values())
    if startup is None or call.changes is None:
        return call
    notes = wait_notes(plan, call.position, step, startup, is_undo=bool(call.undoes))
    changes = replace(call.changes, notes=(*call.changes.notes, *notes))
    return replace(call, changes=changes, risks=(*call.risks, *risks_of_kind(RiskKind.NOTE, notes)))


def _standing(conn: Connection, saga: SagaState, progress: Progress, position: int) -> dict[str, Any]:
    """Only the newest command is loaded, because the plan admits none until the one before it has ended."""
    if position in progress.refusals:
        refused = {"state": CallState.FAILED, "error_code": progress.refusals[position]}
        return refused | {"command_id": progress.command_at(position) or None}
    if position < len(progress.calls) and not progress.command_at(position):
        return {"state": CallState.NOT_RUN}
    if position > len(progress.calls):
        if position == progress.refused_at:
            return {"state": CallState.FAILED, "error_code": progress.refusal}
        if may_have_lost_calls(saga):
            return {"state": CallState.UNCERTAIN}
        is_over = saga.root.is_terminal or saga.root.ending is not None
        return {"state": CallState.NOT_RUN if is_over else CallState.PENDING}
    command_id, undo_id = progress.calls[position - 1], progress.undos.get(position)
    found: dict[str, Any] = {"command_id": command_id, "undo_command_id": undo_id or None}
    if position == progress.undo_refused_at:
        return found | {"state": CallState.UNDO_FAILED, "error_code": progress.undo_refusal}
    if undo_id and undo_id == progress.current:
        undo = registry.load_saga(conn, undo_id)
        if (outcome := outcome_of(undo)) in (Outcome.FAILED, Outcome.UNCERTAIN):
            detail = UndoDetail.UNCERTAIN if outcome is Outcome.UNCERTAIN else ""
            return found | {"state": CallState.UNDO_FAILED, "error_code": error_code_of(undo), "undo_detail": detail}
        return found | {"state": CallState.UNDOING if outcome is Outcome.OPEN else CallState.UNDONE}
    if undo_id is not None:
        return found | {"state": CallState.UNDONE}
    if position < len(progress.calls):
        return found | {"state": CallState.DONE}
    last = registry.load_saga(conn, command_id)
    state = state_of_call(last)
    return found | {"state": state, "error_code": error_code_of(last) if state in ("FAILED", "UNCERTAIN") else None}


def state_of_call(call: SagaState) -> CallState:
    """Return the state of a call that has become a command."""
    if (outcome := outcome_of(call)) is not Outcome.OPEN:
        was_stopped = outcome is Outcome.FAILED and call.root.ending in ("cancelled", "revoked") and not call.attempts
        return CallState.NOT_RUN if was_stopped else CallState[outcome.name]
    reviews = [review.kind for review in call.reviews if review.closed_at_ms is None]
    if ReviewKind.OUTCOME_UNKNOWN in reviews or any(
        row.state in IN_DOUBT and not row.is_pending for row in call.members
    ):
        return CallState.OUTCOME_UNKNOWN
    return CallState.WAITING if reviews or call.root.blocked_by - {Blocker.AWAITING_TURN} else CallState.RUNNING
