"""Journal access for a simulated process: the real writer, with commits that take time and can be lost.

Processes share one in-memory database. A batch is written within one callback, so batches never interleave, as under
the database's write lock. A process can die just before a commit (nothing is stored) or just after it (everything is
stored but not acknowledged).
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from random import Random
from typing import Final, Protocol

from execution.core.unit_of_work import CommitUnit
from execution.store.batches.batch import BatchWriter
from execution.store.batches.executors import run_batch
from execution.store.batches.jobs import StoreJob
from execution.store.errors import StoreUnavailable, UnknownCommit
from execution.store.writer import Store
from server.simulation.engine.loop import SimulatedProcess, VirtualLoop

SLOW_S: Final = 3.0
"""The longest that a slow disk takes, each way."""


class CommitSide(StrEnum):
    """Whether a process dies before or after a commit."""

    BEFORE = "before"
    AFTER = "after"


@dataclass(slots=True, kw_only=True)
class DiskFaultRates:
    """The probabilities of a slow commit, a lost commit response and a database outage."""

    slow: float = 0.0
    lost: float = 0.0
    away: float = 0.0


class CommitObserver(Protocol):
    """An observer of commit boundaries and committed units."""

    def boundary(self, process: SimulatedProcess, side: CommitSide) -> None: ...

    def written(self, process: SimulatedProcess, units: Sequence[CommitUnit]) -> None: ...


class SimulatedDisk:
    """An executor (`execution.store.batches.executors.Executor`) of one process."""

    def __init__(
        self,
        loop: VirtualLoop,
        process: SimulatedProcess,
        rng: Random,
        trouble: DiskFaultRates,
        watcher: CommitObserver,
    ) -> None:
        self._loop = loop
        self._process = process
        self._rng = rng
        self._trouble = trouble
        self._watcher = watcher
        self._writer: BatchWriter | None = None
        self._collected: list[StoreJob] = []
        self._current: Sequence[StoreJob] = ()
        self._busy = False
        self._lost = False

    def open(self, engine: object) -> None:
        """Called once, before any work."""
        self._writer = BatchWriter(engine, self)  # type: ignore[arg-type]  # the engine's type belongs to the store

    def submit(self, job: StoreJob) -> None:
        """Collect the job for the next batch."""
        if not self._process.alive:
            return
        self._collected.append(job)
        if not self._busy:
            self._busy = True
            self._call_after(self._random_delay_s(), self._run_batch)

    async def close(self) -> None:
        """A process of a simulation ends by being killed or by the end of its schedule."""

    def before_commit(self) -> bool:
        """The writer's boundary: False leaves nothing on disk."""
        self._watcher.boundary(self._process, CommitSide.BEFORE)
        if self._rng.random() < self._trouble.lost:
            self._lost = True
            return False
        return self._process.alive

    def after_commit(self) -> bool:
        """The writer's boundary: what was written is on disk."""
        units = [job.work for job in self._current if job.error is None and isinstance(job.work, CommitUnit)]
        self._watcher.written(self._process, units)
        self._watcher.boundary(self._process, CommitSide.AFTER)
        self._lost = self._rng.random() < self._trouble.lost
        return self._process.alive

    def _random_delay_s(self) -> float:
        return self._rng.random() * SLOW_S if self._rng.random() < self._trouble.slow else 0.0

    def _call_after(self, delay: float, callback: Callable[[], None]) -> None:
        if delay:
            self._loop.call_later(delay, callback, context=self._process.context)
        else:
            self._loop.call_soon(callback, context=self._process.context)

    def _run_batch(self) -> None:
        assert self._writer is not None
        jobs, self._collected = self._collected, []
        if self._rng.random() < self._trouble.away:
            for job in jobs:
                job.error = StoreUnavailable("the database is unavailable")
            self._deliver_outcomes(jobs)
            self._schedule_next_batch()
            return
        self._current = [job for job in jobs if not job.reading]
        run_batch(self._writer, jobs, self._schedule_acknowledgement)
        if not self._current:
            self._schedule_next_batch()

    def _schedule_acknowledgement(self, jobs: Sequence[StoreJob]) -> None:
        if not self._process.alive:
            return
        if jobs[0].reading:
            self._deliver_outcomes(jobs)
            return
        if self._lost:
            for job in jobs:
                job.error = job.error or UnknownCommit("the commit response was lost")
            self._lost = False
        self._call_after(self._random_delay_s(), lambda: self._acknowledge_batch(jobs))

    def _acknowledge_batch(self, jobs: Sequence[StoreJob]) -> None:
        self._deliver_outcomes(jobs)
        self._schedule_next_batch()

    def _deliver_outcomes(self, jobs: Sequence[StoreJob]) -> None:
        for job in jobs:
            job.deliver()

    def _schedule_next_batch(self) -> None:
        self._busy = bool(self._collected)
        if self._busy:
            self._call_after(self._random_delay_s(), self._run_batch)


def simulated_store(engine: object, disk: SimulatedDisk) -> Store:
    """A store over the shared database, by way of that process's disk."""
    return Store(engine, executor=disk)  # type: ignore[arg-type]  # the engine's type belongs to the store
