"""Makes the calls of a wrapped server take turns, and holds the rest of a selection after a failure.

A call checks its turn before it reads anything for its write, because an earlier call may still change what it would
read. The fence checks again under a lock, so two workers cannot both find that it is their turn. A call that ends wakes
the next ones, and polling covers for a lost wake-up. After a restore or a move, a plan's call also waits for its plan.

A call may overtake an earlier one that waits for a person, unless it depends on that one by their paths. It is then
held too. Waiting instead would hold up the agent's whole line, and the calls of an earlier plan join that line later.

A write with a footprint also waits for any agent's running write of the same objects. If such a write must be resent,
it waits for nothing but those that are being sent, because earlier calls may be waiting for it.

Of the writes whose turn comes at once, each would be previewed again although only one can pass its fence. So the first
in a worker reserves its objects until its run ends, and the others wait. This only saves work: the fence decides.

A command of an exclusive intent waits for the lock on its target, which its first fence takes. That fence is refused if
another command has had the lock since the turn was checked, so the checks before the write have seen all of its work.
"""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from execution.core.calls.batches import runs_in_batches
from execution.core.calls.footprint import previewed_write
from execution.core.calls.order import DEPENDS_ON, HELD_AFTER, SelectionStep, WriteOrder, proposal_order, selection_step
from execution.core.command import Approval, Command, DueSaga, SagaState
from execution.core.decisions.apply import void_approvals
from execution.core.next_action import Next, release_held_steps
from execution.core.plans.groups import call_link_of, is_awaiting_restore_review
from execution.core.states import ApprovalState, AttemptSettlement, Blocker, CommandKind
from execution.core.transitions import Trigger
from execution.core.unit_of_work import CommitUnit, UnitOfWork
from execution.engine.hooks import Guard
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.policy.approvers import rule_name
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import turns
from execution.store.commands.registry import load_saga, load_saga_if
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, Stale
from execution.store.objects import exclusive, writers
from execution.store.objects.prerequisites import unmet_prerequisites


class TurnLost(Exception):
    """Another call wrote, or must write first, since this one checked its turn. The fence was not committed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Turn:
    """Whether a call may write now.

    held_after, hold_reason: the earlier call that has not succeeded, and why this one needs it.
    objects, last_writes: those of its footprint, and what was last written to them.
    follows_other_write: another command may have changed one of them since the preview.
    lock: the lock on an exclusive target that the fence must take. It is then also the only one of `objects`.
    is_harmless: tells by their type which other calls can give up their turn.
    """

    order: WriteOrder = WriteOrder.PARALLEL
    line: turns.Line = turns.Line()  # noqa: RUF009 (it is frozen)
    held_after: str | None = None
    hold_reason: str = HELD_AFTER
    in_batches: bool = False
    objects: tuple[str, ...] = ()
    last_writes: writers.LastWrites = writers.LastWrites()  # noqa: RUF009 (it is frozen)
    follows_other_write: bool = False
    is_resend: bool = False
    lock: str | None = None
    is_harmless: Callable[[str], bool] = lambda command_type: False

    @property
    def is_now(self) -> bool:
        """Whether the call may go on to its fence."""
        return not self.line.ahead and self.held_after is None

    def fence_guard(self, root: Command, other: Guard | None) -> Guard | None:
        """Add the check of the turn to a fence's guard, which also records the write under its objects."""
        if self.order is WriteOrder.PARALLEL and self.lock is None:
            return other

        def guard(conn: Connection, unit: CommitUnit) -> None:
            line = self.read_line(conn, root)
            if line.ahead or turns.has_any_written(conn, self.line.rivals - line.rivals):
                raise TurnLost(root.command_id)
            if self.is_overtaken(root, conn):
                raise TurnLost(root.command_id)
            if other is not None:
                other(conn, unit)
            if self.objects and unit.fence is not None:
                writers.record_write(conn, root, self.objects, self.last_writes, unit.fence.now_ms)

        return guard

    def is_overtaken(self, root: Command, conn: Connection) -> bool:
        """Whether a write of one of its objects has passed its fence since the turn was checked."""
        if not self.objects:
            return False
        return writers.last_writes(conn, root.tenant, self.objects).positions != self.last_writes.positions

    def read_line(self, conn: Connection, root: Command) -> turns.Line:
        """Return the calls that go first because of the server's order."""
        if self.is_resend or self.order is WriteOrder.PARALLEL:
            return turns.Line()
        return turns.read_line(conn, root, self.order, self.is_harmless, in_batches=self.in_batches)

    def fence_locks(self, root: Command) -> tuple[str, ...]:
        """Return the named locks that `fence_guard` needs."""
        return () if self.order is WriteOrder.PARALLEL else (turns.line_lock(root),)


_UNORDERED: Final = Turn()


