"""Find stalled work from the journal alone: forgotten reviews, unfinished compensations and stuck commands."""

from collections.abc import Collection, Iterator, Mapping
from itertools import islice
from typing import Final

from execution.audit.effects import describe_object
from execution.audit.report import AuditFinding, AuditScope, FindingKind
from execution.core.command import Command, SagaState
from execution.core.events import FactType
from execution.core.next_action import NO_WORKER
from execution.core.states import Blocker, CompensationState, State
from execution.policy.signed_acts import TAKING
from execution.store.approvals import pending
from execution.store.commands import acts, journal, registry
from execution.store.connection import Connection
from execution.store.fleet import workers
from execution.views.status import build_status

STILL_MAX: Final = 2_000
"""The maximum number of reviews, and of stalled commands, reported at once, oldest first."""
BATCH: Final = 200
_TOUCHED: Final = (FactType.REVIEW_ASSIGNED, FactType.RULED)
_HALF_DONE: Final = frozenset(
    {CompensationState.PENDING, CompensationState.RUNNING, CompensationState.UNKNOWN, CompensationState.FAILED}
)
_OWN_TIME: Final = frozenset({Blocker.SCHEDULED, Blocker.LOCKED, Blocker.AWAITING_TURN})
"""Blockers that explain a wait for a time or for other work, so the command is not stuck."""


def find_stalled_work(
    conn: Connection, wanted: AuditScope, now_ms: int, known: Collection[tuple[str, int]]
) -> tuple[AuditFinding, ...]:
    """Find forgotten reviews and stalled commands in one snapshot. `known` lists this release's definitions."""
    return (*_overdue_reviews(conn, wanted, now_ms), *islice(_stalled_commands(conn, wanted, now_ms, known), STILL_MAX))


def _overdue_reviews(conn: Connection, wanted: AuditScope, now_ms: int) -> Iterator[AuditFinding]:
    until_ms = now_ms - int(wanted.review_old_s * 1000)
    old = pending.ReviewFilter(tenant=wanted.tenant, root_id=wanted.command_id, opened_until_ms=until_ms)
    for question in pending.open_reviews(conn, old, STILL_MAX).questions:
        review = question.review
        taken_ms = acts.newest_ms(conn, (review.review_id,), TAKING)
        touched = max(review.opened_at_ms, taken_ms, journal.last_event_ms(conn, (review.command_id,), _TOUCHED) or 0)
        idle_s = (now_ms - touched) / 1000
        if idle_s >= wanted.review_old_s:
            yield AuditFinding(
                kind=FindingKind.REVIEW_FORGOTTEN,
                code=review.kind.value.lower(),
                command_id=review.root_id or None,
                step=question.step,
                about=question.about,
                facts={"owner": review.owner, "idle_s": int(idle_s)},
                review_id=review.review_id,
            )


def _stalled_commands(
    conn: Connection, wanted: AuditScope, now_ms: int, known: Collection[tuple[str, int]]
) -> Iterator[AuditFinding]:
    due_before_ms, after = now_ms - int(wanted.stuck_s * 1000), ""
    while root_ids := registry.possibly_stalled_roots(conn, wanted.tenant, due_before_ms, known, after, BATCH):
        for root_id in root_ids:
            if wanted.command_id in (None, root_id):
                found = _stall_finding(conn, registry.load_saga(conn, root_id), wanted, now_ms, known)
                yield from (found,) if found is not None else ()
        after = root_ids[-1]


def _stall_finding(
    conn: Connection, saga: SagaState, wanted: AuditScope, now_ms: int, known: Collection[tuple[str, int]]
) -> AuditFinding | None:
    root = saga.root
    members = (root.command_id, *(row.command_id for row in saga.members))
    idle_s = (now_ms - (journal.last_event_ms(conn, members) or root.created_at_ms)) / 1000
    if idle_s < wanted.stuck_s:
        return None
    half_done = {row.command_type: row.compensation_state.value for row in saga.members if _is_partly_compensated(row)}
    facts: dict[str, object] = {"idle_s": int(idle_s)}
    if half_done and root.state in (State.COMPENSATING, State.NEEDS_REVIEW):
        return _saga_finding(
            saga, FindingKind.COMPENSATION_UNFINISHED, "unwinding_stands_still", facts | {"steps": half_done}
        )
    code = _stall_reason(saga, wanted, now_ms, known)
    if code == NO_WORKER and workers.is_any_at_work(conn, now_ms):
        return None  # it is queued behind other work
    return None if code is None else _saga_finding(saga, FindingKind.STUCK, code, facts)


def _is_partly_compensated(row: Command) -> bool:
    return row.compensation_state in _HALF_DONE


def _stall_reason(saga: SagaState, wanted: AuditScope, now_ms: int, known: Collection[tuple[str, int]]) -> str | None:
    """Return why a command with no review and nothing to wait for is not progressing, or None."""
    root = saga.root
    waiting = build_status(saga).waiting_for
    if (waiting is not None and waiting.needs_person) or root.blocked_by & _OWN_TIME:
        return None
    if (root.command_type, root.definition_version) not in known:
        return "definition_missing"
    if root.next_check_at_ms is None:
        return "nothing_is_due"
    return NO_WORKER if now_ms - root.next_check_at_ms > wanted.stuck_s * 1000 else None


def _saga_finding(saga: SagaState, kind: FindingKind, code: str, facts: Mapping[str, object]) -> AuditFinding:
    asked = next((review.review_id for review in saga.reviews if review.closed_at_ms is None), None)
    return AuditFinding(
        kind=kind,
        code=code,
        command_id=saga.root.command_id,
        step=saga.root.command_type,
        about=describe_object(saga),
        facts=facts,
        known=asked is not None,
        review_id=asked,
    )
