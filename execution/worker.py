"""The worker: relays the outbox, sweeps for due sagas and runs them in a bounded number of slots.

The journal records when each saga is next due: for an expired lease, a retry, a lookup, an approval or a schedule. Any
worker's sweep finds those sagas, so a crash loses no work. Timers and the bus only reduce latency. A duplicate wake-up
is harmless too, because a saga runs only under its lease and from its stored state.

A saga starts at once unless its lane has a backlog. It then waits in `Backlogs`, which shares the worker fairly.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from execution.bus.memory import MemoryBus
from execution.bus.network import NetworkBus
from execution.bus.protocol import Bus
from execution.bus.signals import FAST_POLL_S, Signals
from execution.catalog import Catalog
from execution.core.command import DueSaga
from execution.core.decisions.outage import Pause
from execution.engine.hooks import Hooks
from execution.engine.leased_saga import LeasedSaga, WorkerContext
from execution.engine.orchestrator import release_lease, run_saga
from execution.engine.performer import Performer
from execution.engine.quarantine import NeedsIsolation
from execution.engine.quiescence_timer import QuiescenceTimer
from execution.engine.scheduling.backlogs import Backlogs, Queued
from execution.engine.scheduling.sweep_range import SweepRange
from execution.engine.scheduling.throttle import Throttle
from execution.policy.people import Approvers
from execution.policy.restrictions import RestrictionCache, RestrictionSnapshot
from execution.policy.size_limits import SizeLimit
from execution.policy.write_limits import LimitsSource, no_limits
from execution.ports import Clock, IdGenerator, Ports, RandomSource
from execution.settings import EngineSettings
from execution.store.batches.idle_poll import IdlePoll
from execution.store.batches.jobs import PrefetchingWork
from execution.store.commands import outbox
from execution.store.commands.due_work import DueWork, Position
from execution.store.commands.registry import due_roots, steps_waiting_for_window
from execution.store.connection import Connection
from execution.store.errors import StoreError
from execution.store.fleet import pauses
from execution.store.writer import Store

_LOG: Final = logging.getLogger("remit.worker")
RELAY_BATCH: Final = 500
_RELAYED_MAX: Final = 64
"""If more sagas of one batch are still due, they are left to the sweep, which can queue them without loading them."""
RELEASE_S: Final = 2.0
"""The time allowed for releasing leases after the grace period."""
CLAIMING_MAX: Final = 8
"""A worker with this many sagas between requests counts as busy, so that a burst is spread over all workers."""
TIMER_MAX_S: Final = 60.0
"""Sagas due within this time get a local timer. The sweep finds the others."""
THAW_S: Final = 900.0
"""How often to check for changed freeze windows. Once is not enough while workers with the old configuration run."""


class Worker:
    """Runs sagas until it is told to stop. `peers` is the number of other workers, if known.

    Replace `idle_sweep` and `idle_relay` to let these polls pause while the journal does not change.
    """

    def __init__(
        self,
        *,
        store: Store,
        catalog: Catalog,
        ports: Ports,
        clock: Clock,
        ids: IdGenerator,
        chance: RandomSource,
        settings: EngineSettings,
        owner: str,
        installation: str,
        incarnation: str,
        approvers: Approvers,
        operators: Approvers,
        hooks: Hooks[LeasedSaga, WorkerContext],
        bus: Bus | None = None,
        pace: Throttle | None = None,
        signals: Signals | None = None,
        size_limits: Callable[[], Mapping[str, SizeLimit]] = dict,
        limits_of: LimitsSource = no_limits,
    ) -> None:
        self._settings = settings
        self._clock = clock
        self._store = store
        self._bus = bus or MemoryBus()
        self._saga_tasks: dict[str, asyncio.Task[None]] = {}
        self._run_again: set[str] = set()
        self._crash_suspects: set[str] = set()
        self._queued_at_s: dict[DueSaga, float] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._starting = asyncio.Lock()
        self._sweep_range = SweepRange()
        self._backlogs = Backlogs(clock, lambda place: self.env.pace.rules_of(place))
        self.draining = False
        self.peers = 0
        self.idle_sweep = IdlePoll((), clock.now_ms)
        self.idle_relay = IdlePoll((), clock.now_ms)
        self.env = WorkerContext(
            store=store,
            catalog=catalog,
            performer=Performer(
                ports=replace(ports, journal=store),
                observe_deadline_s=settings.observe_deadline_s,
                ceiling_s=settings.preview_ceiling_s,
            ),
            clock=clock,
            ids=ids,
            chance=chance,
            settings=settings,
            doubts=QuiescenceTimer(clock),
            pace=pace or Throttle(clock),
            owner=owner,
            installation=installation,
            incarnation=incarnation,
            approvers=approvers,
            operators=operators,
            restraints=RestrictionCache(operators),
            slots=asyncio.Semaphore(settings.slots),
            signals=signals or Signals(),
            limits_of=limits_of,
            wake=self.wake,
            admit=self._backlogs.admit,
            note_place=self._backlogs.note_place,
            size_limits=size_limits,
            hooks=hooks,
        )

    @property
    def running(self) -> int:
        """The number of sagas in progress. Between two sagas of a backlog, the next one counts."""
        if self._backlogs and not self._saga_tasks:
            return 1
        return len(self._saga_tasks)

    def watch_load(self, busy_s: Callable[[], float]) -> None:
        """Run several sagas of a backlog at once only while there is spare time. `busy_s` sums the process's work."""
        self._backlogs.spare_time.busy_s = busy_s

    def is_busy(self) -> bool:
        """Whether new work would wait here and should be left to the other workers."""
        # Every worker's sweep finds a backlog, so the others have it too. Waiting for them would only delay new work.
        if not self.peers or self._backlogs:
            return False
        in_flight, saturated = self.env.pace.load()
        return saturated or self.env.slots.locked() or self.running - in_flight >= CLAIMING_MAX

    def wake(self, due: DueSaga) -> None:
        """Queue the saga to run soon."""
        self._bus.enqueue(due)

    async def run(self, stop: asyncio.Event, *, grace_s: float = 10.0, drain: bool = False) -> None:
        """Run until `stop` is set, then give running sagas `grace_s` to finish.

        With `drain`, they finish only their current step, and their leases are released.
        """
        loops = [
            asyncio.create_task(self._consume_bus_messages(), name="remit-consume"),
            asyncio.create_task(
                self._run_periodically(self._outbox_poll_interval_s, self.relay_outbox), name="remit-relay"
            ),
            asyncio.create_task(self._run_periodically(lambda: self._settings.sweep_s, self.sweep), name="remit-sweep"),
            asyncio.create_task(self._run_periodically(lambda: THAW_S, self.wake_unfrozen), name="remit-thaw"),
            asyncio.create_task(self._work_off_backlogs(), name="remit-backlogs"),
        ]
        stopping = asyncio.create_task(stop.wait(), name="remit-stop")
        try:
            # A loop ends only by raising. The worker then stops, rather than run on without its sweep or its bus.
            await asyncio.wait([*loops, stopping], return_when=asyncio.FIRST_COMPLETED)
        finally:
            if drain:
                self.draining = True
                self.env.pace.stop()
            await self._shut_down([*loops, stopping], grace_s)
        for task in loops:
            if task.cancelled():
                continue
            error = task.exception()
            if error is not None:
                raise error

    async def _shut_down(self, loops: list[asyncio.Task[None] | asyncio.Task[bool]], grace_s: float) -> None:
        """Stop taking work, give running sagas `grace_s` to finish, and cancel the rest."""
        for task in loops:
            task.cancel()
        for timer in self._timers.values():
            timer.cancel()
        await asyncio.gather(*loops, return_exceptions=True)

        saga_tasks = list(self._saga_tasks.values())
        if saga_tasks:
            await asyncio.wait(saga_tasks, timeout=grace_s)
        unfinished = list(self._saga_tasks)
        # Cancelling is as safe as a crash, because every request in flight has an open attempt in the journal.
        for saga_task in saga_tasks:
            saga_task.cancel()
        await asyncio.gather(*saga_tasks, return_exceptions=True)
        for task in self.env.late_responses:
            task.cancel()
        await asyncio.gather(*self.env.late_responses, return_exceptions=True)
        if self.draining and unfinished:
            _LOG.warning("interrupted %d commands; the next worker checks their outcome", len(unfinished))
            releases = (release_lease(self.env, root_id, clean=False) for root_id in unfinished)
            # A lease that is not released in time expires by itself.
            with suppress(TimeoutError):
                await asyncio.wait_for(asyncio.gather(*releases, return_exceptions=True), RELEASE_S)

    def _outbox_poll_interval_s(self) -> float:
        if isinstance(self._bus, NetworkBus) and not self._bus.connected:
            # Without the bus, polling is the only way to learn of work that other processes have accepted.
            return min(self._settings.relay_s, FAST_POLL_S)
        return self._settings.relay_s

    async def _run_periodically(self, interval_s: Callable[[], float], work: Callable[[], Awaitable[None]]) -> None:
        """Repeat the work until cancelled, also through an outage of the journal."""
        while True:
            try:
                await work()
                self._store.outage.succeeded(work)
            except StoreError as error:
                self._store.outage.failed(work, error, self._clock.awake_s())
            await asyncio.sleep(interval_s())

    async def _consume_bus_messages(self) -> None:
        """Start a task for each saga that is woken, with at most one task per saga."""
        while True:
            due = await self._bus.next()
            self._queued_at_s.pop(due, None)
            await self._start_saga(due)

    async def _work_off_backlogs(self) -> None:
        while True:
            queued = await self._backlogs.next()
            await self._start_saga(DueSaga(queued.root_id, queued.lane.tenant), queued)

    async def _start_saga(self, due: DueSaga, queued: Queued | None = None) -> None:
        """Wait for a slot and start the saga's task. The bus and the backlogs take turns at this."""
        async with self._starting:
            if due.root_id in self._saga_tasks:
                # The running task may have loaded the saga before the change that this message announces.
                self._run_again.add(due.root_id)
                return

            # A saga that is suspected of crashing workers runs alone, so that another crash is not blamed on others.
            alone = due.root_id in self._crash_suspects
            self._crash_suspects.discard(due.root_id)
            if alone and self._saga_tasks:
                await asyncio.wait(self._saga_tasks.values())
            await self.env.slots.acquire()
            if queued is not None:
                self._backlogs.begin(queued)
            task = asyncio.create_task(self._run_saga(due, alone=alone), name=f"remit-{due.root_id}")
            task.add_done_callback(_report_crash)
            self._saga_tasks[due.root_id] = task
            if alone:
                await asyncio.wait({task})

    async def _run_saga(self, due: DueSaga, *, alone: bool) -> None:
        """Run the saga in the slot that the caller acquired, and arrange its next run."""
        root_id = due.root_id
        next_ms: int | None = None
        try:
            next_ms = await run_saga(self.env, root_id, alone=alone, draining=lambda: self.draining)
        except NeedsIsolation:
            _LOG.warning("command_isolated", extra={"root_id": root_id})
            self._crash_suspects.add(root_id)
            self._run_again.add(root_id)
        except StoreError as error:
            # No retry is needed here. The sweep finds the saga again, at the latest when its lease expires.
            if not self._store.outage.explains(error):
                _LOG.warning("drive_interrupted", extra={"root_id": root_id, "code": error.code})
        finally:
            self.env.slots.release()
            self._backlogs.finish(root_id)
            del self._saga_tasks[root_id]
        if self.draining:
            self._bus.publish(due)  # another worker continues it
        elif root_id in self._run_again:
            self._run_again.discard(root_id)
            self.wake(due)
        self._set_timer(due, next_ms)

    def _set_timer(self, due: DueSaga, due_ms: int | None) -> None:
        """Replace the saga's timer, so that a short wait does not last until the next sweep."""
        timer = self._timers.pop(due.root_id, None)
        if timer is not None:
            timer.cancel()
        if due_ms is None:
            return
        delay_s = max(0.0, (due_ms - self._clock.now_ms()) / 1000.0)
        if delay_s <= TIMER_MAX_S:
            loop = asyncio.get_running_loop()
            self._timers[due.root_id] = loop.call_later(delay_s + 0.001, self._timer_due, due)

    def _timer_due(self, due: DueSaga) -> None:
        self._timers.pop(due.root_id, None)
        self.wake(due)

    async def relay_outbox(self) -> None:
        """Publish the unsent outbox rows of sagas that are still due, and mark all rows as sent.

        Whoever writes a row also wakes a worker, so most of these sagas have already run.
        """
        if self.idle_relay.can_skip():
            return
        while True:
            read_unsent = PrefetchingWork(lambda conn: outbox.unsent_messages(conn, RELAY_BATCH))
            messages = await self._store.hot(read_unsent)
            if not messages:
                break
            now_ms = self._clock.now_ms()
            unheard = [message.due for message in messages if self._needs_waking(message, now_ms)]
            if len(unheard) <= _RELAYED_MAX:
                for due in unheard:
                    self._bus.publish(due)
            # Rows are marked after they are published, so a crash in between repeats a wake-up instead of losing it.
            outbox_ids = [message.outbox_id for message in messages]
            mark_sent = partial(outbox.mark_sent, outbox_ids=outbox_ids, now_ms=now_ms)
            await self._store.transact(mark_sent, locks=("outbox",))
            if len(messages) < RELAY_BATCH:
                return
        self.idle_relay.found_nothing()

    def _needs_waking(self, message: outbox.OutboxMessage, now_ms: int) -> bool:
        root_id = message.due.root_id
        is_due = message.due_at_ms is not None and message.due_at_ms <= now_ms
        return is_due and root_id not in self._saga_tasks and not self._backlogs.holds(root_id, message.due_at_ms)

    async def wake_unfrozen(self) -> None:
        """Wake the sagas that wait for a freeze window whose configuration has changed."""
        now_ms = self._clock.now_ms()
        windows = self._settings.windows
        waiting_steps = await self._store.read(lambda conn: steps_waiting_for_window(conn, now_ms))
        for row in waiting_steps:
            freeze = windows.for_step(row).active_freeze(now_ms)
            if freeze is None or freeze.until_ms != row.next_check_at_ms:
                self.wake(DueSaga(row.root_id, row.tenant))

    async def sweep(self) -> None:
        """Queue the sagas that are due, and load the current pauses and restrictions.

        A saga is not put on the bus again until the bus may have lost it. Those of a backlog do not pass through it.
        """
        lost_before_s = self._clock.awake_s() - self._settings.lease_s
        self._queued_at_s = {due: queued_s for due, queued_s in self._queued_at_s.items() if queued_s > lost_before_s}

        # Pauses are shared through the journal, so that all workers leave a failing system alone.
        new_pauses = self.env.pace.take_new_pauses()
        if new_pauses:
            await self._store.transact(lambda conn: pauses.record_pauses(conn, new_pauses), locks=("pauses",))
        if self.idle_sweep.can_skip():
            return

        now_ms = self._clock.now_ms()
        definitions = self.env.catalog.known_definitions
        restrictions = self.env.restraints
        lease_ms = int(self._settings.lease_s * 1000)
        page_after = self._sweep_range.next_page(now_ms, has_backlog=bool(self._backlogs), pass_every_ms=lease_ms)

        def read_due_work(
            conn: Connection,
        ) -> tuple[tuple[list[DueWork], Position | None], dict[str, Pause], RestrictionSnapshot]:
            return (
                self._sweep_range.read(conn, page_after, now_ms, self._settings.sweep_batch, definitions),
                pauses.active_pauses(conn, now_ms),
                restrictions.read_snapshot(conn),
            )

        (due_sagas, resume_after), active_pauses, snapshot = await self._store.hot(PrefetchingWork(read_due_work))
        self.env.pace.adopt_pauses(active_pauses)
        await restrictions.apply_snapshot(snapshot, self._store, now_ms)
        self._queue_due_sagas(due_sagas)
        self._sweep_range.advance(now_ms, page_after, resume_after)
        is_idle = not (due_sagas or active_pauses or self.running)
        if self.idle_sweep.files and is_idle:
            await self._look_ahead(now_ms)

    def _queue_due_sagas(self, found: list[DueWork]) -> None:
        waiting = [each for each in found if each.root_id not in self._saga_tasks]
        for each in self._backlogs.sort_out(waiting):
            due = DueSaga(each.root_id, each.lane.tenant)
            if due not in self._queued_at_s:
                self._queued_at_s[due] = self._clock.awake_s()
                self._bus.enqueue(due)

    async def _look_ahead(self, now_ms: int) -> None:
        """Let the sweep pause unless a schedule, retry or lease ends meanwhile. Those end without a write."""
        until_ms = now_ms + self.idle_sweep.pause_ms
        definitions = self.env.catalog.known_definitions
        due_soon = await self._store.hot(lambda conn: due_roots(conn, until_ms, 1, definitions))
        if not due_soon:
            self.idle_sweep.found_nothing()


def _report_crash(task: asyncio.Task[None]) -> None:
    """Log an unexpected exception at once. The saga is picked up again when its lease expires."""
    if task.cancelled():
        return
    error = task.exception()
    if error is not None:
        context = {"message": f"{task.get_name()} raised an unexpected exception", "exception": error, "task": task}
        task.get_loop().call_exception_handler(context)
