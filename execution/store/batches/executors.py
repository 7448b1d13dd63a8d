"""Runs batches on a writer thread for SQLite, or on the event loop in a simulation.

Both executors collect the jobs submitted in one loop iteration, so tasks that become ready together share a commit. The
loop is notified once per batch.
"""

import asyncio
import threading
from collections import deque
from collections.abc import Callable, Sequence
from queue import Empty, SimpleQueue
from typing import Any, Final, Protocol

from sqlalchemy import Engine

from execution.store.batches.batch import BATCH_MAX, BatchWriter
from execution.store.batches.jobs import StoreJob
from execution.store.errors import StoreClosed, StoreUnavailable

WAITING_MAX: Final = 10_000
"""The queue limit. Further jobs are refused at once, so that overload produces errors instead of a backlog."""


class Executor(Protocol):
    """Runs jobs in batches and delivers their outcomes on the event loop."""

    def open(self, engine: Engine) -> None:
        """Called once, before any work."""
        ...

    def submit(self, job: StoreJob) -> None:
        """Queue a job. Raises StoreClosed or StoreUnavailable if it cannot be accepted."""
        ...

    async def close(self) -> None:
        """Finish the queued jobs, then stop."""
        ...


class ThreadExecutor:
    """One thread that runs jobs in order of submission."""

    def __init__(self, name: str = "remit-writer") -> None:
        self._name = name
        self._queue: SimpleQueue[list[StoreJob] | None] = SimpleQueue()
        self._collected: list[StoreJob] = []
        self._waiting = 0
        self._closing = False
        self._thread: threading.Thread | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._writer: BatchWriter | None = None

    def open(self, engine: Engine) -> None:
        """Remember the engine; the thread starts with the first job."""
        self._writer = BatchWriter(engine)

    def submit(self, job: StoreJob) -> None:
        """Queue the job. The thread is woken at the end of this event loop iteration."""
        if self._closing:
            raise StoreClosed("the store is closed")
        if self._waiting >= WAITING_MAX:
            raise StoreUnavailable("too many writes are waiting for the disk")
        if self._thread is None:
            self._start_thread()
        self._waiting += 1
        self._collected.append(job)
        if len(self._collected) == 1:
            self._running_loop().call_soon(self._queue_collected_jobs)

    async def close(self) -> None:
        """Finish the queued jobs, then end the thread."""
        if self._closing:
            return
        self._closing = True
        if self._thread is None:
            return
        self._queue_collected_jobs()
        self._queue.put(None)
        await asyncio.to_thread(self._thread.join)
        await asyncio.sleep(0)  # deliver outcomes that the thread scheduled on the loop

    def _start_thread(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._thread = threading.Thread(target=self._run_batches_in_thread, name=self._name, daemon=True)
        self._thread.start()

    def _running_loop(self) -> asyncio.AbstractEventLoop:
        assert self._loop is not None
        return self._loop

    def _queue_collected_jobs(self) -> None:
        if self._collected:
            jobs, self._collected = self._collected, []
            self._queue.put(jobs)

    def _run_batches_in_thread(self) -> None:
        writer = self._writer
        assert writer is not None
        backlog: deque[StoreJob] = deque()
        more = True
        while more or backlog:
            if more and not backlog:
                more = _drain_queue(self._queue.get(), backlog)
            while more:
                try:
                    more = _drain_queue(self._queue.get_nowait(), backlog)
                except Empty:
                    break
            run_batch(writer, _next_batch(backlog), self._deliver_on_loop)
        writer.close()

    def _deliver_on_loop(self, jobs: Sequence[StoreJob]) -> None:
        loop = self._running_loop()
        if not loop.is_closed():
            loop.call_soon_threadsafe(self._deliver_job_results, jobs)

    def _deliver_job_results(self, jobs: Sequence[StoreJob]) -> None:
        self._waiting -= len(jobs)
        for job in jobs:
            job.deliver()


class InlineExecutor:
    """Runs each batch deterministically on the next event loop iteration, without a thread.

    `before_commit` and `after_commit` may call `kill()`. A kill before the commit rolls the batch back; a kill after
    it leaves the batch stored. As in a real crash, no waiter is notified and later jobs are dropped.
    """

    def __init__(
        self, *, before_commit: Callable[[], None] | None = None, after_commit: Callable[[], None] | None = None
    ) -> None:
        self.dead = False
        self._before = before_commit
        self._after = after_commit
        self._collected: list[StoreJob] = []
        self._writer: BatchWriter | None = None
        self._closed = False

    def kill(self) -> None:
        """Simulate a process crash."""
        self.dead = True

    def open(self, engine: Engine) -> None:
        """Called once, before any work."""
        self._writer = BatchWriter(engine, self)

    def submit(self, job: StoreJob) -> None:
        """Queue the job for the next event loop iteration."""
        if self._closed:
            raise StoreClosed("the store is closed")
        if self.dead:
            return
        self._collected.append(job)
        if len(self._collected) == 1:
            job.future.get_loop().call_soon(self._run_backlog)

    async def close(self) -> None:
        """Finish the queued jobs."""
        if not self.dead:
            while self._collected:
                self._run_backlog()
        self._closed = True
        if self._writer is not None:
            self._writer.close()

    def before_commit(self) -> bool:
        """Batch boundary: False when the process died."""
        if self._before is not None:
            self._before()
        return not self.dead

    def after_commit(self) -> bool:
        """Batch boundary: False when the process died."""
        if self._after is not None:
            self._after()
        return not self.dead

    def _run_backlog(self) -> None:
        assert self._writer is not None
        backlog, self._collected = deque(self._collected), []
        while backlog and not self.dead:
            run_batch(self._writer, _next_batch(backlog), self._deliver_job_results)

    def _deliver_job_results(self, jobs: Sequence[StoreJob]) -> None:
        if not self.dead:
            for job in jobs:
                job.deliver()


def run_batch(writer: BatchWriter, jobs: Sequence[StoreJob], hand_over: Callable[[Sequence[StoreJob]], Any]) -> None:
    """Run and deliver the reads, which need no commit, then run all writes in one transaction."""
    reads = [job for job in jobs if job.reading]
    if reads:
        writer.read(reads)
        hand_over(reads)
        jobs = [job for job in jobs if not job.reading]
    if jobs:
        writer.write(jobs)
        hand_over(jobs)


def _drain_queue(jobs: list[StoreJob] | None, backlog: deque[StoreJob]) -> bool:
    if jobs is None:
        return False
    backlog.extend(jobs)
    return True


def _next_batch(backlog: deque[StoreJob]) -> list[StoreJob]:
    return [backlog.popleft() for _ in range(min(len(backlog), BATCH_MAX))]
