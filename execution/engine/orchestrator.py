"""Runs a saga: load it, claim its lease, and perform actions until it has to wait.

The lease gives the saga to one worker. It is renewed by every commit and during slow I/O (`with_heartbeat`), and it
expires if the worker dies. Safety does not depend on that timing. Each claim raises the lease epoch, and
`LeasedSaga.commit` raises LeaseLost under an older epoch. A former owner therefore cannot journal another attempt, and
nothing is sent without one.

Crash recovery is part of every claim: see `_recover_step`.

Changes are collected in a `draft`, a `UnitOfWork` that is written in one transaction. Unless it is called with
`fold=False`, `LeasedSaga.commit` also advances the saga as far as it can without I/O, and returns the next action.
"""

import json
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from functools import partial
from typing import Final, assert_never

from _remit.trace_context import passing_on
from execution.core.attempt_evidence import landed_receipt
from execution.core.command import Command, DueSaga, Review, SagaState
from execution.core.decisions.apply import is_aborting, void_approvals
from execution.core.decisions.progress import advance, is_resolved_by_late_result
from execution.core.decisions.recheck import recheck_times
from execution.core.decisions.schedules import request_deadline_ms
from execution.core.decisions.stale_approvals import STALE, has_stale_approval
from execution.core.decisions.stale_gates import pivot_done
from execution.core.events import FactType
from execution.core.next_action import (
    NO_WORKER,
    AskApproval,
    CheckNow,
    Execute,
    Next,
    Reconcile,
    RunAddedSteps,
    VerifyReceipt,
    Wait,
    Watch,
    close_overdue_reviews,
    open_review,
    release_held_steps,
)
from execution.core.pause_points import has_reached_pause_point
from execution.core.plans.groups import calls_gate, link_of
from execution.core.read_scope import reusing_reads
from execution.core.root_kinds import Kind
from execution.core.run import begin_run
from execution.core.states import IN_DOUBT, ApprovalState, Blocker, CommandKind, ReviewKind, State
from execution.core.transitions import Trigger
from execution.core.unit_of_work import UnitOfWork
from execution.engine.approval.reauthorization import (
    SignedAuthorizations,
    authorization_for,
    freeze_overrides,
    load_authorizations,
    request_digests,
)
from execution.engine.approval.renewals import renewed_until_ms, should_ask_again
from execution.engine.attempts import execute
from execution.engine.gates import ask_approval, check_gate
from execution.engine.leased_saga import COMMIT_TRIES, LeasedSaga, LeaseLost, WorkerContext, set_lease
from execution.engine.long_previews import PreviewStopped
from execution.engine.obsolete_reviews import closing_obsolete_reviews
from execution.engine.quarantine import NeedsIsolation, count_crash, is_crash_suspect, refuse_ruling
from execution.engine.reconciliation import recheck_steps, reconcile, verify
from execution.engine.rulings import apply_ruling
from execution.engine.scheduling.throttle import SystemPaused
from execution.engine.stale_approvals import preview_again
from execution.engine.turns import check_turn, next_poll_ms, release_objects, resume_after_turn, wake_next_in_line
from execution.policy.fence import command_scopes
from execution.policy.schedules import approved_until_ms
from execution.store.access import authority
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands.registry import load_saga_if
from execution.store.commands.units import FREEZING, HOLDING
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, LocksHeld, Stale
from execution.trace_forwarding import traceparent_for
from execution.tracing import work_span

_ROLLBACK_MS: Final = 3_600_000
"""How long a proposal that expired while Remit was stopped may take to roll back before it counts as stuck."""
_UNATTENDED_MS: Final = 3_600_000
"""A saga that has been due for this long had no worker."""
_UNSETTLED: Final = IN_DOUBT | {State.RUNNING}
"""States whose outcome has to be established."""


