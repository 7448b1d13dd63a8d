"""A saga while one worker holds its lease: commits, heartbeats and throttling.

Every change is a function over a `UnitOfWork`. If another writer committed first (a late result or an approval), the
saga is reloaded and the change applied again. If the lease epoch has changed, this worker is no longer the owner and
may only record the results of requests it already sent.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from contextlib import asynccontextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from types import MappingProxyType
from typing import Any, Final

from execution.bus.signals import Signals
from execution.catalog import Catalog
from execution.core.command import Command, DueSaga, SagaState, StepContext, parse_params
from execution.core.decisions.apply import action_of, step_of, step_state, throttle_name
from execution.core.decisions.decide import StepState
from execution.core.decisions.outage import backoff_s, is_outage, outage_s
from execution.core.decisions.progress import advance
from execution.core.definition import Action, SagaDefinition
from execution.core.lanes import WorkKind, lane_of
from execution.core.next_action import DecisionContext, Next, Wait, no_evidence
from execution.core.outcomes import CannotTell, LookupResult, Receipt, WriteOutcome
from execution.core.states import CommandKind
from execution.core.unit_of_work import Authorization, CommitUnit, UnitOfWork
from execution.core.windows import FreezeWindows
from execution.engine.hooks import Guard, Hooks
from execution.engine.observer import step_context, step_receipts
from execution.engine.opened_digests import OpenedDigests
from execution.engine.performer import Performer
from execution.engine.quiescence_timer import QuiescenceTimer
from execution.engine.scheduling.slow_systems import LookupTimes
from execution.engine.scheduling.throttle import Throttle
from execution.policy.people import Approvers
from execution.policy.restrictions import RestrictionCache
from execution.policy.size_limits import SizeLimit
from execution.policy.write_limits import LimitsSource, no_limits
from execution.ports import Clock, IdGenerator, Ports, RandomSource
from execution.settings import EngineSettings
from execution.store.batches.jobs import UnitWork
from execution.store.commands.acts import OperatorAct
from execution.store.commands.registry import load_saga
from execution.store.commands.units import apply_unit
from execution.store.connection import Connection
from execution.store.errors import CommandNotFound, Stale, StoreError
from execution.store.sql.deferred import write_then_check
from execution.store.sql.locking import Locks, unit_locks
from execution.store.writer import Store

Change = Callable[[UnitOfWork], None]
COMMIT_TRIES: Final = 20
"""How often a change is reapplied after a concurrent commit."""
_RULING_TRIES_PER_PERIOD: Final = 8
_EARLY_CHECK_SHARE: Final = 0.1
"""The last part of a lease, in which the sweep may already find its saga."""


class LeaseLost(Exception):
    """Another worker owns the saga."""


@dataclass(frozen=True, slots=True, kw_only=True)
class WorkerContext:
    """The dependencies shared by all sagas that one worker runs."""

    store: Store
    catalog: Catalog
    performer: Performer
    clock: Clock
    ids: IdGenerator
    chance: RandomSource
    settings: EngineSettings
    doubts: QuiescenceTimer
    pace: Throttle
    owner: str
    installation: str
    incarnation: str
    approvers: Approvers
    operators: Approvers
    restraints: RestrictionCache
    slots: asyncio.Semaphore
    signals: Signals = field(default_factory=Signals)
    limits_of: LimitsSource = no_limits
    late_responses: set[asyncio.Task[None]] = field(default_factory=set)
    lookup_times: LookupTimes = field(default_factory=LookupTimes)
    opened_digests: OpenedDigests = field(default_factory=OpenedDigests)
    wake: Callable[[DueSaga], None] = lambda due: None
    admit: Callable[[SagaState], bool] = lambda saga: True
    """Returns whether a saga that was loaded may be claimed now, or is left to the worker's backlog."""
    note_place: Callable[[str, str], None] = lambda root_id, place: None
    """Gets the ID of each running saga, and the system that it has reached."""
    size_limits: Callable[[], Mapping[str, SizeLimit]] = dict
    """Returns what one person may currently approve, by system."""
    last_rules: dict[str, list[str]] = field(default_factory=dict)
    """The IDs of the approval rules that were last found for each intent. They only tell what to read ahead."""
    used_places: dict[tuple[str, str], list[str]] = field(default_factory=dict)
    """By tenant and intent, the places that had commands when this worker first asked."""
    reserved_objects: dict[tuple[str, str], str] = field(default_factory=dict)
    """By tenant and object, the running saga that goes first in this worker (`execution.engine.turns`)."""
    hooks: Hooks[LeasedSaga, WorkerContext]

    def decision_context(
        self,
        saga: SagaState,
        definition: SagaDefinition[Ports],
        evidence: Callable[[str], Mapping[str, str]] = no_evidence,
        excepted: Collection[str] = (),
    ) -> DecisionContext:
        """Collect the inputs that the pure core needs. See `DecisionContext` for `evidence` and `excepted`."""
        now_ms = self.clock.now_ms()
        full, crowded = self._full_systems(saga)
        return DecisionContext(
            now_ms=now_ms,
            quiet_at_ms=self.doubts.quiet_at_ms(saga, now_ms),
            new_id=self.ids.new,
            claims_max=self.settings.claims_max,
            review_owner=self.settings.review_owner,
            closed=self._add_jitter(self.pace.paused_systems()),
            full=self._add_jitter(full),
            crowded=self._add_jitter(crowded),
            windows=self.settings.windows.for_saga(definition),
            excepted=excepted,
            evidence=evidence,
            expects=lambda command_id: action_of(definition, saga, saga.member(command_id)).expects,
            shared=lambda command_id: action_of(definition, saga, saga.member(command_id)).shared,
            rechecked=lambda command_id: action_of(definition, saga, saga.member(command_id)).rechecked,
        )

    def _full_systems(self, saga: SagaState) -> tuple[dict[str, int], dict[str, int]]:
        """Return the systems whose queue has no room for the saga's ordinary work, and for its urgent work."""
        if not self.pace.has_full_queue():  # the usual case, in which the lane does not matter
            return {}, {}
        lane = lane_of(saga)
        is_approved = lane.kind is not WorkKind.PROPOSAL
        ordinary = self.pace.full_systems(lane.share, urgent=False, approved=is_approved)
        urgent = self.pace.full_systems(lane.share, urgent=True)
        return ordinary, urgent

    def _add_jitter(self, paused: dict[str, int]) -> dict[str, int]:
        """Add jitter, so that commands waiting for one system do not all wake together."""
        if not paused:
            return paused
        later_ms = int(self.chance.uniform() * self.settings.spread_s * 1000)
        return {system: until + later_ms for system, until in paused.items()}


