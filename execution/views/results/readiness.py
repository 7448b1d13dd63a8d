"""Says in a status whether a stored write became ready, is stuck or was reverted, and what a plan waits for."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from execution.catalog import Catalog
from execution.core.calls.attachments import unsealed_saga
from execution.core.calls.changes import ChangeAction
from execution.core.calls.signed_changes import signed_changes
from execution.core.command import SagaState, parse_receipt
from execution.core.plans.groups import Progress, calls_to_run, listed_calls, progress_of
from execution.core.plans.readiness import (
    CONTINUES,
    FOLLOW_MS,
    NOT_READY,
    Observation,
    Readiness,
    ReadinessState,
    Startup,
    awaited_positions,
    startup_of,
    write_step,
)
from execution.core.plans.undo_order import UNDO_FIRST
from execution.core.states import CommandKind, State
from execution.proposal import CommandView, SystemMessage
from execution.store.approvals.readiness import load_observation
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.objects.undone import undone_by
from execution.text.plurals import plural
from execution.views.results.tool_calls import is_connector_call

_POLL_S: Final = 5.0
_PHRASES: Final = {
    ReadinessState.REVERTED: "has since been reverted",
    ReadinessState.STUCK: "is stuck",
    ReadinessState.PENDING: "is not known to be ready yet",
    ReadinessState.READY: "became ready",
}
"""The first state that applies to one of a plan's calls is reported for the plan."""
_ADVICE: Final = {
    ReadinessState.PENDING: "Do not tell the user that it works yet. Query this command again to find out.",
    ReadinessState.STUCK: "Tell the user why it is stuck. Offer to correct the cause, or to undo this command.",
    ReadinessState.REVERTED: "Tell the user. Find out what reverted it before you propose the change again.",
}
_CORRECT: Final = (
    "Correct the cause and propose the whole plan again. If the call only needed more time, allow it more. To try "
    "exactly the same calls again, set the plan's `repeat_of` to this command_id."
)


def with_readiness(conn: Connection, view: CommandView, saga: SagaState, catalog: Catalog, now_ms: int) -> CommandView:
    """Add how a connector's finished write is doing."""
    if view.ending != "completed" or view.undone_by or not is_connector_call(saga, catalog):
        return view
    seen = _current(conn, saga, now_ms)
    if seen is None:
        return view
    if seen.readiness.state is ReadinessState.REVERTED and _is_reversed_by_plan(conn, saga):
        seen = replace(seen, readiness=replace(seen.readiness, is_superseded=True))
    return _reported(view, "It", "call", seen)


def with_plan_readiness(
    conn: Connection, view: CommandView, plan: SagaState, catalog: Catalog, now_ms: int
) -> CommandView:
    """Add what a running plan waits for, why it gave up, or how the calls of a finished one are doing."""
    intents = (catalog.intents.get(call["intent"]) for call in listed_calls(plan.root))
    if view.undone_by or not any(intent and intent.readiness for intent in intents):
        return view
    progress = progress_of(plan)
    if plan.root.error_code == NOT_READY:
        view = _after_giving_up(view, progress.unready_at, load_observation(conn, plan.root.command_id))
    if plan.root.error_code == NOT_READY or (view.done and view.ending != "completed"):
        return _with_rollback_readiness(conn, view, now_ms)
    if view.ending == "completed":
        seen = _of_calls(conn, progress, range(1, len(progress.calls) + 1), now_ms)
        if not seen:
            return view
        if all(each.readiness.state is ReadinessState.READY for each in seen.values()):
            latest_ms = max(each.since_ms for each in seen.values())
            return _reported(view, "What it started", "", Observation(Readiness(ReadinessState.READY), latest_ms))
        position = _worst(seen)
        return _reported(view, f"Call {position}", f"call_{position}", seen[position])
    if view.ending is None and not plan.root.is_terminal and not view.reviews:
        seen = _of_calls(conn, progress, awaited_positions(plan.root, len(progress.calls)), now_ms, awaited=True)
        return _while_waiting(view, _worst(seen), seen) if seen else view
    return view


def wait_notes(
    plan: SagaState, position: int, step: Mapping[str, Any], startup: Startup, *, is_undo: bool
) -> list[str]:
    """Tell the approver whether the plan waits for a call. `step` is the call's signed step."""
    listed = calls_to_run(plan)
    if is_undo:
        is_awaited = startup.wait_s and position < len(listed)
        return [f"The next undo waits up to {startup.wait_s} seconds for this to become ready."] if is_awaited else []
    last = next(each for each in range(position, len(listed) + 1) if CONTINUES not in listed[each - 1])
    when = "The plan" if last == position else f"After call {last}, the plan"
    notes = [f"{when} waits up to {startup.wait_s} seconds for this to become ready, and fails if it does not."]
    if not startup.wait_s:
        notes = ["The plan does not wait for this to become ready, and goes on even if it never does."]
    if first := step.get(UNDO_FIRST):
        calls = f"{plural('call', len(first))} {', '.join(map(str, first))}"
        notes.append(f"It is undone after {calls}, so that it starts with the restored values.")
    return notes


def _current(conn: Connection, saga: SagaState, now_ms: int) -> Observation | None:
    """Return what is worth saying about a successful command, if anything."""
    seen = load_observation(conn, saga.root.command_id)
    if seen is not None and seen.readiness.state is ReadinessState.REVERTED:
        return seen
    if startup_of(saga) is None:
        return None
    ended_ms = saga.root.completed_at_ms or 0
    if now_ms - ended_ms > FOLLOW_MS and (seen is None or seen.readiness.state is not ReadinessState.READY):
        return None  # nobody checks on it any more, so it may have recovered
    return seen or Observation(Readiness(ReadinessState.PENDING), ended_ms)


