"""Schedules rechecks of steps with open attempts, to detect writes that landed late.

A recheck runs once after the saga ends, and at growing intervals while it waits. A duplicate is thus found before
anyone approves one of the two objects. A pivot that was given up without a response is rechecked for longer, because a
system that overruns its declared time limit would leave that effect without the steps before it.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.calls.batches import is_batch
from execution.core.command import Attempt, Command, SagaState
from execution.core.decisions.duplicates import must_keep_own_object
from execution.core.next_action import DecisionContext, Next, Wait, Watch, earliest, open_review
from execution.core.states import AttemptCause, AttemptSettlement, Blocker, EffectClass, ReviewKind, State
from execution.core.unit_of_work import UnitOfWork

PIVOT_RECHECK_FIRST_MS: Final = 60_000
PIVOT_RECHECK_LAST_MS: Final = 3_600_000


def recheck_finished_saga(draft: UnitOfWork, at: DecisionContext) -> Next:
    """Recheck an ended saga and free its locks once all attempts are settled. Unknown quiescence opens a review."""
    for row in draft.saga.members:
        if not draft.saga.open_attempts(row.command_id):
            continue
        is_settled = _landed_idempotently(draft.saga, row) and not at.shared(row.command_id)
        if is_settled or _is_harmless_preparation(draft.saga, row):
            settle_quiescent_attempts(draft, row.command_id)
    doubtful = [row for row in draft.saga.members if draft.saga.open_attempts(row.command_id)]
    if not doubtful:
        draft.free_locks()
        return _recheck_failed_pivot(draft, at)
    times = {row.command_id: _recheck_due_ms(at.quiet_at_ms.get(row.command_id, at.now_ms), row) for row in doubtful}
    for command_id, time in times.items():
        if time is None:
            facts = {"code": ErrorCode.QUIESCENCE_UNKNOWN, "attempts": len(draft.saga.open_attempts(command_id))}
            open_review(draft, command_id, ReviewKind.LATE_FACT, facts, at)
            draft.block(Blocker.FINDING_OPEN)
    return _recheck_or_wait(times, at)


def failed_pivot(saga: SagaState) -> Command | None:
    """Return the pivot if it failed after a request may have reached its system."""
    pivot = next((row for row in saga.members if row.effect_class is EffectClass.PIVOT), None)
    if pivot is None or pivot.state is not State.FAILED:
        return None
    return (
        pivot if any(a.settlement is not AttemptSettlement.UNSENT for a in saga.attempts_of(pivot.command_id)) else None
    )


def _recheck_failed_pivot(draft: UnitOfWork, at: DecisionContext) -> Next:
    """Recheck at doubling intervals until something is reported or the time is up. This holds no lock."""
    saga, ended_ms = draft.saga, draft.root.completed_at_ms or 0
    pivot = failed_pivot(saga)
    if pivot is None or not at.rechecked(pivot.command_id):
        return Wait(until_ms=None)
    due_ms, last_ms = pivot.next_check_at_ms, ended_ms + PIVOT_RECHECK_LAST_MS
    unanswered = any(a.settlement is AttemptSettlement.QUIET for a in saga.attempts_of(pivot.command_id))
    reported = any(r.command_id == pivot.command_id and r.opened_at_ms >= ended_ms for r in saga.reviews)
    if due_ms is None and unanswered and not reported and at.now_ms < last_ms:
        due_ms = min(last_ms, at.now_ms + max(PIVOT_RECHECK_FIRST_MS, at.now_ms - ended_ms))
        draft.set(pivot.command_id, next_check_at_ms=due_ms)
    return _recheck_or_wait({pivot.command_id: due_ms}, at)


def _landed_idempotently(saga: SagaState, row: Command) -> bool:
    """Whether an idempotent resend landed, so that earlier attempts can no longer change anything."""
    again = (a for a in saga.attempts_of(row.command_id) if a.cause is AttemptCause.REPEAT_BY_KEY and not is_batch(a))
    beside = any(attempt.receipt for attempt in saga.open_attempts(row.command_id))
    return (
        saga.root.state is State.SUCCESS and not beside and any(a.settlement is AttemptSettlement.LANDED for a in again)
    )


def _is_harmless_preparation(saga: SagaState, row: Command) -> bool:
    """Only a harmless step is RETRYABLE before the pivot. It does not matter whether its earlier attempts arrive."""
    if row.effect_class is not EffectClass.RETRYABLE or row.state is not State.SUCCESS:
        return False
    return any(each.effect_class is EffectClass.PIVOT and each.position > row.position for each in saga.members)


def settle_quiescent_attempts(draft: UnitOfWork, command_id: str) -> None:
    """Settle the step's open attempts."""
    for attempt in draft.saga.open_attempts(command_id):
        settlement = AttemptSettlement.LANDED if attempt.receipt else AttemptSettlement.QUIET
        draft.put_attempt(replace(attempt, settlement=settlement, settled_at_ms=draft.now_ms))


def recheck_waiting_saga(draft: UnitOfWork, at: DecisionContext) -> Next:
    """Recheck a waiting saga. Its attempts stay open, because a write may arrive later still."""
    return _recheck_or_wait(recheck_times(draft.saga, at.quiet_at_ms), at)


def recheck_times(saga: SagaState, quiet_at_ms: Mapping[str, int | None]) -> dict[str, int]:
    """Return when to recheck each step of a running saga. See `DecisionContext` for `quiet_at_ms`."""
    if saga.root.state is not State.RUNNING or saga.root.ending is not None:
        return {}
    found: dict[str, int] = {}
    for row in saga.members:
        doubts = saga.open_attempts(row.command_id) if row.effect_class is EffectClass.COMPENSABLE else ()
        quiet = [attempt.quiet_ms for attempt in doubts]
        if not doubts or not must_keep_own_object(row) or None in quiet:
            continue
        since = row.next_check_at_ms or next_recheck_ms(doubts, row.completed_at_ms or 0)
        found[row.command_id] = max(since, quiet_at_ms.get(row.command_id) or 0, *(time or 0 for time in quiet))
    return found


def next_recheck_ms(doubts: tuple[Attempt, ...], counted_ms: int) -> int:
    """Return the time of the next recheck, which doubles the time since the first attempt."""
    return counted_ms + max(counted_ms - min(attempt.fenced_at_ms for attempt in doubts), 0)


def _recheck_or_wait(times: Mapping[str, int | None], at: DecisionContext) -> Next:
    ready = tuple(command_id for command_id, time in times.items() if time is not None and time <= at.now_ms)
    return Watch(command_ids=ready) if ready else Wait(until_ms=earliest(list(times.values())))


def _recheck_due_ms(quiet_at_ms: int | None, row: Command) -> int | None:
    """Return the time of quiescence, or of the retry if the last lookup failed."""
    again_ms = row.next_check_at_ms if row.look_count else None
    return None if quiet_at_ms is None else max(quiet_at_ms, again_ms or 0)