async def check_turn(env: WorkerContext, saga: SagaState) -> Turn:
    """Read whether it is the saga's turn to write. Single commands that are not ordered need no query."""
    link = call_link_of(saga.root)
    if link is not None and await env.store.hot(partial(_is_plan_paused, link.group_id)):
        return Turn(line=turns.Line(ahead=(link.group_id,)))
    if env.catalog.is_exclusive(saga.root) and not saga.root.is_terminal:
        return await env.store.hot(partial(_read_turn_on_target, env, saga.root))
    order = env.catalog.write_order(saga.root)
    if order is WriteOrder.PARALLEL:
        return _UNORDERED
    turn = Turn(order=order, in_batches=runs_in_batches(saga), is_harmless=env.catalog.is_harmless)
    turn = await env.store.hot(PrefetchingWork(partial(_read_turn, saga, turn)))
    return _reserve_objects(env, saga.root, turn)


def _reserve_objects(env: WorkerContext, root: Command, turn: Turn) -> Turn:
    """Reserve all of the write's objects, or make it wait for the saga that has reserved one of them."""
    if not turn.is_now or turn.is_resend or turn.in_batches:
        return turn
    wanted = {(root.tenant, name): root.command_id for name in turn.objects}
    others = {env.reserved_objects.get(key, root.command_id) for key in wanted} - {root.command_id}
    if others:
        return replace(turn, line=replace(turn.line, ahead=(min(others),)))
    env.reserved_objects.update(wanted)
    return turn


def release_objects(env: WorkerContext, root_id: str) -> None:
    """End the reservations that the saga has made in this run."""
    for key in [key for key, owner in env.reserved_objects.items() if owner == root_id]:
        del env.reserved_objects[key]


async def was_overtaken(env: WorkerContext, root: Command, turn: Turn) -> bool:
    """Like `Turn.is_overtaken`, outside a fence. A command without a footprint needs no query."""
    if not turn.objects:
        return False
    return await env.store.hot(partial(turn.is_overtaken, root))


def _is_plan_paused(plan_id: str, conn: Connection) -> bool:
    """Whether the plan waits for its review after a restore. The calls of a stopped plan go on to be cancelled."""
    try:
        plan = load_saga(conn, plan_id)
    except CommandNotFound:  # only in an altered journal, which the fence refuses
        return False
    return plan.root.ending is None and is_awaiting_restore_review(plan)


def _read_turn_on_target(env: WorkerContext, root: Command, conn: Connection) -> Turn:
    lock = exclusive.lock_of(conn, root)
    if lock is None:
        return _UNORDERED
    # The last write is read first, so that its command has either ended by now or is seen as the holder.
    last = writers.last_writes(conn, root.tenant, [lock])
    queue = exclusive.read_queue(conn, root, env.catalog.is_exclusive)
    if queue.holder == root.command_id:
        return _UNORDERED
    return Turn(line=turns.Line(ahead=queue.ahead[:2]), lock=lock, objects=(lock,), last_writes=last)


def _read_turn(saga: SagaState, turn: Turn, conn: Connection) -> Turn:
    turn = _read_turn_in_selection(conn, saga, _read_turn_on_objects(conn, saga, turn))
    needed_id = _missing_prerequisite(conn, saga) if turn.is_now else None
    return turn if needed_id is None else replace(turn, held_after=needed_id, hold_reason=DEPENDS_ON)


def _missing_prerequisite(conn: Connection, saga: SagaState) -> str | None:
    """Return an earlier call that this one depends on, unless a person approved this one after that one had failed."""
    approval = saga.approval_pending_or_given()
    if saga.attempts or saga.root.is_undo or approval is None or approval.state is not ApprovalState.APPROVED:
        return None
    for earlier in unmet_prerequisites(conn, saga.root):
        ended_at_ms = _failed_at_ms(earlier)
        if ended_at_ms is None or rule_name(approval) or ended_at_ms > _signed_at_ms(conn, saga, approval):
            return earlier.root.command_id
    return None


def _failed_at_ms(saga: SagaState) -> int | None:
    """A rejection counts from when it was given, because a worker ends the command only later."""
    rejections = (each.decided_at_ms for each in saga.approvals if each.state is ApprovalState.REJECTED)
    return next(rejections, saga.root.completed_at_ms)


def _signed_at_ms(conn: Connection, saga: SagaState, approval: Approval) -> int:
    """The first approval of a plan's call only repeats that of the plan."""
    if saga.root.plan_id is not None and len(saga.approvals) == 1:
        approval = next(reversed(load_saga(conn, saga.root.plan_id).approvals), approval)
    return approval.decided_at_ms or 0


def _read_turn_in_selection(conn: Connection, saga: SagaState, turn: Turn) -> Turn:
    previous = _previous_in_selection(conn, saga)
    if previous is None:
        return turn
    match selection_step(previous):
        case SelectionStep.RUN:
            return turn
        case SelectionStep.WAIT:
            if turns.has_given_up_turn(conn, previous.root, turn.is_harmless):
                return turn
            return replace(turn, line=replace(turn.line, ahead=turn.line.ahead or (previous.root.command_id,)))
        case SelectionStep.HOLD:
            return replace(turn, held_after=previous.root.command_id)