class LeasedSaga:
    """`saga` is the state last loaded or committed. `authorized` holds operators' authorizations by step id."""

    def __init__(
        self,
        env: WorkerContext,
        saga: SagaState,
        definition: SagaDefinition[Ports],
        authorized: Mapping[str, Authorization] = MappingProxyType({}),
    ) -> None:
        self.env = env
        self.saga = saga
        self.definition = definition
        self.epoch = saga.root.lease_epoch
        self.params = parse_params(saga.root.params)
        self.authorized = dict(authorized)
        self.rule: OperatorAct | None = None
        """The signed rule that approved the saga, once it has been read. Its state is read in every fence."""
        self._renewing: asyncio.Task[None] | None = None
        self._committed_at_s = env.clock.awake_s()

    @property
    def plan(self) -> dict[str, Any]:
        """The saga's frozen parameters."""
        plan: dict[str, Any] = self.params["plan"]
        return plan

    @property
    def windows(self) -> FreezeWindows:
        """The freeze windows that apply to the saga."""
        return self.env.settings.windows.for_saga(self.definition)

    async def commit(
        self, change: Change, *, fold: bool = True, guard: Guard | None = None, locks: Locks = None
    ) -> Next:
        """Apply the change to the current state and commit it. Raises LeaseLost.

        With `fold`, the commit also advances the saga as far as possible without I/O, and releases the lease if it must
        wait. `locks` are those that the guard needs, as in `Store.transact`.
        """
        for _ in range(COMMIT_TRIES):
            draft = UnitOfWork(self.saga, actor=self.env.owner, now_ms=self.env.clock.now_ms())
            change(draft)
            following = advance(draft, self.definition, self.decision_context(draft.saga)) if fold else None
            set_lease(draft, following, self.env)
            try:
                if guard is None:
                    await self.env.store.commit(draft.unit())
                else:
                    unit = draft.unit()
                    needed = None if locks is None else (*locks, *unit_locks(unit))
                    await self.env.store.transact(UnitWork(partial(_apply_guarded, unit, guard), unit), locks=needed)
            except Stale:
                await self._reload()
                continue
            self.saga = draft.committed()
            self._committed_at_s = self.env.clock.awake_s()
            return following or Wait(until_ms=None)
        raise LeaseLost(self.saga.root.command_id)

    async def _reload(self) -> None:
        """Reload the saga. Another owner's version is never kept, because the next commit would then succeed."""
        root_id = self.saga.root.command_id
        try:
            saga = await self.env.store.hot(lambda conn: load_saga(conn, root_id))
        except CommandNotFound:  # a restore lost the command
            raise LeaseLost(root_id) from None
        if saga.root.lease_epoch != self.epoch or saga.root.lease_owner != self.env.owner:
            raise LeaseLost(root_id)
        self.saga = saga

    async def with_heartbeat[T](self, work: Awaitable[T]) -> T:
        """Await slow work while renewing the lease. Losing the lease does not interrupt the work.

        A cancelled renewal may still have committed. The next commit is then stale and reloads the saga.
        """
        timer = asyncio.get_running_loop().call_later(self.renewal_due_in_s(), self._start_renewing)
        try:
            return await work
        finally:
            timer.cancel()
            renewing, self._renewing = self._renewing, None
            if renewing is not None:
                renewing.cancel()
                await asyncio.wait({renewing})

    def renewal_due_in_s(self) -> float:
        """Count from the last commit. Several reads in a row could otherwise outlast the lease without a renewal."""
        return self._committed_at_s + self.env.settings.renew_s - self.env.clock.awake_s()

    def _start_renewing(self) -> None:
        self._renewing = asyncio.create_task(self._keep_renewing_lease(), name="remit-renew")

    async def _keep_renewing_lease(self) -> None:
        """Renew the lease until cancelled, or until it is lost or released."""
        while self.saga.root.lease_owner == self.env.owner:
            delay_s = self.env.settings.renew_s
            try:
                await self.commit(lambda draft: None, fold=False)
            except LeaseLost:
                return
            except StoreError:  # the database may be back before the lease expires
                delay_s /= 10
            await asyncio.sleep(delay_s)

    @asynccontextmanager
    async def throttle_permit(self, command_id: str, *, urgent: bool = True) -> AsyncIterator[None]:
        """Hold a throttle permit for the step's system. Raises SystemPaused.

        Reconciliation and compensation go first, and approved changes before previews. The worker slot is released
        meanwhile, so that a slow system cannot occupy all slots.
        """
        row, pace = self.saga.member(command_id), self.env.pace
        system = self._throttle_name(row)
        if system is None:
            yield
            return
        lane = lane_of(self.saga)
        is_approved = lane.kind is not WorkKind.PROPOSAL
        is_preview = row.kind is CommandKind.GATE and not is_approved
        self.env.note_place(row.root_id, lane.place)
        self.env.slots.release()
        try:
            if not pace.try_acquire(system, tenant=lane.share):
                urgent = urgent or row.compensates is not None
                await self.with_heartbeat(pace.wait(system, tenant=lane.share, urgent=urgent, approved=is_approved))
            try:
                with pace.previewing(system, lane.share) if is_preview else nullcontext():
                    yield
            finally:
                pace.release(system)
        finally:
            await self._take_slot()

    async def _take_slot(self) -> None:
        slots = self.env.slots
        if slots.locked():
            await self.with_heartbeat(slots.acquire())
        else:
            await slots.acquire()

    async def observe(self, command_id: str) -> LookupResult | None:
        """Look up the step's effect. Return None if the system has no lookup."""
        seen = await self.with_heartbeat(self.env.performer.observe(self.action(command_id), self.context(command_id)))
        self.report_to_throttle(command_id, seen)
        return seen

    def report_to_throttle(self, command_id: str, seen: WriteOutcome | LookupResult | None) -> None:
        """Report the result of a request to the throttle."""
        system = self._throttle_name(self.saga.member(command_id))
        if system is not None:
            self.env.pace.record_result(system, seen)

    def _throttle_name(self, row: Command) -> str | None:
        return throttle_name(self.definition, self.saga, row)

    def decision_context(self, saga: SagaState) -> DecisionContext:
        """Return the decision context for that state of the saga."""
        excepted = [command_id for command_id, word in self.authorized.items() if word.in_window]
        return self.env.decision_context(saga, self.definition, self.evidence, excepted)

    def evidence(self, command_id: str) -> Mapping[str, str]:
        """Return what an operator should search for to find the object of a step, or that of its compensation."""
        row = self.saga.member(command_id)
        if row.kind not in (CommandKind.STEP, CommandKind.COMPENSATION):
            return {}
        return step_of(self.definition, self.saga, row).evidence(self.context(command_id))

    def action(self, command_id: str) -> Action[Ports]:
        """Return the action that the row executes."""
        return action_of(self.definition, self.saga, self.saga.member(command_id))

    def jitter(self) -> float:
        """A number in [0, 1)."""
        return self.env.chance.uniform()

    def context(self, command_id: str) -> StepContext:
        """Return the context passed to the step's functions."""
        return step_context(self.saga, self.definition, command_id, installation=self.env.installation, plan=self.plan)

    def receipts(self, command_id: str) -> dict[str, Receipt]:
        """Return the receipts that the step's context has, by command type."""
        return step_receipts(self.saga, self.saga.member(command_id))

    def step_state(self, saga: SagaState, command_id: str, *, but: str | None = None) -> StepState:
        """Return the step's state for `decide`, leaving attempt `but` out of the unproven ones."""
        settings = self.env.settings
        return step_state(
            self.definition,
            saga,
            saga.member(command_id),
            looks_policy=settings.looks,
            but=but,
            now_ms=self.env.clock.now_ms(),
            retry_window_s=settings.retry_window_s,
        )

    def outage_retry_time(self, draft: UnitOfWork, command_id: str, failed: CannotTell) -> int | None:
        """Return when to repeat a read that failed in an outage. None for other errors or after the retry window."""
        settings, waited_s = self.env.settings, outage_s(draft.row(command_id), draft.now_ms)
        if not (failed.outage or is_outage(failed.code)) or waited_s >= settings.retry_window_s:
            return None
        draft.begin_outage(command_id)
        jitter = self.jitter()
        delay_s = max(settings.looks.delay_s(1, jitter, failed.retry_after_s), backoff_s(waited_s, jitter))
        return draft.now_ms + int(delay_s * 1000) + 1


