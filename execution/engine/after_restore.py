"""Marks unfinished steps as unknown after a restored backup, a copied home or a promoted standby.

Such a journal lacks whatever happened after the copy was made. Each unfinished step gets a placeholder attempt with
unknown quiescence, so only a lookup that finds the effect or an operator's ruling resolves it, never an automatic
resend.
"""

from functools import partial
from typing import Final

from _remit.error_codes import ErrorCode
from execution.core.command import Attempt, SagaState
from execution.core.decisions.group_ending import review_restored_group
from execution.core.next_action import reject_ruling, review_only_context
from execution.core.root_kinds import Kind
from execution.core.states import TERMINAL, AttemptCause, CommandKind, EffectClass, Phase, State
from execution.core.transitions import TRANSITIONS, Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.policy.restrictions import COPIED_OR_RESTORED, ITSELF, freeze_everything
from execution.ports import Clock, IdGenerator
from execution.store.access import removed_credentials
from execution.store.commands import registry
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection
from execution.store.drivers import history
from execution.store.errors import Stale
from execution.store.incarnation import begin_incarnation
from execution.store.writer import Store

RESTORED: Final = ErrorCode.JOURNAL_RESTORED
"""The code with which a ruling from before the restore is rejected."""
BATCH: Final = 200
TRIES: Final = 20


async def freeze_after_restore(store: Store, clock: Clock, ids: IdGenerator, incarnation: str) -> int:
    """Freeze everything, mark unfinished sagas as unknown and return their number.

    Another copy of the journal may still be running, so an operator has to lift the freeze.
    """
    reason, now_ms = COPIED_OR_RESTORED, clock.now_ms()
    await store.transact(lambda conn: freeze_everything(conn, ids.new("act"), reason=reason, now_ms=now_ms))
    return await mark_all_outcomes_unknown(store, clock, ids, incarnation)


def recover_from_restore(conn: Connection, ids: IdGenerator, now_ms: int) -> int | None:
    """Like `freeze_after_restore`, and begin a new incarnation in the same transaction, as other hosts are running.

    Return the number of unfinished sagas, or None if another process has already recovered this PostgreSQL journal.
    """
    reason = history.stored_witness(conn).lost
    if not reason:
        return None
    if reason in history.RESTORES:  # the home that has to ask who has access may not be this one
        removed_credentials.record_restore(conn, ids.new("act"), by=ITSELF, reason=reason, now_ms=now_ms)
    incarnation, count = ids.new("inc"), 0
    freeze_everything(conn, ids.new("act"), reason=COPIED_OR_RESTORED, now_ms=now_ms)
    after: registry.PageCursor | None = None
    while True:
        root_ids, after = _unfinished_root_page(after, conn)
        for root_id in root_ids:
            saga = registry.load_saga(conn, root_id)
            draft = UnitOfWork(saga, actor="recovery", now_ms=now_ms)
            mark_outcomes_unknown(draft, saga, ids, incarnation)
            apply_unit(conn, draft.unit())
        count += len(root_ids)
        if after is None:
            begin_incarnation(conn, incarnation, now_ms)
            return count


async def mark_all_outcomes_unknown(store: Store, clock: Clock, ids: IdGenerator, incarnation: str) -> int:
    """Mark every unfinished saga as unknown and return their number. Call it before any worker starts."""
    count = 0
    after: registry.PageCursor | None = None
    while True:
        root_ids, after = await store.hot(partial(_unfinished_root_page, after))
        for root_id in root_ids:
            await _commit_outcomes_unknown(store, clock, ids, incarnation, root_id)
        count += len(root_ids)
        if after is None:
            return count


def _unfinished_root_page(
    after: registry.PageCursor | None, conn: Connection
) -> tuple[tuple[str, ...], registry.PageCursor | None]:
    roots, following = registry.page_of_roots(conn, registry.RootFilter(unfinished=True), limit=BATCH, after=after)
    return tuple(root.command_id for root in roots), following


async def _commit_outcomes_unknown(
    store: Store, clock: Clock, ids: IdGenerator, incarnation: str, root_id: str
) -> None:
    for _ in range(TRIES):
        saga = await store.hot(lambda conn: registry.load_saga(conn, root_id))
        draft = UnitOfWork(saga, actor="recovery", now_ms=clock.now_ms())
        mark_outcomes_unknown(draft, saga, ids, incarnation)
        try:
            await store.commit(draft.unit())
        except Stale:
            continue
        return
    raise Stale(root_id)


def mark_outcomes_unknown(draft: UnitOfWork, saga: SagaState, ids: IdGenerator, incarnation: str) -> None:
    """Move unfinished steps to OUTCOME_UNKNOWN and end the lease. Pending rulings may have been applied, so they
    are rejected.
    """
    for review in saga.reviews:
        if review.verdict is not None and review.closed_at_ms is None:
            reject_ruling(draft, review, RESTORED, before=draft.row(review.command_id).state)
    if saga.kind is Kind.PLAN:
        review_restored_group(draft, review_only_context(draft.now_ms, ids.new, "operators"))
    for row in saga.members:
        if row.kind is CommandKind.GATE or row.state in TERMINAL or row.state is State.NEEDS_REVIEW:
            continue
        if Trigger.INCARNATION_CHANGED in TRANSITIONS[row.state]:
            draft.move(row.command_id, Trigger.INCARNATION_CHANGED, {"incarnation": incarnation})
        if row.effect_class is EffectClass.PIVOT and draft.root.phase is Phase.PRE_PIVOT:
            draft.phase(Phase.POST_PIVOT)
        draft.set(row.command_id, next_check_at_ms=draft.now_ms, look_count=0)
        draft.put_attempt(
            Attempt(
                attempt_id=ids.new("att"),
                command_id=row.command_id,
                root_id=row.root_id,
                number=len(saga.attempts_of(row.command_id)) + 1,
                idempotency_key=row.idempotency_key,
                resource=row.target_resource,
                cause=AttemptCause.RECOVERY,
                lease_epoch=saga.root.lease_epoch,
                request_digest="",
                deadline_s=0.0,
                fenced_at_ms=draft.now_ms,
                terms="{}",
                quiescent_after_s=None,
                incarnation=incarnation,
                code="incarnation_changed",
            )
        )
    draft.set(saga.root.command_id, lease_owner=None, lease_until_ms=None, next_check_at_ms=draft.now_ms)