def _of_calls(
    conn: Connection, progress: Progress, positions: Sequence[int], now_ms: int, *, awaited: bool = False
) -> dict[int, Observation]:
    """A call that a later one of the same plan has replaced or reverted is left out."""
    found: dict[int, Observation] = {}
    later_objects: set[tuple[str | None, str | None]] = set()
    for position in reversed(positions):
        call = registry.load_saga(conn, progress.calls[position - 1])
        if call.root.ending != "completed":
            return {}
        target = _written_object(call)
        has_later_call = target in later_objects
        later_objects.add(target)
        if (startup := startup_of(call)) is None and load_observation(conn, call.root.command_id) is None:
            continue
        seen = None if undone_by(conn, call.root) else _current(conn, call, now_ms)
        is_replaced = seen is not None and seen.is_last and has_later_call
        if seen is not None and not is_replaced and (not awaited or (startup and startup.wait_s)):
            found[position] = seen
    return {position: seen for position, seen in found.items() if awaited or not seen.readiness.is_superseded}


def _written_object(call: SagaState) -> tuple[str | None, str | None]:
    """The row has only a hash of an ID that repeats an argument, so two calls may store one ID differently."""
    step = write_step(unsealed_saga(call))
    return step.target_system, step.external_resource_id


def _is_reversed_by_plan(conn: Connection, call: SagaState) -> bool:
    """Whether a later call of its plan has deleted the object, or has created the one that this call deleted."""
    later = [registry.load_saga(conn, each) for each in registry.later_call_ids(conn, call.root)]
    if not later:
        return False
    target = _written_object(call)
    same = [each for each in later if each.root.ending == "completed" and _written_object(each) == target]
    return bool(same) and any(map(_deletes, (call, *same)))


def _deletes(call: SagaState) -> bool:
    checks = (row.receipt for row in unsealed_saga(call).members if row.kind is CommandKind.GATE and row.receipt)
    changes = signed_changes([parse_receipt(receipt).data for receipt in checks]).changes
    return bool(changes) and changes[0].action is ChangeAction.DELETE


def _worst(seen: Mapping[int, Observation]) -> int:
    return min(seen, key=lambda position: (list(_PHRASES).index(seen[position].readiness.state), position))


def _reported(view: CommandView, subject: str, step: str, seen: Observation) -> CommandView:
    readiness = seen.readiness
    if readiness.is_superseded:
        return replace(view.with_notes("A later change has replaced or removed it."), live=False)
    state = readiness.state
    add = view.with_notes if state is ReadinessState.READY else view.with_failures
    view = add(f"{subject} {_PHRASES[state]}.").with_notes(readiness.reason)
    view = replace(
        view,
        readiness=state,
        messages=(*view.messages, *_messages(step, readiness)),
        updated_at_ms=max(view.updated_at_ms, seen.since_ms),
    )
    if state is ReadinessState.READY:
        return view
    is_undo = view.undoes is not None and state is ReadinessState.STUCK
    return replace(
        view,
        live=view.live and state is ReadinessState.PENDING,
        next_action="tell_user",
        next_poll_after_s=_POLL_S if state is ReadinessState.PENDING else view.next_poll_after_s,
        revision_advice="Tell the user why it is stuck." if is_undo else _ADVICE[state],
    )


def _while_waiting(view: CommandView, position: int, seen: Mapping[int, Observation]) -> CommandView:
    readiness = seen[position].readiness
    reason = "" if readiness.state is ReadinessState.READY else readiness.reason
    view = view.with_notes(f"It is waiting for call {position} to become ready.", reason)
    return replace(view, messages=(*view.messages, *_messages(f"call_{position}", readiness)))


def _after_giving_up(view: CommandView, position: int, seen: Observation | None) -> CommandView:
    readiness = seen.readiness if seen else Readiness(ReadinessState.PENDING)
    what = {ReadinessState.REVERTED: "was reverted", ReadinessState.STUCK: "did not become ready"}
    problem = (
        f"Call {position} {what.get(readiness.state, 'did not become ready in time')}. {readiness.reason}".rstrip()
    )
    message = view.message_parts
    view = view.with_message(replace(message, details=(problem, *message.details)))
    view = replace(view, messages=(*_messages(f"call_{position}", readiness), *view.messages))
    if not view.done:
        return view
    view = replace(view, problems=(problem, *view.problems))
    return replace(view, next_action="fix_input", revision_advice=_CORRECT) if view.state == State.FAILED else view


def _with_rollback_readiness(conn: Connection, view: CommandView, now_ms: int) -> CommandView:
    """A rollback stores the earlier state, which does not prove that it works again."""
    calls = view.group.calls if view.group and view.done else ()
    seen = {
        call.position: found
        for call in calls
        if call.undo_command_id and (undo := registry.load_saga(conn, call.undo_command_id)).root.ending == "completed"
        if (found := _current(conn, undo, now_ms)) and not found.readiness.is_superseded
    }
    position = _worst(seen) if seen else 0
    if not position or (readiness := seen[position].readiness).state is ReadinessState.READY:
        return view
    view = view.with_failures(f"The undo of call {position} {_PHRASES[readiness.state]}.").with_notes(readiness.reason)
    view = replace(view, messages=(*view.messages, *_messages(f"call_{position}", readiness)))
    return view if readiness.state is ReadinessState.PENDING else replace(view, next_action="tell_user")


def _messages(step: str, readiness: Readiness) -> tuple[SystemMessage, ...]:
    return (SystemMessage(step=step, code=readiness.state, text=readiness.detail),) if readiness.detail else ()
