"""Runs batches on PostgreSQL, each on a borrowed connection. Several threads may share one writer.

A batch of units, or of admissions, first runs optimistically, in two round trips: one takes the locks and reads, and
one writes and commits (see `deferred`). If that fails, and for any other batch, each write is executed at once. A
batch that meets a deadlock or loses its connection before the commit is run again.

A batch that only records the responses to writes, or ends workers' runs, decides nothing by what it reads, so it takes
one round trip.

A batch of reads whose queries are known in advance takes one round trip, which also ends its transaction.

Waiting for the network is the main cost. Stored procedures would save it too, but would duplicate the checks in SQL.
"""

import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from itertools import compress
from typing import Any, Final

from sqlalchemy import Connection, Engine

from execution.core.unit_of_work import CommitUnit
from execution.store.batches.jobs import (
    TRIES_MAX,
    AdmissionWork,
    CommitHooks,
    ExceptionCapture,
    PrefetchingWork,
    StoreJob,
    UnitWork,
    apply_jobs,
    call_job,
    fail_jobs,
    store_error,
)
from execution.store.batches.read_ahead import Results, answer_without_server, answering_from_prefetch, read_ahead
from execution.store.batches.schema_guard import (
    VERSION_QUERY,
    only_ends_run,
    only_records_response,
    refuse_if_migrated,
    schema_conditions,
)
from execution.store.commands import units
from execution.store.connection import Statement
from execution.store.drivers import history
from execution.store.drivers.pool import pool_of
from execution.store.errors import Stale, UnknownCommit
from execution.store.sql import locking
from execution.store.sql.deferred import DeferredWrites, assertion, deferring_writes
from execution.store.sql.driver_errors import IDLE_TIMEOUT, LOCK_TIMEOUT, can_retry, commit_error, sqlstate
from execution.store.sql.statements import control_later, fetch_and_commit, send_together

_LOG: Final = logging.getLogger("remit.store")
_LOST_KEPT_MAX: Final = 1_000


class _OptimisticWriteFailed(Exception):
    """Nothing was committed, and the batch must be run with immediate writes."""


