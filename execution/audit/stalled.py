"""Find stalled work from the journal alone: forgotten reviews, unfinished compensations and stuck commands."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from itertools import islice
from typing import Final

from execution.audit.effects import about
from execution.audit.report import Finding, Kind, Wanted
from execution.core.command import Command, Saga
from execution.core.events import Fact
from execution.core.states import Blocker, CompensationState, State
from execution.policy.signed_acts import TAKING
from execution.store import acts, journal, pending, registry
from execution.store.connection import Connection
from execution.views.status import view_of

STILL_MAX: Final = 2_000
"""The maximum number of reviews, and of stalled commands, reported at once, oldest first."""
BATCH: Final = 200
_TOUCHED: Final = (Fact.REVIEW_ASSIGNED, Fact.RULED)
_HALF_DONE: Final = frozenset(
    {CompensationState.PENDING, CompensationState.RUNNING, CompensationState.UNKNOWN, CompensationState.FAILED}
)
_OWN_TIME: Final = frozenset({Blocker.SCHEDULED, Blocker.LOCKED})
"""Blockers that explain a wait for a time or for other work, so the command is not stuck."""


def forgotten(conn: Connection, wanted: Wanted, now_ms: int, known: Collection[tuple[str, int]]) -> tuple[Finding, ...]:
    """Find forgotten reviews and stalled commands in one snapshot. `known` lists this release's definitions."""
    return (*_questions(conn, wanted, now_ms), *islice(_unfinished(conn, wanted, now_ms, known), STILL_MAX))


def _questions(conn: Connection, wanted: Wanted, now_ms: int) -> Iterator[Finding]:
    until_ms = now_ms - int(wanted.review_old_s * 1000)
    old = pending.Filter(tenant=wanted.tenant, root_id=wanted.command_id, opened_until_ms=until_ms)
    for question in pending.open_questions(conn, old, STILL_MAX).questions:
        review = question.review
        taken_ms = acts.newest_ms(conn, (review.review_id,), TAKING)
        touched = max(review.opened_at_ms, taken_ms, journal.last_ms(conn, (review.command_id,), _TOUCHED) or 0)
        idle_s = (now_ms - touched) / 1000
        if idle_s >= wanted.review_old_s:
            yield Finding(
                kind=Kind.REVIEW_FORGOTTEN,
                code=review.kind.value.lower(),
                command_id=review.root_id or None,
                step=question.step,
                about=question.about,
                facts={"owner": review.owner, "idle_s": int(idle_s)},
                review_id=review.review_id,
            )


def _unfinished(conn: Connection, wanted: Wanted, now_ms: int, known: Collection[tuple[str, int]]) -> Iterator[Finding]:
    due_before_ms, after = now_ms - int(wanted.stuck_s * 1000), ""
    while root_ids := registry.standing_still(conn, wanted.tenant, due_before_ms, known, after, BATCH):
        for root_id in root_ids:
            if wanted.command_id in (None, root_id):
                found = _standing_still(conn, registry.load_saga(conn, root_id), wanted, now_ms, known)
                yield from (found,) if found is not None else ()
        after = root_ids[-1]


def _standing_still(
    conn: Connection, saga: Saga, wanted: Wanted, now_ms: int, known: Collection[tuple[str, int]]
) -> Finding | None:
    root = saga.root
    members = (root.command_id, *(row.command_id for row in saga.members))
    idle_s = (now_ms - (journal.last_ms(conn, members) or root.created_at_ms)) / 1000
    if idle_s < wanted.stuck_s:
        return None
    half_done = {row.command_type: row.compensation_state.value for row in saga.members if _half_done(row)}
    facts: dict[str, object] = {"idle_s": int(idle_s)}
    if half_done and root.state in (State.COMPENSATING, State.NEEDS_REVIEW):
        return _finding(saga, Kind.COMPENSATION_UNFINISHED, "unwinding_stands_still", facts | {"steps": half_done})
    code = _stuck(saga, wanted, now_ms, known)
    return None if code is None else _finding(saga, Kind.STUCK, code, facts)


def _half_done(row: Command) -> bool:
    return row.compensation_state in _HALF_DONE


def _stuck(saga: Saga, wanted: Wanted, now_ms: int, known: Collection[tuple[str, int]]) -> str | None:
    """Return why a command with no review and nothing to wait for is not progressing, or None."""
    root = saga.root
    waiting = view_of(saga).waiting_for
    if (waiting is not None and waiting.needs_person) or root.blocked_by & _OWN_TIME:
        return None
    if (root.command_type, root.definition_version) not in known:
        return "definition_missing"
    if root.next_check_at_ms is None:
        return "nothing_is_due"
    return "due_and_not_done" if now_ms - root.next_check_at_ms > wanted.stuck_s * 1000 else None


def _finding(saga: Saga, kind: Kind, code: str, facts: Mapping[str, object]) -> Finding:
    asked = next((review.review_id for review in saga.reviews if review.closed_at_ms is None), None)
    return Finding(
        kind=kind,
        code=code,
        command_id=saga.root.command_id,
        step=saga.root.command_type,
        about=about(saga),
        facts=facts,
        known=asked is not None,
        review_id=asked,
    )
