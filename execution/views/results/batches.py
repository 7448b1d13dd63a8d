"""The status of a write in batches: how far it has come, how long it has left, and why it stopped."""

import math
from dataclasses import replace
from itertools import pairwise
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import (
    Progress,
    has_left_some_for_later,
    has_stopped_early,
    is_batch,
    progress_in,
    recorded_progress,
    runs_in_batches,
    shortfall_of,
)
from execution.core.command import Attempt, SagaState, parse_receipt
from execution.core.plans.groups import PARTLY_DONE
from execution.core.states import IN_DOUBT, Blocker, EffectClass, State
from execution.proposal import CommandView, ProgressView, StatusMessage
from execution.store.commands.registry import load_saga
from execution.store.connection import Connection
from execution.store.objects.undone import is_whole_undo, undos_of
from execution.text.phrases import phrase, with_review_hint
from execution.views.ending import describe_run, ending_sentences
from execution.views.results.read_back import was_stored_differently

_MEASURED_BATCHES: Final = 20
_GAP_MS_MAX: Final = 2_000
"""A longer time between two batches was a pause, and says nothing about the speed."""
_INTERRUPTED_MS: Final = 15_000
"""A batch takes a few seconds at most. If the next one ends this much later, the time includes a crash or an outage."""
_STALLED_MS: Final = 60_000
_POLL_S_MAX: Final = 30.0
_ADVICE: Final = (
    "Ask the user whether to undo it or to finish it. To finish it, propose a change of only the rest, because a "
    "repeat would start again from the beginning."
)
_CAUSES: Final = {
    ErrorCode.ALREADY_UNDONE: "An undo that the restored journal lacks has reversed some or all of that.",
    **ending_sentences("cancelled", "revoked", "abandoned"),
    "approval_expired": "Its approval ended, and nobody renewed it.",
}


def with_batch_status(view: CommandView, saga: SagaState, now_ms: int) -> CommandView:
    """Describe a write that has begun and has not made its last batch."""
    progress = recorded_progress(saga)
    if progress is None or (saga.root.is_terminal and not has_stopped_early(saga.root)):
        return view
    is_stalled = now_ms - saga.attempts[-1].fenced_at_ms > _STALLED_MS
    if is_stalled or (view.waiting_for and view.waiting_for.system):
        # What held up the last recorded batch does not explain why no later one was recorded.
        progress = replace(progress, waiting_for="")
    is_moving = view.state == State.RUNNING and not (is_stalled or view.blockers or view.ending or progress.waiting_for)
    shown = ProgressView(
        done=progress.done,
        total=max(progress.total, progress.done),
        unit=progress.unit,
        seconds_left=_seconds_left(saga, progress) if is_moving else None,
    )
    view = replace(view, progress=shown, live=False)
    if progress.done:
        direction = "none" if saga.root.is_terminal else "forward"
        view = replace(view, answers=replace(view.answers, executed="partly", direction=direction))
    if saga.root.is_terminal:
        return _stopped(view, saga, shown)
    activity = _activity(view, progress, shown)
    is_sending = any(saga.open_attempts(step.command_id) for step in saga.members)
    if view.state == Blocker.HELD and view.ending is None and is_sending:
        activity = "It pauses after the current batch."
    view = view.with_message(StatusMessage(f"runs in batches, and has done {describe_count(shown)}", activity=activity))
    poll_s = max(view.next_poll_after_s, min((shown.seconds_left or 0) / 2, _POLL_S_MAX))
    return replace(view, next_poll_after_s=poll_s)


def with_shortfall(view: CommandView, saga: SagaState) -> CommandView:
    """Lead with what a write that ran to its end has left out."""
    shortfall = shortfall_of(saga)
    if shortfall is None or saga.root.state is not State.SUCCESS or has_stopped_early(saga.root) or view.undone_by:
        return view
    answers = replace(view.answers, executed="no" if shortfall.is_total else "partly")
    return replace(
        view.with_outcome(shortfall.outcome),
        live=False,
        verified_at_ms=None,
        answers=answers,
        next_action="tell_user",
        revision_advice=shortfall.advice or None,
    )


