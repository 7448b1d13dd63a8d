"""What an approver is told about the earlier commands of the same request, and those with the same values."""

import json
from typing import Final

from execution.core.calls.attachments import full_params
from execution.core.calls.requests import CORRECTS, SAME_REQUEST, SAME_VALUES_AS, request_id_of
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import SagaState, parse_params
from execution.core.plans.groups import Outcome, outcome_of
from execution.core.root_kinds import Kind
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.same_values import unknown_with_same_values
from execution.text.phrases import Quotation, join_phrases, phrase
from execution.views.ending import PARTLY_UNDONE, UNDONE
from execution.views.results.reversal import reversal_of
from execution.views.status import own_ending
from execution.views.titles import command_title

_ARGUMENT_CHARS_MAX: Final = 600


def same_values_caution(conn: Connection, saga: SagaState) -> str:
    """Name the other request with the same values, or return an empty string if there is none."""
    other_id = parse_params(saga.root.params).get(SAME_VALUES_AS)
    if other_id is None:
        return ""
    other = registry.load_saga(conn, other_id)
    return (
        f"{_name_of(conn, other, saga)} {_likeness(other, saga)} and {_outcome_in_words(conn, other)} ({other_id}). "
        "Approve this one only if it is a separate job, and not a retry."
    )


def request_notes(conn: Connection, saga: SagaState, now_ms: int) -> list[str]:
    """Name the request's earlier commands, and say whether this must wait for the outcome of the same call."""
    notes = []
    for earlier_id in parse_params(saga.root.params).get(SAME_REQUEST, ()):
        notes.append(_same_request_note(conn, registry.load_saga(conn, earlier_id)))
    if corrected_id := parse_params(saga.root.params).get(CORRECTS):
        notes.append(_correction_note(registry.load_saga(conn, corrected_id)))
    if unknown_id := unknown_with_same_values(conn, saga.root, now_ms):
        notes.append(f"{unknown_id} made the same call. This cannot be approved until its outcome is known.")
    return notes


def _same_request_note(conn: Connection, earlier: SagaState) -> str:
    outcome = _outcome_in_words(conn, earlier)
    note = _naming(f"An earlier {earlier.kind.noun} with the same request ID {outcome}", earlier)
    if outcome_of(earlier) is Outcome.FAILED:
        return note
    return join_phrases((note, "Check that this does not do the same work again."))


def _naming(opening: str, saga: SagaState) -> str:
    title = Quotation(command_title(saga))
    return phrase("{opening}: “{title}” ({id}).", opening=opening, title=title, id=saga.root.command_id)


def _likeness(other: SagaState, own: SagaState) -> str:
    if other.root.request_fingerprint == own.root.request_fingerprint:
        return "has the same values"
    if other.kind is Kind.PLAN:
        return "is a plan with the same call,"
    return "makes the same call, apart from its spelling or options,"


def _name_of(conn: Connection, other: SagaState, own: SagaState) -> str:
    if other.root.principal != own.root.principal:
        # People who may not see that agent's commands can read this page.
        return "A proposal of another agent"
    request_id = request_id_of(registry.load_job(conn, other))
    return f"Request “{request_id}”" if request_id else "An earlier proposal"


def _outcome_in_words(conn: Connection, saga: SagaState) -> str:
    if reversal := reversal_of(conn, saga.root):
        return (PARTLY_UNDONE if reversal.is_partial else UNDONE).predicate
    return "may run too" if outcome_of(saga) is Outcome.OPEN else own_ending(saga).predicate


def _correction_note(corrected: SagaState) -> str:
    root = corrected.root
    note = _naming("This corrects an earlier proposal for the same request", corrected)
    arguments = full_params(corrected)["plan"].get("arguments")
    if not arguments or corrected.kind is Kind.PLAN or root.ending == "rejected":
        return note  # a rejected one has a comparison of its own
    if wrapped_tool_name(root.command_type):
        arguments = arguments.get("arguments", arguments)
    values = json.dumps(arguments, ensure_ascii=False)
    if len(values) > _ARGUMENT_CHARS_MAX:
        values = f"{values[:_ARGUMENT_CHARS_MAX]}…"
    return join_phrases((note, "Its arguments were:", Quotation(values)))