class PostgresqlWriter:
    def __init__(self, engine: Engine, boundary: CommitHooks | None) -> None:
        self._pool = pool_of(engine)
        self._boundary = boundary
        self._recently_lost: list[tuple[str, int]] = []

    def read(self, jobs: Sequence[StoreJob]) -> None:
        for left in reversed(range(TRIES_MAX)):
            connected = False
            with ExceptionCapture() as broken, self._pool.borrow(reading=True) as conn:
                connected = True
                _run_read_jobs(conn, *_read_in_one_round_trip(conn, jobs))
            if broken.error is None:
                return
            if not connected or not left or not can_retry(broken.error):
                fail_jobs(jobs, store_error(broken.error))
                return

    def write(self, jobs: Sequence[StoreJob]) -> None:
        if not (_is_one_wave(jobs) and all(only_records_response(job) or only_ends_run(job) for job in jobs)):
            self._write_with_retries(self._write, jobs)
            return
        self._write_with_retries(self._write_without_reading, jobs)
        unconfirmed = jobs[0].error
        if isinstance(unconfirmed, UnknownCommit):
            # The connection may have broken while it was idle. Writing again is safe, because each unit expects a
            # version of its root. A unit that now fails may have lost to its own first try, so it stays unknown.
            self._write_with_retries(self._write, jobs)
            for job in jobs:
                if job.error is not None:
                    job.error = unconfirmed

    def _write_with_retries(
        self, write: Callable[[Connection, Sequence[StoreJob]], None], jobs: Sequence[StoreJob]
    ) -> None:
        was_blocked = False
        for left in reversed(range(TRIES_MAX)):
            connected = False
            with ExceptionCapture() as broken, self._pool.borrow() as conn:
                connected = True
                if was_blocked:
                    locking.end_stalled_batches(conn)
                write(conn, jobs)
            if broken.error is None:
                if self._has_lost_again(jobs):
                    self._end_stalled_batches()
                return
            if not connected or not left or not can_retry(broken.error):
                fail_jobs(jobs, store_error(broken.error))
                return
            was_blocked = sqlstate(broken.error) == LOCK_TIMEOUT

    def _end_stalled_batches(self) -> None:
        """Never raises, because the jobs have their results already. A later claim tries again."""
        with ExceptionCapture() as broken, self._pool.borrow() as conn:
            locking.end_stalled_batches(conn)
        if broken.error is not None:
            cause = sqlstate(broken.error) or type(broken.error).__name__
            _LOG.warning("could not end stalled journal transactions: %s", cause)

    def _has_lost_again(self, jobs: Sequence[StoreJob]) -> bool:
        """Whether a unit lost twice at one version of its saga, so that the winner may never have committed.

        A claim skips a locked saga, so no lock timeout would reveal that a stalled batch holds it.
        """
        stale = _commit_units_of_jobs([job for job in jobs if isinstance(job.error, Stale)])
        lost = [(unit.root_id, unit.cas[0][1]) for unit in stale if unit.cas]
        earlier = self._recently_lost
        if lost:
            self._recently_lost = [*earlier, *lost][-_LOST_KEPT_MAX:]
        return any(each in earlier for each in lost)

    def _write(self, conn: Connection, jobs: Sequence[StoreJob]) -> None:
        if _is_one_wave(jobs) or all(isinstance(job.work, AdmissionWork) for job in jobs):
            with suppress(_OptimisticWriteFailed):
                self._write_optimistically(conn, jobs)
                return
            conn.rollback()
        first = jobs[0].work  # the fences of later jobs must see what it writes
        fence = list(units.wave_queries(conn, [first.unit])) if isinstance(first, UnitWork) else []
        results = _lock_and_prefetch(conn, jobs, [*_lock_counters(jobs), *fence])
        running = _unfailed_jobs(jobs)
        unused = {query: results[query] for query in fence} if running[:1] == [jobs[0]] else {}
        with answering_from_prefetch(conn, lambda query: unused.pop(query, None)):
            apply_jobs(conn, running)
        if running and not _unfailed_jobs(jobs):
            conn.rollback()
        else:
            self._commit(conn, jobs, [])

    def _write_without_reading(self, conn: Connection, jobs: Sequence[StoreJob]) -> None:
        """Send the locks, the writes and the COMMIT together. If the server finds a change, read first after all."""
        with suppress(_OptimisticWriteFailed):
            _begin_without_reading(conn, jobs)
            with ExceptionCapture() as caught:
                writes = _collect_writes_of_wave(conn, jobs)
            if caught.error is not None:
                raise _as_retryable_error(conn, caught.error)
            self._commit(conn, jobs, writes.compile(conn, ()))
            return
        conn.rollback()
        self._write(conn, jobs)

    def _write_optimistically(self, conn: Connection, jobs: Sequence[StoreJob]) -> None:
        wave = _commit_units_of_jobs(jobs)
        collect_writes = _collect_writes_of_wave if wave else _collect_writes_of_admissions
        driver: Any = conn.connection.dbapi_connection
        driver.by_key = bool(wave)
        with ExceptionCapture() as caught:
            results = _prefetch_for_wave(conn, jobs) if wave else _prefetch_for_admissions(conn, jobs)
            with answering_from_prefetch(conn, results.get):
                writes = collect_writes(conn, _unfailed_jobs(jobs))
        if caught.error is not None:
            raise _as_retryable_error(conn, caught.error)
        self._commit(conn, jobs, writes.compile(conn, _lock_counters(_unfailed_jobs(jobs))))

    def _commit(self, conn: Connection, jobs: Sequence[StoreJob], writes: Sequence[Statement]) -> None:
        """Send the writes and the COMMIT. Raise only if it is certain that nothing was committed."""
        if self._boundary is not None and not self._boundary.before_commit():
            conn.rollback()
            return
        with ExceptionCapture() as lost:
            if writes:
                send_together(conn, [*writes, ("COMMIT", ())])
            conn.commit()
        if lost.error is None:
            if self._boundary is not None:
                self._boundary.after_commit()
        elif sqlstate(lost.error) == IDLE_TIMEOUT:  # the server rolled back before it read the commit
            raise lost.error
        elif writes and not conn.invalidated and conn.connection.is_uncommitted:
            raise _as_retryable_error(conn, lost.error)
        else:
            conn.invalidate()
            fail_jobs(jobs, commit_error(lost.error))


def _as_retryable_error(conn: Connection, error: Exception) -> Exception:
    """Return `_OptimisticWriteFailed` if the error may be one job's, or else the error, which is the whole batch's."""
    return error if can_retry(error) or conn.invalidated or conn.connection.closed else _OptimisticWriteFailed()


def _read_in_one_round_trip(conn: Connection, jobs: Sequence[StoreJob]) -> tuple[Sequence[StoreJob], list[Statement]]:
    """Answer the jobs whose queries are all known in advance. Return the other jobs, and queries that they need."""
    if not all(isinstance(job.work, PrefetchingWork) and not job.work.reads_more for job in jobs):
        return jobs, []
    conn.begin()
    with ExceptionCapture() as caught:
        results = read_ahead(conn, (), jobs, fetch_and_commit)
    if caught.error is not None:
        if _as_retryable_error(conn, caught.error) is caught.error:
            raise caught.error
        conn.rollback()
        return jobs, []
    needed = {job: more for job in jobs if (more := answer_without_server(conn, job, results)) is not None}
    conn.commit()
    return list(needed), [query for more in needed.values() for query in more]


