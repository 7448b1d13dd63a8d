"""Isolates and then quarantines commands that keep crashing workers.

A crash counts against every saga that the worker was running, because the cause is unknown. After `ISOLATE_AFTER`
crashes a saga runs alone in its worker. Healthy sagas then make progress, and only one that keeps crashing alone
reaches `claims_max` and goes to review.

Claims of steps are counted in `core.next_action.begin_dispatch`. Crashes during gates, lookups, rechecks and rulings
are counted here by the worker that takes over. The counts are stored, so they survive restarts.
"""

import math
from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from execution.core.attempt_evidence import landed_receipt
from execution.core.command import Command, Review, SagaState
from execution.core.decisions.recheck import recheck_times
from execution.core.events import FactType
from execution.core.next_action import UNSTARTED, DecisionContext, open_review, reject_ruling
from execution.core.states import AttemptSettlement, Blocker, CommandKind, EffectClass, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork

CODE: Final = "claimed_too_often"
ISOLATE_AFTER: Final = 3
"""Claims without progress after which a saga runs alone."""


class NeedsIsolation(Exception):
    """The saga may be crashing workers and must be claimed again while nothing else runs."""


def is_crash_suspect(saga: SagaState, claims_max: int) -> bool:
    """Whether the saga was present at enough crashes that it runs alone from now on."""
    in_review = {review.command_id for review in saga.reviews if review.closed_at_ms is None}
    rows = (saga.root, *(row for row in saga.members if not row.is_terminal or row.command_id in in_review))
    return any(row.claim_count - row.attempt_count >= min(ISOLATE_AFTER, claims_max - 1) for row in rows)


def count_crash(draft: UnitOfWork, left: SagaState, at: DecisionContext) -> None:
    """Count a crash against whatever was in progress in `left`. `draft` is the takeover's commit."""
    counted = _steps_due_for_recheck(left, draft.now_ms)
    for row in left.members:
        if row.kind is CommandKind.GATE and row.state is State.RUNNING:
            if not counted and _exceeds_crash_limit(draft, row, at):
                draft.move(row.command_id, Trigger.REFUSED, {"code": CODE})
                draft.move(row.command_id, Trigger.PERSON_NEEDED)
                open_review(draft, row.command_id, ReviewKind.POISON, _quarantine_facts(draft, row), at)
        elif _was_requesting_approval(left, row):
            draft.set(row.command_id, claim_count=row.claim_count + 1)
        elif _was_being_looked_up(left, row) and _exceeds_crash_limit(draft, row, at):
            _stop_reconciling(draft, row, at)
    if counted and _exceeds_crash_limit(draft, left.root, at):
        _stop_rechecking(draft, counted, at)


def refuse_ruling(draft: UnitOfWork, review: Review, at: DecisionContext) -> bool:
    """Reject the ruling and return True if applying it has crashed too many workers. The review stays open."""
    row = draft.row(review.command_id)
    if not _exceeds_crash_limit(draft, row, at):
        return False
    reject_ruling(draft, review, CODE, before=row.state)
    draft.set(row.command_id, claim_count=row.attempt_count)
    return True


def _exceeds_crash_limit(draft: UnitOfWork, row: Command, at: DecisionContext) -> bool:
    """Count one crash and return whether the limit is exceeded. Claims that led to an attempt do not count."""
    lost = draft.row(row.command_id).claim_count + 1
    draft.set(row.command_id, claim_count=lost)
    return lost - row.attempt_count > at.claims_max


def _quarantine_facts(draft: UnitOfWork, row: Command) -> dict[str, Any]:
    return {"code": CODE, "claims": draft.row(row.command_id).claim_count}


def _was_being_looked_up(left: SagaState, row: Command) -> bool:
    verified = row.state is State.RUNNING and landed_receipt(left, row) is not None
    return row.kind is not CommandKind.GATE and (row.state is State.RECONCILING or verified)


def _was_requesting_approval(left: SagaState, row: Command) -> bool:
    """Whether the worker was requesting a new approval for the pivot. `core.progress` enforces that limit."""
    earlier = (other for other in left.members if other.position < row.position)
    turn = row.effect_class is EffectClass.PIVOT and row.state in UNSTARTED
    return turn and left.approval_pending_or_given() is None and all(o.state is State.SUCCESS for o in earlier)


def _steps_due_for_recheck(left: SagaState, now_ms: int) -> tuple[str, ...]:
    """Return the steps whose recheck was due, by the store's clock."""
    if left.root.is_terminal:
        return tuple(row.command_id for row in left.members)
    return tuple(command_id for command_id, time in recheck_times(left, {}).items() if time <= now_ms)


def _stop_reconciling(draft: UnitOfWork, row: Command, at: DecisionContext) -> None:
    if row.state is State.RUNNING:
        draft.move(row.command_id, Trigger.OUTCOME_LOST, {"code": CODE})
    draft.move(row.command_id, Trigger.PROBING)
    draft.move(row.command_id, Trigger.PERSON_NEEDED, {"code": CODE})
    open_review(draft, row.command_id, ReviewKind.OUTCOME_UNKNOWN, _quarantine_facts(draft, row), at)
    draft.set(row.command_id, claim_count=row.attempt_count, next_check_at_ms=None)


def _stop_rechecking(draft: UnitOfWork, counted: Iterable[str], at: DecisionContext) -> None:
    """Give up rechecking these steps: settle their attempts and open a review."""
    facts = _quarantine_facts(draft, draft.root)
    for command_id in counted:
        quiet = [a for a in draft.saga.open_attempts(command_id) if (a.quiet_ms or math.inf) <= draft.now_ms]
        if not quiet:
            continue
        for attempt in quiet:
            code = attempt.code or CODE  # an attempt's own error says whether it counted against the retry limit
            draft.put_attempt(
                replace(attempt, settlement=AttemptSettlement.QUIET, settled_at_ms=draft.now_ms, code=code)
            )
        draft.note(command_id, FactType.FINDING_ADDED, {"kind": ReviewKind.LATE_FACT, **facts})
        open_review(draft, command_id, ReviewKind.LATE_FACT, facts, at)
        draft.set(command_id, next_check_at_ms=None, look_count=0)
        draft.block(Blocker.FINDING_OPEN)
    draft.set(draft.root.command_id, claim_count=0)