def with_partial_undos(conn: Connection, view: CommandView, saga: SagaState) -> CommandView:
    """Say so if an undo in batches has reversed only a part of the command."""
    if not saga.root.is_terminal or view.undoes or not runs_in_batches(saga):
        return view
    undos = [load_saga(conn, each.command_id) for each in undos_of(conn, saga.root)]
    if view.undone_by:
        finished = [undo for undo in undos if is_whole_undo(undo.root)]
        if finished and has_left_some_for_later(finished[-1]):
            outcome = f"{describe_run(view)}, and was partly undone later"
            view = replace(view.with_outcome(outcome, "Another undo can try the rest."), is_partly_undone=True)
        partial = [undo for undo in finished[-1:] if was_stored_differently(undo)]
        sentence = "The undo {} did not restore everything, and its result says what it left."
    else:
        partial = [undo for undo in undos if (progress := recorded_progress(undo)) and progress.done]
        sentence = "The undo {} has reversed a part of it."
        view = replace(view, is_partly_undone=bool(partial))
    said = [sentence.format(undo.root.command_id) for undo in partial]
    return replace(view, live=False, warnings=(*view.warnings, *said)) if said else view


def describe_count(progress: ProgressView) -> str:
    """Return text such as `12,000 of 274,000 rows`."""
    return f"{progress.done:,} of {progress.total:,} {progress.unit}"


def _describe_time_left(seconds: int) -> str:
    """Return text such as `About 3 minutes are left.`"""
    if seconds < 100:
        return f"About {max(seconds, 2)} seconds are left."
    if seconds < 100 * 60:
        return f"About {round(seconds / 60)} minutes are left."
    return f"About {round(seconds / 3600)} hours are left."


def _activity(view: CommandView, progress: Progress, shown: ProgressView) -> str:
    if view.state in IN_DOUBT:
        return "Remit is checking whether one more batch was written."
    if view.state == State.NEEDS_REVIEW:
        return with_review_hint("An administrator must review it")
    if view.ending is not None:
        return "It stops after the current batch."
    if view.state == Blocker.HELD:
        return "It is paused."
    if shown.seconds_left is not None:
        return _describe_time_left(shown.seconds_left)
    if progress.waiting_for and view.state == State.RUNNING:
        return f"It is waiting for {progress.waiting_for}."
    return phrase("It is waiting for {what}.", what=view.waiting_for.what) if view.waiting_for else ""


def _stopped(view: CommandView, saga: SagaState, shown: ProgressView) -> CommandView:
    code = next(row.error_code for row in saga.members if row.effect_class is EffectClass.PIVOT) or ""
    cause = _CAUSES.get(code, f"The next batch failed with the error {code}, and was rolled back.")
    if code.startswith("rejected"):
        cause = "An approver rejected it."
    remains = "The finished batches stay in effect."
    advice = None if view.undoes or view.undone_by else _ADVICE
    if code == ErrorCode.ALREADY_UNDONE:
        remains = "Another undo reverses whatever is left."
        advice = None
    if saga.root.is_undo:
        remains = "Another undo of the same command continues from there."
    elif view.undone_by:
        remains = "That part was undone later."
    view = view.with_outcome(f"stopped after {describe_count(shown)}", cause, remains)
    return replace(
        view,
        state=PARTLY_DONE,
        error_code=code,
        verified=None,
        revision_advice=advice,
        steps=(*view.steps[:-1], replace(view.steps[-1], state=PARTLY_DONE)),
    )


def _seconds_left(saga: SagaState, progress: Progress) -> int | None:
    recent = [each for each in saga.attempts[-_MEASURED_BATCHES:] if is_batch(each)]
    elapsed_ms = 0
    done = 0
    for earlier, later in pairwise(recent):
        gap_ms = later.fenced_at_ms - (earlier.settled_at_ms or 0)
        batch_ms = (later.settled_at_ms or 0) - later.fenced_at_ms
        if gap_ms + batch_ms < _INTERRUPTED_MS:
            elapsed_ms += min(gap_ms, _GAP_MS_MAX) + batch_ms
            done += _done_after(later) - _done_after(earlier)
    if done <= 0:
        return None
    remaining = max(progress.total - progress.done, 0)
    return math.ceil(remaining * max(elapsed_ms, 0) / 1000 / done)


def _done_after(batch: Attempt) -> int:
    progress = progress_in(parse_receipt(batch.receipt or ""))
    return progress.done if progress else 0