def _run_read_jobs(conn: Connection, jobs: Sequence[StoreJob], needed: Sequence[Statement]) -> None:
    if not jobs:
        return
    conn.begin()
    results: Results = {}
    with ExceptionCapture() as caught:
        results = read_ahead(conn, needed, jobs)
    if caught.error is not None and _as_retryable_error(conn, caught.error) is caught.error:
        raise caught.error
    has_failed = caught.error is not None
    with answering_from_prefetch(conn, results.get):
        for job in jobs:
            if has_failed:
                conn.rollback()
                conn.begin()
            call_job(conn, job)
            has_failed = conn.connection.has_failed
    if conn.connection.closed:
        conn.invalidate()
    elif has_failed:
        conn.rollback()
    else:
        conn.commit()


def _lock_and_prefetch(
    conn: Connection, jobs: Sequence[StoreJob], queries: Sequence[Statement], prefetching: Sequence[StoreJob] = ()
) -> Results:
    """Take the locks and make the queries, in one round trip. Fail the jobs that cannot be written."""
    for job in jobs:
        job.error = None
    conn.begin()
    checks = [*history.refusal_queries(conn), VERSION_QUERY]
    results = read_ahead(conn, [*_lock_queries(jobs), *checks, *queries], prefetching)
    with answering_from_prefetch(conn, results.get):
        refusal = history.write_refusal(conn)
        refuse_if_migrated(conn, jobs)
        has_lost = locking.lock_roots(conn, _commit_units_of_jobs(jobs))
    if refusal is not None:
        fail_jobs([job for job in jobs if not isinstance(job.work, history.UnguardedWork)], refusal)
    unit_jobs = [job for job in jobs if isinstance(job.work, CommitUnit)]
    fail_jobs(list(compress(unit_jobs, has_lost)), Stale("the command was changed by another process"))
    return results


def _prefetch_for_wave(conn: Connection, jobs: Sequence[StoreJob]) -> Results:
    return _lock_and_prefetch(conn, jobs, list(units.wave_queries(conn, _commit_units_of_jobs(jobs))))


def _prefetch_for_admissions(conn: Connection, jobs: Sequence[StoreJob]) -> Results:
    """These queries ask for the order of the index that they need, so discouraging a sort selects that index.

    Until `commands` is first analyzed, the planner could otherwise read all of a tenant's roots for each proposal.
    """
    results = _lock_and_prefetch(conn, jobs, [("SET LOCAL enable_sort TO off", ())], prefetching=jobs)
    control_later(conn, "SET LOCAL enable_sort TO DEFAULT")
    return results


def _begin_without_reading(conn: Connection, jobs: Sequence[StoreJob]) -> None:
    """Queue the locks and the checks of the server's history and schema, so that they precede whatever is sent next."""
    driver: Any = conn.connection.dbapi_connection
    driver.by_key = True
    conn.begin()
    driver.queued += _lock_queries(jobs)
    driver.queued += map(assertion, [*history.write_conditions(conn), *schema_conditions(conn, jobs)])


def _lock_queries(jobs: Sequence[StoreJob]) -> list[Statement]:
    queries = [locking.lock_query([job.locks for job in jobs])]
    if roots := locking.roots_query(_commit_units_of_jobs(jobs)):
        queries.append(roots)
    return queries


def _collect_writes_of_wave(conn: Connection, jobs: Sequence[StoreJob]) -> DeferredWrites:
    with deferring_writes(conn) as writes:
        for job, refusal in zip(jobs, units.apply_wave(conn, _commit_units_of_jobs(jobs)), strict=True):
            job.error = refusal
    return writes


def _collect_writes_of_admissions(conn: Connection, jobs: Sequence[StoreJob]) -> DeferredWrites:
    """Run each without the others' writes, as if on its own connection. That requires that they share no lock."""
    names = [name for job in jobs for name in set(job.locks or ())]
    if len(set(names)) < len(names):
        raise _OptimisticWriteFailed
    accepted = DeferredWrites()
    for job in jobs:
        with deferring_writes(conn) as writes:
            call_job(conn, job)
        if conn.connection.has_failed:
            raise _OptimisticWriteFailed
        if job.error is None:
            accepted.merge(writes)
    return accepted


def _lock_counters(jobs: Sequence[StoreJob]) -> list[Statement]:
    names = [job.work.counters for job in jobs if isinstance(job.work, AdmissionWork)]
    return [locking.counters_query(names)] if names else []


def _is_one_wave(jobs: Sequence[StoreJob]) -> bool:
    return len(next(units.split_into_waves(_commit_units_of_jobs(jobs)))) == len(jobs)


def _commit_units_of_jobs(jobs: Sequence[StoreJob]) -> list[CommitUnit]:
    return [job.work for job in jobs if isinstance(job.work, CommitUnit)]


def _unfailed_jobs(jobs: Sequence[StoreJob]) -> list[StoreJob]:
    return [job for job in jobs if job.error is None]
