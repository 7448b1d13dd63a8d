"""Compares a restored plan with the state that its objects had when a person was asked.

A plan's calls have no rows until their turn, so a restored journal has nothing to look up for those that ran after the
backup. If every object is as the journal expects, either none of them has run, or they ran and were rolled back. A plan
that had no approval yet then asks for it as usual. An approved plan needs a ruling, so that it never runs again
unnoticed. It cannot continue if a call that the journal lists as finished was reversed.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final, Protocol, runtime_checkable

from execution.admission.groups import StoredCall
from execution.core.calls.readings import Reading, Readings, from_document
from execution.core.command import Review, SagaState
from execution.core.decisions.restored_steps import NOTHING_CHANGED, STATE_CHANGED
from execution.core.events import canonical
from execution.core.next_action import close_reviews
from execution.core.outcomes import CannotTell
from execution.core.plans.groups import RESTORED, calls_to_run, progress_of
from execution.core.root_context import root_context
from execution.core.root_kinds import Kind
from execution.core.states import ApprovalState, State, Verdict
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.proposed_state import read_objects
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.plans.preview import find_change
from execution.ports import Ports
from execution.store.commands import registry
from execution.store.commands.groups import load_documents
from execution.store.commands.proposed_state import (
    after_writes,
    call_reading_name,
    load_proposed_state,
    readings_of_call,
)
from execution.store.commands.saved_values import SavedValues, load_saved_values
from execution.store.connection import Connection

_FINISHED_CALLS: Final = "finished_calls"
"""In a review's facts, how many calls had finished when the plan's objects were compared."""
_REREAD_MS: Final = 60_000


@runtime_checkable
class ReversalSupport(Protocol):
    """An `UndoSupport` whose calls have no readings, but whose system can tell that one was reversed."""

    async def was_reversed(self, ports: Ports, call: SagaState, installation: str) -> bool | CannotTell:
        """Return whether the system shows that the finished call was undone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _PlanRecord:
    """What the journal knows: the readings at the approval request, and each finished call with its readings.

    A call is None if the undo of an agent's work has gone past it.
    """

    proposed: Readings
    calls: Sequence[SagaState | None]
    finished: Sequence[SavedValues]


@dataclass(frozen=True, slots=True, kw_only=True)
class _Comparison:
    """Positions of calls: remaining ones whose objects changed, finished ones that were reversed, and unclear ones."""

    changed: list[int]
    reversed: list[int]
    unknown: list[int]


async def settle_restored_plan(env: WorkerContext, saga: SagaState) -> UnitOfWork | None:
    """Return the change that closes a restored plan's review, or adds to it what was read. It needs no lease."""
    review = next((each for each in saga.reviews if _is_restore_review(saga, each) and each.verdict is None), None)
    if review is None or (record := await env.store.hot(partial(_load_record, saga))) is None:
        return None
    facts = json.loads(review.facts)
    if facts.get(_FINISHED_CALLS) == len(record.finished):
        return None
    found = await _compare_plan(env, saga, record)
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    if isinstance(found, CannotTell):
        due_ms = draft.now_ms + _REREAD_MS
        draft.set(review.root_id, next_check_at_ms=min(due_ms, saga.root.next_check_at_ms or due_ms))
    elif not (record.proposed or found.reversed):
        return None  # nothing could be compared, so the review has nothing to add
    elif found.changed or found.reversed or found.unknown or _needs_ruling(saga):
        read = {
            _FINISHED_CALLS: len(record.finished),
            "changed_calls": found.changed,
            "reversed_calls": found.reversed,
            "unread_calls": found.unknown,
        }
        draft.put_review(replace(review, facts=canonical(facts | read)))
    else:
        close_reviews(draft, review.root_id, NOTHING_CHANGED)
        draft.put_review(replace(draft.saga.review(review.review_id), verdict=Verdict.CONTINUE))
        draft.set(review.root_id, next_check_at_ms=draft.now_ms)
    return draft


def _needs_ruling(saga: SagaState) -> bool:
    """Whether the plan has another open review, or would otherwise run without anybody being asked."""
    approval = saga.approval_pending_or_given()
    is_approved = approval is not None and approval.state is ApprovalState.APPROVED
    return is_approved or bool(progress_of(saga).calls) or sum(each.closed_at_ms is None for each in saga.reviews) > 1


