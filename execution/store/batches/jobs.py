"""The jobs that a store runs, and how a batch of them is applied within one transaction.

Consecutive units are written with grouped statements. If that fails, each is retried in its own savepoint, so only the
conflicting one fails. A function always has its own savepoint.
"""

from asyncio import Future
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import groupby
from types import TracebackType
from typing import Any, Final, Protocol

from sqlalchemy import Connection
from sqlalchemy.exc import DBAPIError, IntegrityError

from execution.core.unit_of_work import CommitUnit
from execution.store.commands.units import apply_unit, apply_wave, split_into_waves
from execution.store.errors import DuplicateRow, StoreError
from execution.store.sql import locking
from execution.store.sql.driver_errors import can_retry, corruption_error, to_store_error
from execution.store.sql.statements import control_later, execute_control

TRIES_MAX: Final = 4
"""How often a batch is run before its jobs fail with `StoreUnavailable`."""
SAVE: Final = "SAVEPOINT member"
UNDO: Final = "ROLLBACK TO SAVEPOINT member"
RELEASE: Final = "RELEASE SAVEPOINT member"

Function = Callable[[Connection], Any]


@dataclass(frozen=True, slots=True)
class PrefetchingWork[T]:
    """A function whose first queries PostgreSQL answers in one round trip, with those of the rest of its batch.

    To find them, `rehearsal` (by default `work`) is run as if every table were empty, so it must only read. `work` then
    gets their results as they were when the batch began.

    A read ends its transaction in that same round trip, and is run again if it then needs another query. `reads_more`
    says that it usually does, so that the transaction is kept open instead.
    """

    work: Callable[[Connection], T]
    rehearsal: Callable[[Connection], object] | None = None
    reads_more: bool = False

    def __call__(self, conn: Connection) -> T:
        return self.work(conn)


@dataclass(frozen=True, slots=True, kw_only=True)
class AdmissionWork[T](PrefetchingWork[T]):
    """A function whose writes can all be deferred (see `deferred`). `counters` names the lock of its shared limits."""

    counters: str


@dataclass(frozen=True, slots=True)
class UnitWork:
    """A function that begins by writing `unit`, so that the queries of its fence can travel with the batch's locks."""

    work: Callable[[Connection], None]
    unit: CommitUnit

    def __call__(self, conn: Connection) -> None:
        self.work(conn)


class StoreJob:
    """A submitted job and its outcome."""

    __slots__ = ("error", "future", "locks", "reading", "result", "work")

    def __init__(
        self, work: CommitUnit | Function, future: Future[Any], *, reading: bool = False, locks: locking.Locks = None
    ) -> None:
        self.work = work
        self.future = future
        self.reading = reading
        self.locks = locking.unit_locks(work) if isinstance(work, CommitUnit) else locks
        self.result: Any = None
        self.error: Exception | None = None

    def deliver(self) -> None:
        """Deliver the outcome, unless the waiter was cancelled."""
        if self.future.done():
            return
        if self.error is not None:
            self.future.set_exception(self.error)
        else:
            self.future.set_result(self.result)


class CommitHooks(Protocol):
    """Commit hooks at which a simulation can kill the process. They return False once it is dead."""

    def before_commit(self) -> bool: ...

    def after_commit(self) -> bool: ...


class ExceptionCapture:
    """Captures any exception from its body, for delivery to the job's submitter."""

    __slots__ = ("error",)

    def __init__(self) -> None:
        self.error: Exception | None = None

    def __enter__(self) -> ExceptionCapture:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: TracebackType | None) -> bool:
        if isinstance(error, Exception):
            self.error = error
            return True
        return False


def apply_jobs(conn: Connection, jobs: Sequence[StoreJob]) -> None:
    alone = len(jobs) == 1
    for is_unit, group in groupby(jobs, key=_is_commit_unit_job):
        members = list(group)
        if not is_unit:
            for job in members:
                call_job(conn, job) if alone else _run_in_savepoint(conn, job, call_job)
            continue
        with ExceptionCapture() as failed:
            if alone:
                _apply_units(conn, members)
            else:
                control_later(conn, SAVE)
                _apply_units(conn, members)
                _release_savepoint(conn)
        if failed.error is not None:
            error = _job_error(failed.error)
            if not alone:
                _roll_back_savepoint(conn)
            _retry_one_by_one(conn, members, error)


def _is_commit_unit_job(job: StoreJob) -> bool:
    return isinstance(job.work, CommitUnit)


def _apply_units(conn: Connection, members: Sequence[StoreJob]) -> None:
    """Apply a run of units with grouped statements. Raises if any guard fails."""
    for wave in _split_jobs_into_waves(members):
        refusals = apply_wave(conn, [unit for _, unit in wave])
        for (job, _), refusal in zip(wave, refusals, strict=True):
            job.error = refusal


def _split_jobs_into_waves(members: Sequence[StoreJob]) -> Iterator[list[tuple[StoreJob, CommitUnit]]]:
    done = 0
    for wave in split_into_waves([job.work for job in members]):  # type: ignore[misc]  # a run holds units only
        yield list(zip(members[done : done + len(wave)], wave, strict=True))
        done += len(wave)


def _retry_one_by_one(conn: Connection, members: Sequence[StoreJob], error: Exception) -> None:
    """Retry a rolled-back run one unit at a time, to isolate the failure."""
    if len(members) == 1:
        members[0].error = error
        return
    for job in members:
        job.error = None
        _run_in_savepoint(conn, job, _apply_single_job)


def _run_in_savepoint(conn: Connection, job: StoreJob, apply: Callable[[Connection, StoreJob], None]) -> None:
    """Run a job in a savepoint and roll it back on failure. If the savepoint itself fails, so does the batch."""
    control_later(conn, SAVE)
    apply(conn, job)
    if job.error is None:
        _release_savepoint(conn)
    else:
        _roll_back_savepoint(conn)


def _release_savepoint(conn: Connection) -> None:
    """On PostgreSQL this would cost a round trip, and the next savepoint hides this one anyway."""
    if conn.dialect.name == "sqlite":
        execute_control(conn, RELEASE)


def _roll_back_savepoint(conn: Connection) -> None:
    execute_control(conn, UNDO)
    _release_savepoint(conn)


def _apply_single_job(conn: Connection, job: StoreJob) -> None:
    with ExceptionCapture() as caught:
        apply_unit(conn, job.work)  # type: ignore[arg-type]  # a run holds units only
    job.error = None if caught.error is None else _job_error(caught.error)


def call_job(conn: Connection, job: StoreJob) -> None:
    with ExceptionCapture() as caught:
        job.result = job.work(conn)  # type: ignore[operator]  # not a unit
    job.error = None if caught.error is None else _job_error(caught.error)


def _job_error(error: Exception) -> Exception:
    """Translate a job's exception into a store error. Raise it if the whole batch has to be run again."""
    if can_retry(error):
        raise error
    match error:
        case IntegrityError():
            return DuplicateRow(str(error.orig))
        case DBAPIError() | UnicodeDecodeError():
            return store_error(error)
        case _:
            return error


def store_error(error: Exception) -> Exception:
    if isinstance(error, UnicodeDecodeError):
        return corruption_error("the database", "it contains invalid UTF-8")
    if not isinstance(error, DBAPIError):
        return error
    failed = to_store_error(error)
    failed.__cause__ = error
    return failed


def fail_jobs(jobs: Sequence[StoreJob], error: Exception) -> None:
    """Fail every job. Jobs already refused keep their refusal, since they had nothing to write."""
    for job in jobs:
        if not isinstance(job.error, StoreError):
            job.error = error