async def run_saga(
    env: WorkerContext, root_id: str, *, alone: bool = True, draining: Callable[[], bool] = lambda: False
) -> int | None:
    """Run the saga as far as possible. Return when it is next due (Unix ms), or None if nothing is scheduled.

    Pass `alone=False` if other sagas run in this process. A saga suspected of crashing workers then raises
    NeedsIsolation, and one whose lane has a backlog is queued there. Once `draining()` is true, the saga is handed over
    before its next step.
    """
    try:
        claimed = await claim(env, root_id, alone=alone)
        if claimed is None:
            return None
        leased, next_action = claimed
        was_before_pivot = not pivot_done(leased.saga)
        begin_run()
        with reusing_reads():
            while not isinstance(next_action, Wait):
                if draining():
                    await leased.commit(requeue, fold=False)
                    await release_lease(env, root_id, clean=True)
                    return None
                command = _action_command(leased, next_action)
                traceparent = traceparent_for(leased.saga.root, command, env.settings.traced_systems)
                with work_span(_action_name(next_action), leased.saga.root, command), passing_on(traceparent):
                    next_action = await _dispatch_or_requeue(leased, next_action)
    except LeaseLost:
        return None
    finally:
        release_objects(env, root_id)

    # The commit that returned the wait has released the lease, so the commits below may lose to another worker's.
    _announce_change(env, leased.saga)
    await wake_next_in_line(env, leased.saga.root)
    if was_before_pivot and pivot_done(leased.saga):
        await env.hooks.follow_ups.wake_outdated(env, leased.saga.root)
    if leased.saga.root.is_terminal and next_action.until_ms is None:
        env.doubts.forget(leased.saga)
    for draft in await closing_obsolete_reviews(env, leased.saga):
        await _commit_unless_stale(env, draft)
    settled = await env.hooks.composite.settle_after_restore(env, leased.saga)
    if settled is not None:
        await _commit_unless_stale(env, settled)
        env.signals.send(root_id)
        return settled.root.next_check_at_ms
    return next_action.until_ms


def _announce_change(env: WorkerContext, saga: SagaState) -> None:
    """Signal those who wait for the saga. A plan's status changes for them only when it or its call ends or stalls."""
    root = saga.root
    plan_id = root.plan_id
    is_between_calls = saga.kind is Kind.PLAN and calls_gate(saga).next_check_at_ms is not None and not root.blockers
    if not is_between_calls:
        env.signals.send(root.command_id)
    env.hooks.follow_ups.wake_related(env, saga)
    if plan_id is None:
        return
    if root.is_terminal:
        env.wake(DueSaga(plan_id, root.tenant))
    else:
        env.signals.send(plan_id)


async def release_lease(env: WorkerContext, root_id: str, *, clean: bool) -> None:
    """Let another worker claim the saga now. Unless `clean`, it is taken over as if the lease had expired."""

    def is_ours(root: Command) -> bool:
        return root.lease_owner == env.owner

    for _ in range(COMMIT_TRIES):
        saga = await env.store.hot(lambda conn: load_saga_if(conn, root_id, is_ours))
        if saga is None:
            return
        draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
        if clean:
            draft.set(root_id, lease_owner=None, lease_until_ms=None)
        else:
            # An expired lease that keeps its owner makes the next worker treat this as a crash.
            draft.set(root_id, lease_owner=env.owner, lease_until_ms=draft.now_ms)
        draft.set(root_id, next_check_at_ms=draft.now_ms)
        draft.add_wakeup()
        with suppress(Stale):
            await env.store.commit(draft.unit())
            return


async def _dispatch_or_requeue(leased: LeasedSaga, next_action: Next) -> Next:
    """Perform the action, or put its step back if its system is paused or its preview was stopped."""
    try:
        return await dispatch(leased, next_action)
    except SystemPaused, PreviewStopped:
        return await leased.commit(requeue)


def requeue(draft: UnitOfWork) -> None:
    """Put started steps back until their system's pause ends. This counts neither as an attempt nor as a crash."""
    for row in draft.saga.members:
        if row.state is State.DISPATCHING:
            draft.set(row.command_id, claim_count=max(0, row.claim_count - 1))
        elif row.state is State.RECONCILING:
            draft.set(row.command_id, look_count=max(0, row.look_count - 1))
        _recover_step(draft, row)


def _action_name(next_action: Next) -> str:
    return type(next_action).__name__


def _action_command(leased: LeasedSaga, next_action: Next) -> Command:
    command_id = getattr(next_action, "command_id", None)
    if command_id is None:
        return leased.saga.root
    return leased.saga.member(command_id)


