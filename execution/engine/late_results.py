"""What a worker learns of its own request is written down, whoever has the saga by then and however long it takes."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from execution.core.apply import settle_answer
from execution.core.command import Attempt, Command, Saga
from execution.core.events import Fact
from execution.core.outcomes import Answer
from execution.core.unit_of_work import UnitOfWork
from execution.engine.leased_saga import WorkerContext
from execution.store.errors import Stale, StoreUnavailable, UnknownCommit
from execution.store.registry import load_saga

_LOG: Final = logging.getLogger("remit.evidence")
EVIDENCE_TRIES: Final = 200
"""How often it is tried to write a late answer down, while the owner writes first or the store does not answer."""
EVIDENCE_PAUSE_S: Final = 3.0
"""How long a store that did not answer is left alone."""


def current_attempt(draft: UnitOfWork, attempt: Attempt, late_s: float | None) -> Attempt:
    """The attempt as it stands now, with what its sender learned about its own lateness."""
    known = next(a for a in draft.saga.attempts if a.attempt_id == attempt.attempt_id)
    if late_s is None:
        return known
    late = replace(known, sent_late=True)
    draft.put_attempt(late)
    body = {"attempt_id": attempt.attempt_id, "after_ms": int(late_s * 1000)}
    draft.note(attempt.command_id, Fact.SENT_LATE, body)
    return late


async def record_late_result(env: WorkerContext, attempt: Attempt, answer: Answer, late_s: float | None) -> None:
    """The saga has another owner, or the store did not answer; what the exchange proved still settles its attempt, and
    the owner must use it."""
    for _ in range(EVIDENCE_TRIES):
        try:
            await _file(env, attempt, answer, late_s)
        except Stale:
            continue
        except (StoreUnavailable, UnknownCommit):
            await asyncio.sleep(EVIDENCE_PAUSE_S)
        else:
            return
    _LOG.error("answer_not_filed", extra={"root_id": attempt.root_id, "command_id": attempt.command_id})


def _after_questions(saga: Saga, attempt: Attempt) -> Iterator[int]:
    """What is told now is told after whatever has been asked about the step, also by a sender whose clock is behind."""
    return (review.opened_at_ms + 1 for review in saga.reviews if review.command_id == attempt.command_id)


async def _file(env: WorkerContext, attempt: Attempt, answer: Answer, late_s: float | None) -> None:
    saga = await env.store.hot(lambda conn: load_saga(conn, attempt.root_id))
    draft = UnitOfWork(saga, actor=env.owner, now_ms=max([env.clock.now_ms(), *_after_questions(saga, attempt)]))
    if not any(a.attempt_id == attempt.attempt_id for a in saga.attempts):
        return
    settle_answer(draft, current_attempt(draft, attempt, late_s), answer, late=True)
    if not draft.touched:
        return
    if saga.root.lease_owner is None:
        draft.set(saga.root.command_id, next_check_at_ms=env.clock.now_ms())
    row: Command = draft.row(attempt.command_id)
    if row.next_check_at_ms is not None:
        draft.set(attempt.command_id, next_check_at_ms=env.clock.now_ms())
    await env.store.commit(draft.unit())


# Former names, kept for compatibility.
file_evidence = record_late_result
known_now = current_attempt