def _apply_guarded(unit: CommitUnit, guard: Guard, conn: Connection) -> None:
    write_then_check(conn, partial(apply_unit, conn, unit), partial(guard, conn, unit))


def set_lease(draft: UnitOfWork, following: Next | None, env: WorkerContext) -> None:
    """Renew the lease if there is work to do; release it if the saga is only waiting."""
    root_id, now = draft.root.command_id, draft.now_ms
    if not isinstance(following, Wait):
        until = now + int(env.settings.lease_s * 1000)
        check_ms = _lease_check_ms(draft.root, until, env)
        draft.set(root_id, lease_owner=env.owner, lease_until_ms=until, next_check_at_ms=check_ms)
        return
    due = following.until_ms
    if not draft.root.is_terminal and draft.root.deadline_at_ms is not None and draft.root.deadline_at_ms > now:
        due = draft.root.deadline_at_ms if due is None else min(due, draft.root.deadline_at_ms)
    ruled = [review for review in draft.saga.reviews if review.verdict is not None and review.closed_at_ms is None]
    if ruled:  # it arrived during this commit, or its system is paused
        soon = min(_ruling_due_ms(draft.saga, draft.row(review.command_id), now, env) for review in ruled)
        due = soon if due is None else min(due, soon)
    draft.set(root_id, lease_owner=None, lease_until_ms=None, next_check_at_ms=due)