async def dispatch(drive: LeasedSaga, following: Next) -> Next:
    """Perform the action `following` for the leased saga `drive`, and return the next action."""
    match following:
        case Execute(command_id=command_id):
            return await execute(drive, command_id)
        case VerifyReceipt(command_id=command_id):
            return await verify(drive, command_id)
        case Reconcile(command_id=command_id):
            return await reconcile(drive, command_id)
        case CheckNow(command_id=command_id) if drive.saga.kind is Kind.PLAN:
            return await drive.env.hooks.composite.run_gate(drive, command_id)
        case CheckNow(command_id=command_id):
            return await check_gate(drive, command_id)
        case AskApproval(command_id=command_id):
            # A person must not be asked to approve an outdated preview.
            next_action = await preview_again(drive, command_id)
            if next_action is not None:
                return next_action
            return await ask_approval(drive, command_id)
        case Watch(command_ids=command_ids):
            return await recheck_steps(drive, command_ids)
        case RunAddedSteps():
            return await drive.env.hooks.follow_ups.run(drive)
        case Wait():
            return following
        case _:
            assert_never(following)


async def claim(env: WorkerContext, root_id: str, *, alone: bool = True) -> tuple[LeasedSaga, Next] | None:
    """Take the saga's lease. Return None if it is leased, blocked, of an unknown definition or changed concurrently."""
    now_ms = env.clock.now_ms()
    definitions = env.catalog.known_definitions
    try:
        load = partial(load_saga_if, root_id=root_id, wanted=lambda root: _is_claimable(root, now_ms, definitions))
        saga = await env.store.hot(PrefetchingWork(load))
    except CommandNotFound:
        return None
    if saga is None:
        return None
    if not alone and not env.admit(saga):
        return None
    if await _poll_blockers(env, saga):
        return None
    if await _poll_turn(env, saga):
        return None
    if not alone and is_crash_suspect(saga, env.settings.claims_max):
        raise NeedsIsolation(root_id)
    return await _claim_saga(env, saga)


def _is_claimable(root: Command, now_ms: int, definitions: Collection[tuple[str, int]]) -> bool:
    """Whether the saga may have work, is not leased, and has a definition that this worker knows."""
    is_leased = root.lease_owner is not None and (root.lease_until_ms or 0) > now_ms
    is_finished = root.is_terminal and root.next_check_at_ms is None
    # A saga keeps the definition that it was accepted with. During an upgrade, only some workers may have it.
    is_known = (root.command_type, root.definition_version) in definitions
    return is_known and not is_leased and not is_finished


async def _claim_saga(env: WorkerContext, saga: SagaState) -> tuple[LeasedSaga, Next] | None:
    """Take the lease, recover unfinished steps and choose the first action, all in one commit."""
    definition = env.catalog.definition(saga.root.command_type, saga.root.definition_version)
    authorized = await freeze_overrides(env, saga, definition)
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    take_over(draft, env)

    ruling = _unapplied_ruling(saga)
    follows_crash = saga.root.lease_owner is not None
    if ruling is not None and follows_crash:
        # Applying the ruling may be what crashes the workers, so it gets a limited number of tries.
        was_refused = refuse_ruling(draft, ruling, env.decision_context(draft.saga, definition))
        if was_refused:
            ruling = None

    context = env.decision_context(draft.saga, definition, excepted=authorized)
    next_action: Next | None = None
    if ruling is None:
        next_action = advance(draft, definition, context)
    set_lease(draft, next_action, env)
    try:
        await env.store.commit(draft.unit())
    except LocksHeld as held:
        await _wait_for_lock(env, saga, held)
        return None
    except Stale:
        # Every commit expects the root's version that it loaded, so only one of several competing claims succeeds.
        return None

    leased = LeasedSaga(env, draft.committed(), definition, authorized)
    if next_action is None:
        assert ruling is not None
        next_action = await _apply_ruling(leased, ruling.review_id)
    return leased, next_action


def _unapplied_ruling(saga: SagaState) -> Review | None:
    """Return the first review that an operator has ruled on and that no worker has closed yet."""
    for review in saga.reviews:
        if review.verdict is not None and review.closed_at_ms is None:
            return review
    return None


