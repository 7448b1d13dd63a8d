"""Records the statements that a block of code sends to a journal's driver."""

import contextlib
from contextvars import ContextVar
from unittest.mock import patch

import psycopg

from execution.store.batches.jobs import StoreJob
from execution.store.batches.postgresql_writer import PostgresqlWriter
from execution.store.drivers.buffered_cursors import BufferedCursor
from execution.store.drivers.round_trip import RoundTrip

_IS_OF_BLOCK = ContextVar("is_of_block", default=False)
_OF_THE_CONNECTION = ("set_config", "pg_backend_pid", "pg_stat_activity")
"""A pool opens a connection whenever it needs one, and these queries set it up."""


@contextlib.contextmanager
def recorded_queries():
    """Yield a list that gets the SQL of the block's queries, without those of the process's periodic checks."""
    queries = []

    def recording(owner, name):
        original = getattr(owner, name)

        def method(self, sql, *arguments, **options):
            is_query = str(sql).lstrip().startswith(("SELECT", "WITH"))
            if _IS_OF_BLOCK.get() and is_query and not any(each in sql for each in _OF_THE_CONNECTION):
                queries.append(sql)
            return original(self, sql, *arguments, **options)

        return patch.object(owner, name, method)

    with (
        _marked(is_of_block=True),
        _marking_reader_threads(),
        recording(BufferedCursor, "execute"),
        recording(psycopg.Cursor, "execute"),
        recording(RoundTrip, "_add"),
    ):
        yield queries


@contextlib.contextmanager
def _marked(*, is_of_block):
    token = _IS_OF_BLOCK.set(is_of_block)
    try:
        yield
    finally:
        _IS_OF_BLOCK.reset(token)


@contextlib.contextmanager
def _marking_reader_threads():
    """PostgreSQL is read on threads, which do not inherit the context of the job's author."""
    own_jobs = set()
    create = StoreJob.__init__
    read = PostgresqlWriter.read

    def create_and_note(job, *arguments, **options):
        create(job, *arguments, **options)
        if _IS_OF_BLOCK.get():
            own_jobs.add(job)

    def read_marked(writer, jobs):
        with _marked(is_of_block=not own_jobs.isdisjoint(jobs)):
            read(writer, jobs)

    with patch.object(StoreJob, "__init__", create_and_note), patch.object(PostgresqlWriter, "read", read_marked):
        yield
