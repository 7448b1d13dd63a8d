"""Starts, kills and restarts the simulated workers and gateway, and connects them through a lossy bus."""

import asyncio
from collections.abc import Callable
from functools import partial
from random import Random
from typing import Final

from execution.admin.operations import Operations
from execution.admission.intake import Intake
from execution.articles.hooks import STANDARD_HOOKS
from execution.articles.status.reader import ArticleStatusReader
from execution.bus.memory import MemoryBus
from execution.catalog import Catalog
from execution.core.command import DueSaga, SagaState
from execution.engine.after_restore import freeze_after_restore
from execution.store.commands import registry
from execution.store.connection import Connection
from execution.store.writer import Store
from execution.worker import Worker
from server.simulation.engine.environment import ScheduleEnvironment
from server.simulation.engine.journal_io import CommitSide, SimulatedDisk, simulated_store
from server.simulation.engine.loop import SimulatedProcess, VirtualLoop
from server.simulation.engine.network import STALLS_S
from server.simulation.engine.operators import APPROVERS
from server.simulation.engine.participants import AuditActor, SimulatedGateway
from server.simulation.engine.seeded_machine import SeededJitter, VirtualClock, seeded_random

BACK_S: Final = 1.0
"""The delay before a supervisor restarts a dead process."""
CUT_OFF: Final = 0.3
CUT_OFF_S: Final = 0.5
"""How often, and how soon, the first start after a restore is interrupted."""
BUS_S: Final = 2.0
"""The longest that a bus delays a message."""


class UnreliableBus(MemoryBus):
    """One worker's end of a bus that loses, duplicates and delays messages."""

    def __init__(self, loop: VirtualLoop, rng: Random, fleet: ProcessFleet) -> None:
        super().__init__()
        self._loop = loop
        self._rng = rng
        self._fleet = fleet

    def publish(self, due: DueSaga) -> None:
        """Publish a message, which may be lost."""
        if self._rng.random() < self._fleet.bus_loses:
            return
        self._deliver_after_delay(due)
        if self._rng.random() < self._fleet.bus_doubles:
            self._deliver_after_delay(due)

    def _deliver_after_delay(self, due: DueSaga) -> None:
        delay = self._rng.random() * BUS_S if self._rng.random() < self._fleet.bus_doubles else 0.0
        self._loop.schedule_external(delay, self._fleet.deliver_message, self._rng.random(), due)

    def receive_message(self, due: DueSaga) -> None:
        """Receive a delivered message."""
        super().publish(due)


class WorkerProcess:
    """A worker process and its parts."""

    def __init__(
        self,
        number: int,
        process: SimulatedProcess,
        worker: Worker,
        bus: UnreliableBus,
        task: asyncio.Task[None],
        stop: asyncio.Event,
    ) -> None:
        self.number = number
        self.process = process
        self.worker = worker
        self.bus = bus
        self.task = task
        self.stop = stop