async def _apply_ruling(leased: LeasedSaga, review_id: str) -> Next:
    try:
        try:
            return await apply_ruling(leased, review_id)
        except SystemPaused:
            return await leased.commit(requeue)
    except LeaseLost:
        return Wait(until_ms=None)


def take_over(draft: UnitOfWork, env: WorkerContext) -> None:
    """Raise the lease epoch and recover the steps that the previous owner left unfinished."""
    before_claim = draft.saga
    root = draft.root
    epoch = root.lease_epoch + 1
    follows_crash = root.lease_owner is not None  # a worker that stops in good order clears the owner
    if follows_crash:
        draft.note(root.command_id, FactType.TAKEN_OVER, {"from": root.lease_owner, "epoch": epoch})
    # The previous owner may be stalled rather than dead. The new epoch makes its next commit raise LeaseLost.
    draft.set(root.command_id, lease_owner=env.owner, lease_epoch=epoch)

    for row in draft.saga.members:
        _recover_step(draft, row)
    resume_after_turn(draft)
    if follows_crash:
        definition = env.catalog.definition(root.command_type, root.definition_version)
        count_crash(draft, before_claim, env.decision_context(draft.saga, definition))

    close_overdue_reviews(draft, (NO_WORKER,), "resumed")
    _review_missed_deadline(draft, env)
    if root.saga_kind is Kind.PLAN:
        # Whatever woke the plan may have ended its current call, so its gate is due at once.
        draft.set(calls_gate(before_claim).command_id, next_check_at_ms=None)
    if root.next_retry_at_ms is not None:
        draft.set(root.command_id, next_retry_at_ms=None)  # the same holds for the commands that follow it
    if root.state is State.QUEUED:
        if Blocker.LOCKED in root.blocked_by:
            draft.take_locks(tuple(json.loads(root.params)["resources"]))
            draft.unblock(Blocker.LOCKED)
        draft.move(root.command_id, Trigger.CLAIMED, {"epoch": epoch}, claim_count=root.claim_count + 1)
        draft.move(root.command_id, Trigger.STARTED, started_at_ms=draft.now_ms)


def _recover_step(draft: UnitOfWork, row: Command) -> None:
    """Move an interrupted step to a state from which it is safe to continue.

    A RUNNING step with a receipt stays as it is and is verified next. A gate only reads, so it just runs again.
    """
    if row.state is State.DISPATCHING:
        # A request is sent only after the commit that makes its step RUNNING, so this one can be queued again.
        draft.move(row.command_id, Trigger.LEASE_LOST)
    elif row.state is State.RECONCILING:
        draft.move(row.command_id, Trigger.STILL_UNKNOWN, next_check_at_ms=draft.now_ms)
    elif row.state is State.RUNNING and row.kind is not CommandKind.GATE and landed_receipt(draft.saga, row) is None:
        # The request may have been sent, and a retry could repeat it. OUTCOME_UNKNOWN leads to reconciliation instead.
        draft.move(row.command_id, Trigger.OUTCOME_LOST, {"code": "owner_lost"}, next_check_at_ms=draft.now_ms)


def _review_missed_deadline(draft: UnitOfWork, env: WorkerContext) -> None:
    """Open a review if the saga has passed its deadline. The saga keeps running."""
    root = draft.root
    if root.is_terminal or root.deadline_at_ms is None or root.deadline_at_ms > draft.now_ms:
        return
    request = draft.saga.approval_pending_or_given()
    has_expired_unanswered = (
        request is not None and request.state is ApprovalState.PENDING and request.expires_at_ms <= draft.now_ms
    )
    if has_expired_unanswered and root.blocked_by == {Blocker.AWAITING_APPROVAL}:
        # The expiry is about to roll the saga back, which needs no operator.
        draft.set(root.command_id, deadline_at_ms=draft.now_ms + _ROLLBACK_MS)
        return
    definition = env.catalog.definition(root.command_type, root.definition_version)
    if _was_left_unattended(draft):
        draft.set(root.command_id, deadline_at_ms=draft.now_ms + int(definition.deadline_s * 1000))
        return
    draft.set(root.command_id, deadline_at_ms=None)
    draft.note(root.command_id, FactType.DEADLINE_PASSED, {"deadline": root.deadline_at_ms})
    facts = {"code": "deadline_passed"}
    open_review(draft, root.command_id, ReviewKind.STUCK, facts, env.decision_context(draft.saga, definition))
    draft.block(Blocker.FINDING_OPEN)


