"""Runs a process's writes to PostgreSQL on several connections at once.

Units and admissions form separate batches, so a fence never waits for an admission. Other functions share a batch only
if they name the same locks, and either all or none of them write a unit. Jobs that name the same saga or lock keep
their order. A function that must run alone follows all earlier units and functions, and precedes all later ones.

A function runs alone unless it names its locks, so that code written for SQLite's single writer stays correct.
"""

import asyncio
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from enum import Enum, auto
from typing import Final

from sqlalchemy import Engine

from execution.core.unit_of_work import CommitUnit
from execution.store.batches import executors
from execution.store.batches.batch import BATCH_MAX, BatchWriter
from execution.store.batches.jobs import AdmissionWork, StoreJob, UnitWork
from execution.store.drivers.engine import WRITERS_MAX
from execution.store.errors import StoreClosed, StoreUnavailable


class _BatchKind(Enum):
    UNITS = auto()
    ADMISSIONS = auto()
    FUNCTIONS = auto()
    EXCLUSIVE = auto()


_RUNNING_MAX: Final = {_BatchKind.UNITS: WRITERS_MAX, _BatchKind.ADMISSIONS: 2, _BatchKind.FUNCTIONS: WRITERS_MAX}
_JOBS_MAX: Final = {_BatchKind.UNITS: 16, _BatchKind.ADMISSIONS: 32, _BatchKind.FUNCTIONS: 8}
"""A burst of units is split, so that the server works on one part while this process prepares the next. Each admission
adds statements while the tenant's counters are locked, and each function adds round trips.
"""


class ConcurrentExecutor:
    """Forms batches on the event loop, and runs each on a thread."""

    _writer: BatchWriter

    def __init__(self) -> None:
        self._threads = ThreadPoolExecutor(sum(_RUNNING_MAX.values()), "remit-writer")
        self._pending: list[StoreJob] = []
        self._running = Counter[_BatchKind]()
        self._busy: set[str] = set()
        self._is_scheduled = self._closing = False
        self._drained = asyncio.Event()

    def open(self, engine: Engine) -> None:
        self._writer = BatchWriter(engine)

    def submit(self, job: StoreJob) -> None:
        """Queue the job. Batches start at the end of this event loop iteration."""
        if self._closing:
            raise StoreClosed("the store is closed")
        if len(self._pending) >= executors.WAITING_MAX:
            raise StoreUnavailable("too many writes are waiting for the database")
        self._pending.append(job)
        if not self._is_scheduled:
            self._is_scheduled = True
            job.future.get_loop().call_soon(self._start_batches)

    async def close(self) -> None:
        """Finish the queued jobs, then end the threads."""
        self._closing = True
        if self._pending or self._running.total():
            await self._drained.wait()
        self._threads.shutdown()

    def _start_batches(self) -> None:
        self._is_scheduled = False
        while self._pending and not self._running[_BatchKind.EXCLUSIVE] and (batch := self._next_batch()):
            kind, jobs = batch
            taken = set(jobs)
            self._pending = [job for job in self._pending if job not in taken]
            self._running[kind] += 1
            self._busy.update(key for job in jobs for key in _ordering_keys(job))
            self._threads.submit(self._run_batch, asyncio.get_running_loop(), kind, jobs)
        if self._closing and not self._pending and not self._running.total():
            self._drained.set()

    def _next_batch(self) -> tuple[_BatchKind, list[StoreJob]] | None:
        """Return the oldest job that may start, with the others of its kind."""
        if any(job.locks is None for job in self._pending):
            jobs = [job for job in self._pending if not isinstance(job.work, AdmissionWork)]
            return None if self._running.total() else (_BatchKind.EXCLUSIVE, jobs[:BATCH_MAX])
        kinds = [kind for kind, most in _RUNNING_MAX.items() if self._running[kind] < most]
        jobs, blocked = list[StoreJob](), set(self._busy)
        for job in self._pending:
            kind, keys = _batch_kind_of(job), _ordering_keys(job)
            is_taken = kind in kinds and blocked.isdisjoint(keys)
            if kind is _BatchKind.FUNCTIONS and jobs and not _can_share_transaction(job, jobs[0]):
                is_taken = False
            if is_taken:
                kinds = [kind]
                jobs.append(job)
                if len(jobs) >= self._batch_size(kind):
                    break
            if not is_taken or kind is _BatchKind.ADMISSIONS:  # admissions of one batch do not see each other's writes
                blocked.update(keys)
        return (kinds[0], jobs) if jobs else None

    def _batch_size(self, kind: _BatchKind) -> int:
        """A backlog of units gets larger batches, which cost less for each."""
        share = min(len(self._pending) // WRITERS_MAX, BATCH_MAX) if kind is _BatchKind.UNITS else 0
        return max(_JOBS_MAX[kind], share)

    def _run_batch(self, loop: asyncio.AbstractEventLoop, kind: _BatchKind, jobs: list[StoreJob]) -> None:
        executors.run_batch(self._writer, jobs, lambda _: None)
        if not loop.is_closed():
            loop.call_soon_threadsafe(self._finish_batch, kind, jobs)

    def _finish_batch(self, kind: _BatchKind, jobs: list[StoreJob]) -> None:
        self._running[kind] -= 1
        for job in jobs:
            self._busy.difference_update(_ordering_keys(job))
            job.deliver()
        self._start_batches()


def _batch_kind_of(job: StoreJob) -> _BatchKind:
    if isinstance(job.work, CommitUnit):
        return _BatchKind.UNITS
    return _BatchKind.ADMISSIONS if isinstance(job.work, AdmissionWork) else _BatchKind.FUNCTIONS


def _can_share_transaction(job: StoreJob, other: StoreJob) -> bool:
    """Keep guarded units apart from other functions, which may lock rows that all of a host's workers need.

    The host's high-water mark is such a row. It would stay locked for as long as the unit's checks take.
    """
    return job.locks == other.locks and isinstance(job.work, UnitWork) == isinstance(other.work, UnitWork)


def _ordering_keys(job: StoreJob) -> tuple[str, ...]:
    """Return the names that order the job among others."""
    locks = tuple(job.locks or ())
    return (job.work.root_id, *locks) if isinstance(job.work, CommitUnit) else locks
