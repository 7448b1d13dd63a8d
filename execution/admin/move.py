"""Undoes the precautions for a restored journal once an operator confirms that it was only moved.

`execution.engine.after_restore` gives every unfinished step a placeholder attempt, which stands for whatever the lost
history may have sent. If no history was lost, the placeholders were never sent. Real attempts are left alone: a write
that was in flight before the move is reconciled as usual.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core import nested
from execution.core.attempt_evidence import landed_receipt
from execution.core.calls.batches import is_batch
from execution.core.command import Attempt, Command, SagaState
from execution.core.events import FactType
from execution.core.next_action import NOTED, close_reviews
from execution.core.plans.groups import is_awaiting_restore_review
from execution.core.root_kinds import Kind
from execution.core.states import AttemptCause, AttemptSettlement, EffectClass, Phase, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.ports import Clock
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.errors import Stale
from execution.store.writer import Store

MOVE_CONFIRMED: Final = ErrorCode.MOVE_CONFIRMED
PAGE: Final = 200
TRIES: Final = 20
_BACK_TO_QUEUE: Final = {
    State.OUTCOME_UNKNOWN: Trigger.PROBING,
    State.RECONCILING: Trigger.PERSON_NEEDED,
    State.NEEDS_REVIEW: Trigger.RULED_CONTINUE,
    State.RETRY_PENDING: Trigger.DUE,
}


def commands_affected_by_move(conn: Connection, incarnation: str) -> tuple[list[str], list[str]]:
    """Return the commands that have open placeholders, and those whose pivot another copy carried out.

    Plans come first, which is the order in which to resume them: a call may write only while its plan is running.
    """
    waiting: list[Command] = []
    ran_elsewhere = []
    # A command can finish before the confirmation, if a lookup finds its write. Its placeholder then opens a review.
    finished = (root for root in _roots(conn, registry.RootFilter(blocked=True)) if root.is_terminal)
    for root in (*_roots(conn, registry.RootFilter(unfinished=True)), *finished):
        saga = registry.load_saga(conn, root.command_id)
        if _open_placeholders(saga, incarnation) or is_awaiting_restore_review(saga):
            waiting.append(root)
        elif root.is_terminal:
            continue
        if any(_is_adopted_pivot(saga, row, incarnation) for row in saga.members):
            ran_elsewhere.append(root.command_id)
    waiting.sort(key=lambda root: root.saga_kind is not Kind.PLAN)
    return [root.command_id for root in waiting], ran_elsewhere


def _roots(conn: Connection, wanted: registry.RootFilter) -> Iterator[Command]:
    after: registry.PageCursor | None = None
    while True:
        roots, after = registry.page_of_roots(conn, wanted, limit=PAGE, after=after)
        yield from roots
        if after is None:
            return


async def resume_after_move(store: Store, clock: Clock, root_id: str, *, incarnation: str, operator: str) -> None:
    """Return one command to where it was before the move. Safe to repeat, and safe while workers run."""
    for _ in range(TRIES):
        saga = await store.hot(lambda conn: registry.load_saga(conn, root_id))
        work = UnitOfWork(saga, actor=operator, now_ms=clock.now_ms())
        for attempt in _open_placeholders(saga, incarnation):
            work.put_attempt(
                replace(attempt, settlement=AttemptSettlement.UNSENT, settled_at_ms=work.now_ms, code=MOVE_CONFIRMED)
            )
            body = {"attempt_id": attempt.attempt_id, "number": attempt.number, "code": MOVE_CONFIRMED}
            work.note(attempt.command_id, FactType.ATTEMPT_UNSENT, body)
            if attempt.number == len(saga.attempts_of(attempt.command_id)):  # nothing was sent since the move
                _resume_step(work, work.row(attempt.command_id))
        if is_awaiting_restore_review(saga):
            close_reviews(work, root_id, MOVE_CONFIRMED)
        # A new epoch keeps a worker from committing a lookup that it began before the confirmation.
        work.set(
            root_id,
            lease_epoch=saga.root.lease_epoch + 1,
            lease_owner=None,
            lease_until_ms=None,
            next_check_at_ms=work.now_ms,
        )
        try:
            await store.commit(work.unit())
        except Stale:
            continue
        return
    raise Stale(f"{root_id} kept changing while it was being resumed", "run `remit confirm-move` again")


def _resume_step(work: UnitOfWork, row: Command) -> None:
    step_id, body = row.command_id, {"code": MOVE_CONFIRMED}
    findings = (r for r in work.saga.reviews if r.command_id == step_id and r.kind in NOTED)
    causes = {r.cause for r in work.saga.reviews if r.command_id == step_id and r.closed_at_ms is None}
    # A real attempt without a limit opens it again.
    if work.root.is_terminal and causes == {ErrorCode.QUIESCENCE_UNKNOWN}:
        close_reviews(work, step_id, MOVE_CONFIRMED)
    if row.is_terminal or any(review.closed_at_ms is None for review in findings):
        return
    if row.state is State.NEEDS_REVIEW:
        close_reviews(work, step_id, MOVE_CONFIRMED)
        if work.root.state is State.NEEDS_REVIEW:
            work.move(row.root_id, Trigger.RULED_COMPENSATE, body)
    work.set(step_id, look_count=0, claim_count=row.attempt_count, next_check_at_ms=work.now_ms)
    if work.saga.open_attempts(step_id) or landed_receipt(work.saga, row) is not None:
        if row.state is State.NEEDS_REVIEW:
            work.move(step_id, Trigger.ANSWERED_LATE, body)
        return
    while (trigger := _BACK_TO_QUEUE.get(work.row(step_id).state)) is not None:
        work.move(step_id, trigger, body)
    work.set(step_id, next_check_at_ms=None, next_retry_at_ms=None, error_class=None, error_code=None)
    if row.effect_class is EffectClass.PIVOT and work.root.phase is Phase.POST_PIVOT:
        work.phase(Phase.PRE_PIVOT)
        if any(nested.blocks_pivot(work.saga, step) and step.position < row.position for step in work.saga.members):
            work.set(row.root_id, ending=work.root.ending or "abandoned")  # the pivot cannot follow an abandoned step


def _is_recovery_placeholder_attempt(attempt: Attempt, incarnation: str) -> bool:
    return attempt.cause is AttemptCause.RECOVERY and attempt.incarnation == incarnation


def _open_placeholders(saga: SagaState, incarnation: str) -> list[Attempt]:
    return [
        a
        for a in saga.attempts
        if _is_recovery_placeholder_attempt(a, incarnation) and a.settlement is AttemptSettlement.OPEN
    ]


def _is_adopted_pivot(saga: SagaState, row: Command, incarnation: str) -> bool:
    attempts = saga.effective_attempts(row.command_id)
    if any(is_batch(attempt) and _is_recovery_placeholder_attempt(attempt, incarnation) for attempt in attempts):
        return True
    done = row.effect_class is EffectClass.PIVOT and row.state is State.SUCCESS
    return (
        done and bool(attempts) and all(_is_recovery_placeholder_attempt(attempt, incarnation) for attempt in attempts)
    )