def _was_left_unattended(draft: UnitOfWork) -> bool:
    """Whether the saga is late because no worker ran, and is about to ask for approval.

    A person then sees it anyway, so it needs no review.
    """
    root = draft.root
    if _waits_for_authority(root) or root.next_check_at_ms is None:
        return False
    will_ask = not draft.saga.approvals or has_stale_approval(draft.saga, draft.now_ms)
    return will_ask and root.next_check_at_ms < draft.now_ms - _UNATTENDED_MS


async def _wait_for_lock(env: WorkerContext, saga: SagaState, held: LocksHeld) -> None:
    """Block the saga and poll until the other saga releases the resource."""
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    draft.block(Blocker.LOCKED, {"resource": held.resource, "owner": held.owner})
    due_ms = draft.now_ms + int(env.settings.lock_poll_s * 1000)
    draft.set(saga.root.command_id, next_check_at_ms=due_ms)
    await _commit_unless_stale(env, draft)


async def _poll_blockers(env: WorkerContext, saga: SagaState) -> bool:
    """Check a held saga's blockers without claiming it, so that polling adds no events. Return False to claim it."""
    if not _waits_for_authority(saga.root) or _needs_no_authority(env, saga):
        return False

    root = saga.root
    now_ms = env.clock.now_ms()
    is_held, has_lapsed = await _read_authority(env, saga, now_ms)
    draft = UnitOfWork(saga, actor=env.owner, now_ms=now_ms)
    if has_lapsed and not is_held and await should_ask_again(env, saga):
        void_approvals(draft, STALE)  # the approval that replaces it can renew the grant
        has_lapsed = False

    # Removing a blocker permits no write. It only lets the step reach its fence, which checks everything again.
    if not is_held and not has_reached_pause_point(saga):
        draft.unblock(Blocker.HELD)
    if not has_lapsed:
        draft.unblock(Blocker.AWAITING_AUTHORIZATION)

    if _waits_for_authority(draft.root):
        poll_ms = now_ms + int(env.settings.held_poll_s * 1000)
        due_ms = min((poll_ms, *_due_times(env, saga, now_ms)))
        draft.set(root.command_id, next_check_at_ms=due_ms)
    else:
        draft.set(root.command_id, next_check_at_ms=now_ms)
        release_held_steps(draft)
    await _commit_unless_stale(env, draft)
    return True


def _waits_for_authority(root: Command) -> bool:
    return bool(root.blocked_by & {Blocker.HELD, Blocker.AWAITING_AUTHORIZATION})


async def _read_authority(env: WorkerContext, saga: SagaState, now_ms: int) -> tuple[bool, bool]:
    """Return whether a restriction still holds the saga, and whether it still lacks a valid grant."""
    root = saga.root
    systems = {row.target_system for row in saga.members if not row.is_terminal}
    scopes = tuple(sorted({scope for system in systems for scope in command_scopes(root, system)}))
    scopes += env.catalog.site_freezes(root.object_kind)
    policy_hash = env.catalog.policy_hash(root)
    schedule_end_ms = approved_until_ms(saga, env.approvers)
    renewal_end_ms = await renewed_until_ms(env, saga)
    approved_ms = max(schedule_end_ms, renewal_end_ms)
    restricted, has_lapsed, authorizations = await env.store.hot(
        lambda conn: _load_blockers(conn, root, scopes, policy_hash, now_ms, approved_ms)
    )

    if authorizations.acts and any(_is_reauthorized(env, saga, row, authorizations) for row in saga.members):
        # An operator's authorization replaces the grant and overrides a revocation, but not a freeze.
        is_frozen = any(scope.startswith(FREEZING) for scope in restricted)
        return is_frozen, False
    # A revocation holds a proposal before any fence has refused it. The fence verifies the authorization later.
    has_authorization = any(act.used_by is None for act in authorizations.acts)
    is_released = has_authorization and not any(map(_was_refused_at_fence, saga.members))
    is_held = any(scope.startswith(FREEZING if is_released else HOLDING) for scope in restricted)
    return is_held, has_lapsed


