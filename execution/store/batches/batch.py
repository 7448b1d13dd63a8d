"""Group commit: writes a batch of jobs in one transaction, in submission order.

No result is delivered before the commit. If the commit is not confirmed, every job fails with `UnknownCommit`.

Durable commits are the main cost. An async driver with one commit for each event had a fifteenth of the throughput.
"""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from sqlalchemy import Connection, Engine

from execution.store.batches.jobs import (
    CommitHooks,
    ExceptionCapture,
    StoreJob,
    apply_jobs,
    call_job,
    fail_jobs,
    store_error,
)
from execution.store.batches.schema_guard import refuse_if_migrated
from execution.store.connection import READING
from execution.store.sql.driver_errors import commit_error

if TYPE_CHECKING:
    from execution.store.batches.postgresql_writer import PostgresqlWriter

BATCH_MAX: Final = 256
"""The maximum number of jobs per transaction."""


class BatchWriter:
    """Runs batches on the engine's database."""

    def __init__(self, engine: Engine, boundary: CommitHooks | None = None) -> None:
        self._backend = _writer_for(engine, boundary)

    def read(self, jobs: Sequence[StoreJob]) -> None:
        """Run functions that only read, in one snapshot; they see whatever was acknowledged before."""
        self._backend.read(jobs)

    def write(self, jobs: Sequence[StoreJob]) -> None:
        """Apply everything in one transaction and commit it."""
        self._backend.write(jobs)

    def discard(self) -> None:
        """Drop SQLite's write connection. The next batch opens a new one."""
        if isinstance(self._backend, _SqliteWriter):
            self._backend.discard()

    def close(self) -> None:
        """Close SQLite's connections cleanly. PostgreSQL's belong to the engine."""
        if isinstance(self._backend, _SqliteWriter):
            self._backend.close()


def _writer_for(engine: Engine, boundary: CommitHooks | None) -> _SqliteWriter | PostgresqlWriter:
    if engine.dialect.name == "sqlite":
        return _SqliteWriter(engine, boundary)
    from execution.store.batches import postgresql_writer

    return postgresql_writer.PostgresqlWriter(engine, boundary)


class _SqliteWriter:
    """Runs batches on two persistent connections: opening one costs more than most batches do."""

    def __init__(self, engine: Engine, boundary: CommitHooks | None) -> None:
        self._engine = engine
        self._boundary = boundary
        self._reading: Connection | None = None
        self._writing: Connection | None = None

    def read(self, jobs: Sequence[StoreJob]) -> None:
        with ExceptionCapture() as broken:
            self._run_reads(jobs)
        if broken.error is not None:
            _discard_connection(self._reading)
            self._reading = None
            fail_jobs(jobs, store_error(broken.error))

    def write(self, jobs: Sequence[StoreJob]) -> None:
        with ExceptionCapture() as broken:
            self._run_writes(jobs)
        if broken.error is not None:
            self.discard()
            fail_jobs(jobs, store_error(broken.error))

    def discard(self) -> None:
        _discard_connection(self._writing)
        self._writing = None

    def close(self) -> None:
        for conn in (self._reading, self._writing):
            if conn is not None:
                conn.close()
        self._reading = self._writing = None

    def _run_reads(self, jobs: Sequence[StoreJob]) -> None:
        conn = self._reading
        if conn is None:
            conn = self._reading = self._engine.connect().execution_options(**{READING: True})
        conn.begin()
        for job in jobs:
            call_job(conn, job)
        conn.rollback()

    def _run_writes(self, jobs: Sequence[StoreJob]) -> None:
        conn = self._writing
        if conn is None:
            conn = self._writing = self._engine.connect()
        transaction = conn.begin()
        refuse_if_migrated(conn, jobs)
        apply_jobs(conn, [job for job in jobs if job.error is None])
        if all(job.error is not None for job in jobs):
            transaction.rollback()
            return
        if self._boundary is not None and not self._boundary.before_commit():
            transaction.rollback()
            return
        with ExceptionCapture() as lost:
            transaction.commit()
        if lost.error is not None:
            self.discard()
            fail_jobs(jobs, commit_error(lost.error))
        elif self._boundary is not None:
            self._boundary.after_commit()


def _discard_connection(conn: Connection | None) -> None:
    if conn is not None:
        with ExceptionCapture():
            conn.invalidate()
        with ExceptionCapture():
            conn.close()