def _read_turn_on_objects(conn: Connection, saga: SagaState, turn: Turn) -> Turn:
    """Add the calls ahead in the agent's line, and those that are writing the same objects."""
    root = saga.root
    previewed = previewed_write(saga)
    if previewed is None:
        return replace(turn, line=turn.read_line(conn, root))

    is_resend = any(attempt.settlement is AttemptSettlement.OPEN for attempt in saga.attempts)
    turn = replace(turn, objects=tuple(previewed.footprint.objects), is_resend=is_resend)
    line = turn.read_line(conn, root)
    if line.ahead:
        return replace(turn, line=line)
    last = writers.last_writes(conn, root.tenant, turn.objects)
    holders = writers.holders(conn, root, last, is_resend=is_resend)
    return replace(
        turn,
        line=replace(line, ahead=tuple(holders[:2])),
        last_writes=last,
        follows_other_write=last.has_other_since(root, previewed.began_at_ms),
    )


def _previous_in_selection(conn: Connection, saga: SagaState) -> SagaState | None:
    """A call that has begun is no longer held, and a call never waits for one that was proposed after it."""
    approval = saga.approval_pending_or_given()
    if saga.attempts or approval is None or approval.state is not ApprovalState.APPROVED or rule_name(approval):
        return None
    previous_id = turns.previous_in_selection(conn, approval)
    try:
        previous = None if previous_id is None else load_saga(conn, previous_id)
    except CommandNotFound:
        return None
    return previous if previous is not None and proposal_order(previous.root) < proposal_order(saga.root) else None


async def yield_turn(drive: LeasedSaga, command_id: str, turn: Turn) -> Next:
    """Put the step back, to wait for its turn or for a new approval. This counts neither as a try nor as a crash."""

    def journal_result(draft: UnitOfWork) -> None:
        cause = {"after": turn.held_after or turn.line.ahead[0]}
        draft.end_outage(command_id)
        draft.move(command_id, Trigger.FENCE_REFUSED, {"reason": Blocker.AWAITING_TURN, "scopes": [], **cause})
        draft.set(command_id, claim_count=draft.row(command_id).claim_count - 1)
        if turn.held_after is not None:
            void_approvals(draft, turn.hold_reason + turn.held_after)
            return
        draft.block(Blocker.AWAITING_TURN, cause)
        draft.set(command_id, next_retry_at_ms=next_poll_ms(drive.env, turn, draft.now_ms))

    following = await drive.commit(journal_result)
    for earlier_id in turn.line.ahead:
        await _retry_check_now(drive.env, earlier_id)
    return following


async def _retry_check_now(env: WorkerContext, root_id: str) -> None:
    """End the backoff of an earlier call's failed check. Its next result decides whether later calls wait for it."""
    saga = await env.store.hot(lambda conn: load_saga_if(conn, root_id, lambda root: root.lease_owner is None))
    if saga is None or saga.approvals:
        return
    draft = UnitOfWork(saga, actor=env.owner, now_ms=env.clock.now_ms())
    gates = (row for row in saga.members if row.kind is CommandKind.GATE and not row.is_terminal)
    waiting = next((row for row in gates if (row.next_retry_at_ms or 0) > draft.now_ms), None)
    if waiting is None:
        return
    draft.set(waiting.command_id, next_retry_at_ms=draft.now_ms)
    draft.set(root_id, next_check_at_ms=draft.now_ms)
    with suppress(Stale):
        await env.store.commit(draft.unit())
        env.wake(DueSaga(root_id, saga.root.tenant))


def next_poll_ms(env: WorkerContext, turn: Turn, now_ms: int) -> int:
    """Return when to check again. Only the call that is next polls often, so a long line costs little."""
    is_next = len(turn.line.ahead) == 1 and not turn.line.is_paused
    return now_ms + int((env.settings.lock_poll_s if is_next else env.settings.lease_s) * 1000)


def resume_after_turn(draft: UnitOfWork) -> None:
    """Make a step that waited for its turn due. It checks its turn again before it writes."""
    if Blocker.AWAITING_TURN in draft.root.blocked_by:
        draft.unblock(Blocker.AWAITING_TURN)
        release_held_steps(draft)


async def wake_next_in_line(env: WorkerContext, root: Command) -> None:
    """Wake the calls that may have waited for this one. That can be the call itself, if its turn came meanwhile."""
    if root.is_terminal and env.catalog.is_exclusive(root):
        waiter = await env.store.hot(lambda conn: exclusive.first_waiter(conn, root, env.catalog.is_exclusive))
        if waiter is not None:
            env.wake(DueSaga(waiter, root.tenant))
    if env.catalog.write_order(root) is not WriteOrder.PARALLEL:
        for due in await env.store.hot(PrefetchingWork(partial(turns.next_in_line, tenant=root.tenant))):
            env.wake(due)