async def objection_to_continuing(drive: LeasedSaga, review: Review) -> str | None:
    """Return why a restored plan may not continue: `continue` says that its calls stand as the journal shows."""
    if review.verdict != Verdict.CONTINUE or not _is_restore_review(drive.saga, review):
        return None
    found = await drive.with_heartbeat(_has_changed(drive.env, drive.saga))
    if isinstance(found, CannotTell):
        return "cannot_be_read"
    return STATE_CHANGED if found else None


async def _has_changed(env: WorkerContext, saga: SagaState) -> bool | CannotTell:
    record = await env.store.hot(partial(_load_record, saga))
    if record is not None:
        found = await _compare_plan(env, saga, record)
        if isinstance(found, CannotTell):
            return found
        if found.changed or found.reversed or not found.unknown:
            return bool(found.changed or found.reversed)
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
    return saga.kind is Kind.PLAN and review.closed_at_ms is None and review.cause == RESTORED


async def read_plan(env: WorkerContext, plan: SagaState) -> Readings | CannotTell:
    """Return the digests of every call's objects as they are now, whatever the earlier calls will make of them."""
    group = plan.root
    digests = [call["sha256"] for call in calls_to_run(plan)]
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
        found = await read_objects(env, intent.definition, context)
        if isinstance(found, CannotTell):
            return found
        for name, each in found.items():
            readings[call_reading_name(position, name)] = each.without_value("only its digest is kept")
    return readings


def _load_record(saga: SagaState, conn: Connection) -> _PlanRecord | None:
    """Return None if the plan is being rolled back."""
    progress = progress_of(saga)
    if progress.undos or saga.root.ending is not None:
        return None
    finished = []
    for position, command_id in enumerate(progress.calls, start=1):
        if position in progress.refusals or not command_id:
            finished.append("")
        elif (root := registry.find(conn, command_id)) and root.state is State.SUCCESS:
            finished.append(command_id)
    return _PlanRecord(
        proposed=load_proposed_state(conn, saga.root.command_id) or {},
        calls=[registry.load_saga(conn, each) if each else None for each in finished],
        finished=[load_saved_values(conn, each) for each in finished],
    )


async def _compare_plan(env: WorkerContext, plan: SagaState, record: _PlanRecord) -> _Comparison | CannotTell:
    """Finished calls are compared too, because the lost history may have rolled them back."""
    now = await read_plan(env, plan) if record.proposed else {}
    if isinstance(now, CannotTell):
        return now
    comparison = _Comparison(changed=[], reversed=[], unknown=[])
    for position in range(1, len(calls_to_run(plan)) + 1):
        expected = _expected_state(record, position)
        found = readings_of_call(now, position)
        is_finished = position <= len(record.finished)
        call = record.calls[position - 1] if is_finished else None
        if is_finished and call is None:
            continue
        is_comparable = bool(found) and expected.keys() == found.keys()
        if not is_comparable or not all(each.digest for each in (*expected.values(), *found.values())):
            is_reversed = call is not None and await _was_reversed(env, call)
            if isinstance(is_reversed, CannotTell):
                return is_reversed
            (comparison.reversed if is_reversed else comparison.unknown).append(position)
        elif differing := {name: each for name, each in found.items() if each.digest != expected[name].digest}:
            if is_finished and _is_as_before(record, position, differing):
                comparison.reversed.append(position)
            elif not is_finished and any(_is_unaffected(each, record) for each in differing.values()):
                comparison.changed.append(position)
            else:
                comparison.unknown.append(position)
    return comparison


async def _was_reversed(env: WorkerContext, call: SagaState) -> bool | CannotTell:
    definition = env.catalog.find(call.root.command_type, call.root.definition_version)
    support: object = env.catalog.intents[definition.intent].undo if definition else None
    if not isinstance(support, ReversalSupport):
        return False
    return await env.performer.read(support.was_reversed(env.performer.ports, call, env.installation))


def _is_as_before(record: _PlanRecord, position: int, found: Readings) -> bool:
    """Whether these objects of a finished call are as they were just before it."""
    before = from_document(record.finished[position - 1].before)
    before = before or after_writes(readings_of_call(record.proposed, position), record.finished[: position - 1])
    return all(name in before and before[name].digest == each.digest for name, each in found.items())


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