async def _poll_turn(env: WorkerContext, saga: SagaState) -> bool:
    """Like `_poll_blockers`, for a saga that waits for its turn to write."""
    if Blocker.AWAITING_TURN not in saga.root.blocked_by or _needs_no_authority(env, saga):
        return False
    turn = await check_turn(env, saga)
    now_ms = env.clock.now_ms()
    if turn.is_now or turn.held_after is not None:
        return False
    poll_ms = next_poll_ms(env, turn, now_ms)
    due_ms = min((poll_ms, *_due_times(env, saga, now_ms)))
    is_already_scheduled = now_ms < (saga.root.next_check_at_ms or 0) <= due_ms
    if not is_already_scheduled:
        draft = UnitOfWork(saga, actor=env.owner, now_ms=now_ms)
        draft.set(saga.root.command_id, next_check_at_ms=due_ms)
        with suppress(Stale):
            await env.store.commit(draft.unit())
    return True


def _needs_no_authority(env: WorkerContext, saga: SagaState) -> bool:
    """Whether there is work that sends no write: lookups, rulings, aborting, approval requests or expiries.

    It goes on while the saga is blocked. Otherwise an expired grant would leave an outcome unknown forever.
    """
    root = saga.root
    now_ms = env.clock.now_ms()
    has_ruling = _unapplied_ruling(saga) is not None
    must_abort = root.state in (State.QUEUED, State.RUNNING) and is_aborting(saga)
    has_late_result = any(is_resolved_by_late_result(saga, row) for row in saga.members)
    must_ask = Blocker.AWAITING_APPROVAL in root.blocked_by and saga.approval_pending_or_given() is None
    if has_ruling or must_abort or has_late_result or must_ask:
        return True
    return any(due_ms <= now_ms for due_ms in _due_times(env, saga, now_ms))


def _due_times(env: WorkerContext, saga: SagaState, now_ms: int) -> Iterator[int]:
    """Yield the times of the next lookups and rechecks, the saga's deadline and the approval's expiry."""
    for row in saga.members:
        if row.state in _UNSETTLED and row.kind is not CommandKind.GATE:
            yield row.next_check_at_ms or 0
    yield from recheck_times(saga, env.doubts.quiet_at_ms(saga, now_ms)).values()
    if saga.root.deadline_at_ms is not None:
        yield saga.root.deadline_at_ms
    request = saga.approval_pending_or_given()
    if request is not None and request.state is ApprovalState.PENDING:
        yield request_deadline_ms(saga, request)


def _is_reauthorized(env: WorkerContext, saga: SagaState, row: Command, authorizations: SignedAuthorizations) -> bool:
    """Whether the step was refused at its fence and an operator has since authorized it."""
    if not _was_refused_at_fence(row):
        return False
    return authorization_for(env, saga.root, row, authorizations, request_digests(saga, row)) is not None


def _was_refused_at_fence(row: Command) -> bool:
    return row.state is State.QUEUED and row.next_retry_at_ms is not None


def _load_blockers(
    conn: Connection, root: Command, scopes: tuple[str, ...], policy_hash: str, now_ms: int, approved_ms: int
) -> tuple[tuple[str, ...], bool, SignedAuthorizations]:
    """Return the active restrictions, whether the grant is invalid, and the operators' authorizations."""
    grant = authority.find_grant(conn, root.command_id)
    authorizations = load_authorizations(conn, root.command_id, now_ms, link_of(root))
    if grant is None:
        has_lapsed = True
    else:
        has_expired = max(grant.grant_until_ms, approved_ms) <= authorizations.now_ms
        has_lapsed = has_expired or grant.policy_hash not in ("", policy_hash)
    return authority.restricted_scopes(conn, scopes), has_lapsed, authorizations


async def _commit_unless_stale(env: WorkerContext, draft: UnitOfWork) -> None:
    """Commit without a lease and signal the change. Drop it if someone else has changed the saga first."""
    try:
        await env.store.commit(draft.unit())
    except Stale:
        return
    env.signals.send(draft.root.command_id)