class ProcessFleet:
    """All simulated processes.

    `kills` counts crashes, `catalogs` maps process names to their catalogs, and `changed_at_ms` is when the next
    release began accepting proposals.
    """

    def __init__(self, schedule: ScheduleEnvironment) -> None:
        self._at = schedule
        self._rng = seeded_random(f"{schedule.scenario.seed} fleet")
        self.bus_loses = schedule.scenario.bus_loses
        self.bus_doubles = schedule.scenario.bus_doubles
        self._stalls = schedule.scenario.trouble.stalls
        self.members: dict[int, WorkerProcess] = {}
        self.kills = 0
        self.catalogs: dict[str, Catalog] = {}
        self.changed_at_ms: int | None = None
        self._retired: set[int] = set()
        self._returns = 0
        self._started = 0
        self._openings = 0
        self._boundaries = {CommitSide.BEFORE: 0, CommitSide.AFTER: 0}
        self._deaths = {(death.commit, death.side) for death in schedule.scenario.deaths}
        self._ended: list[str] = []
        schedule.witness.on_boundary = self._on_commit_boundary
        self.gateway = self._new_gateway()

    def start(self) -> None:
        """Bring every worker up."""
        for number in range(self._at.scenario.workers):
            self._start_worker(number)

    def stop_faults(self) -> None:
        """Stop losing bus messages and stalling workers."""
        self.bus_loses = self.bus_doubles = self._stalls = 0.0

    def deliver_message(self, where: float, due: DueSaga) -> None:
        """Deliver a message to one running worker."""
        members = list(self.members.values())
        if members:
            members[int(where * len(members))].bus.receive_message(due)

    def broken(self) -> list[str]:
        """Workers whose loops ended by themselves."""
        for member in self.members.values():
            self._record_worker_exit(member)
        return self._ended

    def pick_running_worker(self, where: float) -> WorkerProcess | None:
        """One of the workers that are up."""
        members = list(self.members.values())
        return members[int(where * len(members))] if members else None

    def kill(self, member: WorkerProcess, back_s: float = BACK_S) -> None:
        """`kill -9`, and a supervisor that starts it again."""
        if self.members.get(member.number) is not member:
            return
        self._record_worker_exit(member)
        del self.members[member.number]
        self.kills += 1
        self._at.loop.kill(member.process)
        self._at.loop.schedule_external(back_s, self._start_worker, member.number)

    def kill_gateway(self) -> None:
        """Kill and immediately restart the gateway. Pending calls get no response."""
        self.kills += 1
        self._at.loop.kill(self.gateway.process)
        self.gateway = self._new_gateway()

    def upgrade(self, within_s: float) -> None:
        """A rolling restart with the next release: beside each worker comes a new one, and some time later the old one
        is told to end. Meanwhile the gateway is replaced."""
        loop, workers = self._at.loop, self._at.scenario.workers
        for number in range(workers):
            begins_s = self._rng.random() * within_s / 2
            loop.schedule_external(begins_s, self._start_worker, number + workers)
            loop.schedule_external(begins_s + self._rng.random() * within_s / 2, self._stop_worker_gracefully, number)
        loop.schedule_external(self._rng.random() * within_s, self._switch_gateway_release)

    def _switch_gateway_release(self) -> None:
        self.changed_at_ms = self._at.clock.now_ms()
        self.kill_gateway()

    def _stop_worker_gracefully(self, number: int) -> None:
        """Simulate SIGTERM: the worker finishes what it can and is not restarted."""
        self._retired.add(number)
        member = self.members.get(number)
        if member is not None:
            self._at.loop.call_soon(member.stop.set, context=member.process.context)
            member.task.add_done_callback(lambda _: self._on_worker_exit(member), context=self._at.loop.world.context)

    def _on_worker_exit(self, member: WorkerProcess) -> None:
        if self.members.get(member.number) is member:
            self._record_worker_exit(member)
            del self.members[member.number]
            self._at.loop.kill(member.process)

    async def hunts(self, hunt: AuditActor) -> bool:
        """Run an audit in a separate process, and return whether it opened new reviews."""
        process = self._new_process("auditor")
        return await hunt.finds(process, self._new_store_for_process(process))

    @property
    def is_down(self) -> bool:
        """Whether no process is available to handle calls."""
        return not self.gateway.process.alive

    def restore_journal(self, backup: bytes) -> None:
        """Stop all processes and restore the journal. The first process to start runs post-restore recovery."""
        for member in list(self.members.values()):
            self.kill(member)
        self._at.loop.kill(self.gateway.process)
        self.kills += 1
        self._at.bench.restore_backup(backup)
        sagas = self._at.bench.read(_all_sagas)
        self._at.witness.reset_after_restore(sagas)
        self._at.actors.people.went_back(sagas)
        self._returns += 1
        self._recover_after_restore(self._rng.random() < CUT_OFF)

    @property
    def incarnation(self) -> str:
        """The journal's current incarnation."""
        return f"inc_{1 + self._returns}"

    def _recover_after_restore(self, is_cut_off: bool) -> None:
        """Run post-restore recovery, repeating it if interrupted."""
        process = self._new_process("start")
        store, at = self._new_store_for_process(process), self._at
        clock = VirtualClock(at.loop, at.wall, process)
        starting = at.loop.spawn(process, freeze_after_restore(store, clock, at.ids, self.incarnation))
        if is_cut_off:
            at.loop.schedule_external(self._rng.random() * CUT_OFF_S, self._interrupt_recovery, process)
        starting.add_done_callback(lambda _: self._finish_recovery(process), context=at.loop.world.context)

    def _interrupt_recovery(self, process: SimulatedProcess) -> None:
        if self.is_down:
            self._at.loop.kill(process)
            self._recover_after_restore(is_cut_off=False)

    def _finish_recovery(self, process: SimulatedProcess) -> None:
        self._at.loop.kill(process)
        self.gateway = self._new_gateway()

    def _record_worker_exit(self, member: WorkerProcess) -> None:
        if not member.task.done() or member.task.cancelled():
            return
        if member.task.exception() is not None or member.number not in self._retired:
            self._ended.append(f"a worker ended: {member.task.exception()!r}")

    def _on_commit_boundary(self, process: SimulatedProcess, side: CommitSide) -> None:
        self._boundaries[side] += 1
        if (
            side is CommitSide.AFTER
            and self._stalls
            and self._may_have_fenced(process)
            and self._rng.random() < self._stalls
        ):
            self._at.loop.pause(process, self._rng.choice(STALLS_S))
        if (self._boundaries[side], side) not in self._deaths:
            return
        if process is self.gateway.process:
            self.kill_gateway()
        for member in list(self.members.values()):
            if member.process is process:
                self.kill(member)

    async def _crash_on_content_read(self, process: SimulatedProcess) -> None:
        """Crash a worker that reads the content, once the scenario's threshold is reached."""
        self._openings += 1
        if self._openings <= (self._at.scenario.deadly or 0):
            return
        for member in list(self.members.values()):
            if member.process is process:
                self.kill(member)
        await self._at.loop.create_future()

    def _may_have_fenced(self, process: SimulatedProcess) -> bool:
        """Whether it holds a connection, and the commit that was just made may be the fence of what it will write."""
        return any(process in wire.unwritten.values() for wire in self._at.world.wires)

    def _new_store_for_process(self, process: SimulatedProcess) -> Store:
        rng = seeded_random(f"{self._at.scenario.seed} {process.name}")
        disk = SimulatedDisk(self._at.loop, process, rng, self._at.disk_trouble, self._at.witness)
        return simulated_store(self._at.bench.store.engine, disk)

    def _new_process(self, kind: str) -> SimulatedProcess:
        self._started += 1
        return self._at.loop.process(f"{kind}-{self._started}")

    def _start_worker(self, number: int) -> None:
        if number in self._retired:
            return
        if self.is_down:
            self._at.loop.schedule_external(BACK_S, self._start_worker, number)
            return
        at, process = self._at, self._new_process("worker")
        is_next, place = divmod(number, at.scenario.workers)
        self.catalogs[process.name] = at.releases[is_next]
        store = self._new_store_for_process(process)
        rng = seeded_random(f"{at.scenario.seed} {process.name} bus")
        bus = UnreliableBus(at.loop, rng, self)
        worker = Worker(
            hooks=STANDARD_HOOKS,
            store=store,
            catalog=self.catalogs[process.name],
            ports=at.world.ports(
                store, partial(self._crash_on_content_read, process) if at.scenario.deadly is not None else None
            ),
            clock=VirtualClock(at.loop, at.wall, process, skew_s=(place - 1) * 0.1),
            ids=at.ids,
            chance=SeededJitter(seeded_random(f"{at.scenario.seed} {process.name} chance")),
            settings=at.settings,
            owner=process.name,
            installation="inst_simulation",
            incarnation=self.incarnation,
            approvers=APPROVERS,
            operators=APPROVERS,
            bus=bus,
        )
        stop = asyncio.Event()
        task = at.loop.spawn(process, worker.run(stop))
        self.members[number] = WorkerProcess(number, process, worker, bus, task, stop)

    def _new_gateway(self) -> SimulatedGateway:
        at, process = self._at, self._new_process("gateway")
        catalog = at.releases[0 if self.changed_at_ms is None else -1]
        self.catalogs[process.name] = catalog
        store, clock = self._new_store_for_process(process), VirtualClock(self._at.loop, self._at.wall, process)
        wake: Callable[[DueSaga], None] = UnreliableBus(at.loop, self._rng, self).publish
        return SimulatedGateway(
            process,
            Intake(store, catalog, clock, at.ids, at.settings, wake=wake),
            Operations(store, clock, wake=wake),
            ArticleStatusReader(store, catalog, clock),
            store,
        )


def _all_sagas(conn: Connection) -> list[SagaState]:
    roots, _ = registry.page_of_roots(conn, registry.RootFilter(), limit=50)
    return [registry.load_saga(conn, root.command_id) for root in roots]


class SimulatedDeployment(ScheduleEnvironment):
    """An environment with Remit's processes running in it."""

    fleet: ProcessFleet