def _lease_check_ms(root: Command, until_ms: int, env: WorkerContext) -> int:
    """Return when the sweep should look for an expired lease. Too early is harmless, because a claim checks the lease.

    The column is indexed, so on PostgreSQL changing it adds an entry to every index of the row.
    """
    stored_ms = root.next_check_at_ms
    if stored_ms is None or env.store.engine.dialect.name != "postgresql":
        return until_ms
    early_max_ms = env.settings.lease_s * 1000 * _EARLY_CHECK_SHARE
    return stored_ms if 0 <= until_ms - stored_ms <= early_max_ms else until_ms


def _ruling_due_ms(saga: SagaState, row: Command, now_ms: int, env: WorkerContext) -> int:
    """Return when to try a ruling on the step again. It waits while its system is paused, and for quiescence.

    Each worker times quiescence from when it first sees the attempts. Without earlier tries, every worker that took the
    saga for the first time would add a whole period.
    """
    closed = env.pace.paused_systems()
    until_ms = max(closed.get(name, 0) for name in (row.target_system, f"{row.target_system}/{row.site}"))
    attempts = saga.open_attempts(row.command_id)
    period_s = max((each.quiescent_after_s or 0.0 for each in attempts), default=0.0)
    left_s = min(env.doubts.remaining_s(attempts) or 0.0, period_s / _RULING_TRIES_PER_PERIOD)
    return max(until_ms, now_ms + int(max(env.settings.lock_poll_s, left_s) * 1000))
