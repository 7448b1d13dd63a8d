"""Records the state of a command's objects when a person is asked, and compares a restored plan with that record.

A plan's calls have no rows until their turn, so a restored journal has nothing to look up for those that ran after the
backup. If every object is as the journal expects, none of them has run, and the plan continues without a ruling.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from execution.admission._groups import StoredCall
from execution.core._attachments import AttachmentKind
from execution.core._groups import RESTORED, is_group, listed_calls, progress_of
from execution.core._readings import Reading, Readings, from_document, to_document
from execution.core._restored_steps import STATE_CHANGED
from execution.core._root_context import root_context
from execution.core._undo import undoes
from execution.core.command import Approval, Command, Review, SagaState, StepContext
from execution.core.definition import SagaDefinition, StepDefinition
from execution.core.events import canonical
from execution.core.next_action import Next, close_reviews
from execution.core.outcomes import CannotTell
from execution.core.states import State, Verdict
from execution.core.unit_of_work import UnitOfWork
from execution.engine._group_preview import find_change
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.store import registry
from execution.store._groups import load_documents
from execution.store._proposed_state import after_writes, call_reading_name, load_proposed_state, readings_of_call
from execution.store._saved_values import SavedValues, load_saved_values
from execution.store.connection import Connection

_FINISHED_CALLS: Final = "finished_calls"
"""In a review's facts, how many calls had finished when the plan's objects were compared."""
_NOTHING_CHANGED: Final = "nothing_changed"
_REREAD_MS: Final = 60_000


@dataclass(frozen=True, slots=True, kw_only=True)
class _PlanRecord:
    """What the journal knows: the readings at the approval request, and those of each finished call."""

    proposed: Readings
    finished: Sequence[SavedValues]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Comparison:
    """The positions of the remaining calls whose objects have changed, and of all calls that cannot be compared."""

    changed: list[int]
    unknown: list[int]


async def ask_person(drive: LeasedSaga, request: Approval, record: Callable[[UnitOfWork, Approval], None]) -> Next:
    """Record the approval request with the state of the command's objects. If that cannot be read, only ask."""
    readings = await drive.with_heartbeat(_read_proposed_state(drive))

    def journal_request(draft: UnitOfWork) -> None:
        record(draft, request)
        if readings:
            draft.attach(draft.root.command_id, AttachmentKind.PROPOSED, {"readings": to_document(readings)})

    return await drive.commit(journal_request)


async def settle_restored_plan(env: WorkerContext, saga: SagaState) -> UnitOfWork | None:
    """Return the change that closes a restored plan's review, or adds to it what was read. It needs no lease."""
    review = next((each for each in saga.reviews if _is_restore_review(saga, each) and each.verdict is None), None)
    if review is None or (record := await env.store.hot(partial(_load_record, saga))) is None:
        return None
    facts = json.loads(review.facts)
    if facts.get(_FINISHED_CALLS) == len(record.finished):
        return None
    found = await _compare_plan(env, saga.root, record)
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    if isinstance(found, CannotTell):
        due_ms = draft.now_ms + _REREAD_MS
        draft.set(review.root_id, next_check_at_ms=min(due_ms, saga.root.next_check_at_ms or due_ms))
    elif found.changed or found.unknown or sum(each.closed_at_ms is None for each in saga.reviews) > 1:
        read = {_FINISHED_CALLS: len(record.finished), "changed_calls": found.changed, "unread_calls": found.unknown}
        draft.put_review(replace(review, facts=canonical(facts | read)))
    else:
        close_reviews(draft, review.root_id, _NOTHING_CHANGED)
        draft.put_review(replace(draft.saga.review(review.review_id), verdict=Verdict.CONTINUE))
        draft.set(review.root_id, next_check_at_ms=draft.now_ms)
    return draft


async def objection_to_continuing(drive: LeasedSaga, review: Review) -> str | None:
    """Return why a restored plan may not continue: `continue` says that none of its remaining calls has run."""
    if review.verdict != Verdict.CONTINUE or not _is_restore_review(drive.saga, review):
        return None
    found = await drive.with_heartbeat(_has_changed(drive.env, drive.saga))
    if isinstance(found, CannotTell):
        return "cannot_be_read"
    return STATE_CHANGED if found else None


async def _has_changed(env: WorkerContext, saga: SagaState) -> bool | CannotTell:
    record = await env.store.hot(partial(_load_record, saga))
    if record is not None:
        found = await _compare_plan(env, saga.root, record)
        if isinstance(found, CannotTell):
            return found
        if found.changed or not found.unknown:
            return bool(found.changed)
    return await _differs_from_preview(env, saga)


