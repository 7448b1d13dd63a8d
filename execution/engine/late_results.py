"""Records the response to a request after its deadline, after its sender lost the lease, or after a store error."""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from typing import Final

from execution.core.calls.batches import reported_progress
from execution.core.command import Attempt, Command, SagaState
from execution.core.decisions.apply import settle_attempt
from execution.core.decisions.batches import record_batch
from execution.core.events import FactType
from execution.core.outcomes import Lost, WriteOutcome
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.store.commands.registry import load_saga
from execution.store.errors import CommandNotFound, Stale, StoreUnavailable, UnknownCommit

_LOG: Final = logging.getLogger("remit.evidence")
EVIDENCE_TRIES: Final = 200
"""How often to try recording a late result."""
EVIDENCE_PAUSE_S: Final = 3.0
"""The delay after a store error."""
LATE_RESPONSE_S: Final = 600.0
"""How long after its deadline a write's response is still awaited."""


def current_attempt(draft: UnitOfWork, attempt: Attempt, late_s: float | None) -> Attempt:
    """Return the attempt's current row, marked as sent late if `late_s` is given."""
    known = next(a for a in draft.saga.attempts if a.attempt_id == attempt.attempt_id)
    if late_s is None:
        return known
    late = replace(known, sent_late=True)
    draft.put_attempt(late)
    body = {"attempt_id": attempt.attempt_id, "after_ms": int(late_s * 1000)}
    draft.note(attempt.command_id, FactType.SENT_LATE, body)
    return late


async def record_late_result(env: WorkerContext, attempt: Attempt, answer: WriteOutcome, late_s: float | None) -> None:
    """Settle the attempt without holding the lease. The saga's owner acts on the result."""
    for _ in range(EVIDENCE_TRIES):
        try:
            await _commit_late_result(env, attempt, answer, late_s)
        except Stale:
            continue
        except CommandNotFound:  # a restore lost the command
            break
        except StoreUnavailable, UnknownCommit:
            await asyncio.sleep(EVIDENCE_PAUSE_S)
        else:
            return
    _LOG.error("answer_not_filed", extra={"root_id": attempt.root_id, "command_id": attempt.command_id})


def await_late_response(env: WorkerContext, attempt: Attempt, answer: WriteOutcome) -> None:
    """If the response can still arrive, wait for it in the background. It then settles the attempt and its review."""

    async def record(pending: Callable[[float], Awaitable[WriteOutcome]]) -> None:
        try:
            async with asyncio.timeout(LATE_RESPONSE_S):  # this cancels the call
                late = await env.performer.response(pending, attempt.deadline_s + 2 * LATE_RESPONSE_S)
        except TimeoutError:
            return
        if not isinstance(late, Lost) or late.message:
            await record_late_result(env, attempt, late, None)

    if isinstance(answer, Lost) and answer.pending:
        task = asyncio.create_task(record(answer.pending), name=f"remit-late-{attempt.attempt_id}")
        env.late_responses.add(task)
        task.add_done_callback(env.late_responses.discard)


def _times_after_reviews(saga: SagaState, attempt: Attempt) -> Iterator[int]:
    """Yield times that order the result after the step's reviews, even if this worker's clock is behind."""
    return (review.opened_at_ms + 1 for review in saga.reviews if review.command_id == attempt.command_id)


async def _commit_late_result(env: WorkerContext, attempt: Attempt, answer: WriteOutcome, late_s: float | None) -> None:
    saga = await env.store.hot(lambda conn: load_saga(conn, attempt.root_id))
    draft = UnitOfWork(saga, actor=env.owner, now_ms=max([env.clock.now_ms(), *_times_after_reviews(saga, attempt)]))
    if not any(a.attempt_id == attempt.attempt_id for a in saga.attempts):
        return
    if (batch := reported_progress(answer)) is not None:
        record_batch(draft, current_attempt(draft, attempt, late_s), batch, late=True)
    else:
        settle_attempt(draft, current_attempt(draft, attempt, late_s), answer, late=True)
    if not draft.has_events:
        return
    if saga.root.lease_owner is None:
        draft.set(saga.root.command_id, next_check_at_ms=env.clock.now_ms())
    row: Command = draft.row(attempt.command_id)
    if row.next_check_at_ms is not None:
        draft.set(attempt.command_id, next_check_at_ms=env.clock.now_ms())
    await env.store.commit(draft.unit())