async def _differs_from_preview(env: WorkerContext, saga: SagaState) -> bool | CannotTell:
    """Compare the calls that have no readings, such as a connector's. The preview holds only until the first call.

    A plan that differs would fail at its start anyway, and would then report that none of its calls had run.
    """
    approval = saga.approval_pending_or_given()
    if approval is None or progress_of(saga).calls or saga.root.ending is not None:
        return False
    found = await find_change(env, saga.root, approval.subject)
    return found if isinstance(found, CannotTell) else found is not None


def _is_restore_review(saga: SagaState, review: Review) -> bool:
    return is_group(saga.root) and review.closed_at_ms is None and review.cause == RESTORED


async def _read_proposed_state(drive: LeasedSaga) -> Readings:
    saga = drive.saga
    if is_group(saga.root):
        found = await _read_plan(drive.env, saga.root)
    elif undoes(saga.root) or any(attempt.request_digest for attempt in saga.attempts):
        return {}  # the original command or the attempt has readings already
    else:
        found = await _read_objects(drive.env, drive.definition, drive.context(saga.members[-1].command_id))
    return {} if isinstance(found, CannotTell) else found


async def _read_objects(
    env: WorkerContext, definition: SagaDefinition[Any], context: StepContext
) -> Readings | CannotTell:
    """Return no readings unless they can tell whether the whole command has run."""
    steps = [part for part in definition.parts if isinstance(part, StepDefinition) and part.when(context.params)]
    read = steps[0].action.read_state if steps else None
    if read is None or any(step.action.read_state is None for step in steps):
        return {}
    return await env.performer.read(read(env.performer.ports, context))


async def _read_plan(env: WorkerContext, group: Command) -> Readings | CannotTell:
    """Return the digests of every call's objects as they are now, whatever the earlier calls will make of them."""
    digests = [call["sha256"] for call in listed_calls(group)]
    documents = await env.store.hot(lambda conn: load_documents(conn, digests))
    readings: dict[str, Reading] = {}
    for position, digest in enumerate(digests, start=1):
        document = documents.get(digest)
        call = StoredCall.of(document) if document else None
        intent = env.catalog.intents.get(call.proposal.intent) if call else None
        if call is None or intent is None or call.uses:
            continue
        context = root_context(group, env.installation, call.params, {})
        context = replace(context, site=call.proposal.site, generation=call.generation)
        found = await _read_objects(env, intent.definition, context)
        if isinstance(found, CannotTell):
            return found
        for name, each in found.items():
            readings[call_reading_name(position, name)] = each.without_value("only its digest is kept")
    return readings


def _load_record(saga: SagaState, conn: Connection) -> _PlanRecord | None:
    """Return None if there is nothing to compare with, or if the plan is being rolled back."""
    progress = progress_of(saga)
    proposed = load_proposed_state(conn, saga.root.command_id)
    if proposed is None or progress.undos or saga.root.ending is not None:
        return None
    calls = (registry.find(conn, command_id) for command_id in progress.calls)
    finished = [load_saved_values(conn, call.command_id) for call in calls if call and call.state is State.SUCCESS]
    return _PlanRecord(proposed=proposed, finished=finished)


async def _compare_plan(env: WorkerContext, group: Command, record: _PlanRecord) -> _Comparison | CannotTell:
    """Finished calls are compared too, because the lost history may have rolled them back."""
    now = await _read_plan(env, group)
    if isinstance(now, CannotTell):
        return now
    comparison = _Comparison(changed=[], unknown=[])
    for position in range(1, len(listed_calls(group)) + 1):
        expected = _expected_state(record, position)
        found = readings_of_call(now, position)
        is_comparable = bool(found) and expected.keys() == found.keys()
        if not is_comparable or not all(each.digest for each in (*expected.values(), *found.values())):
            comparison.unknown.append(position)
        elif differing := [each for name, each in found.items() if each.digest != expected[name].digest]:
            is_proof = position > len(record.finished) and any(_is_unaffected(each, record) for each in differing)
            (comparison.changed if is_proof else comparison.unknown).append(position)
    return comparison


def _expected_state(record: _PlanRecord, position: int) -> Readings:
    if position > len(record.finished):
        return after_writes(readings_of_call(record.proposed, position), record.finished)
    left = from_document(record.finished[position - 1].after) or {}
    return after_writes(left, record.finished[position:])


def _is_unaffected(reading: Reading, record: _PlanRecord) -> bool:
    """Whether the finished calls cannot have changed the object in a way that their readings do not show."""
    for call in record.finished:
        if not (reading.object and call.before and call.after):
            return False
        names = (each.object for each in (from_document(call.after) or {}).values())
        if any(name and reading.object.startswith(f"{name.rstrip('/')}/") for name in names):
            return False
    return True
