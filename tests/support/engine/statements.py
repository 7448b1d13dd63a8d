"""Records the statements that this process sends to a journal's driver."""

import contextlib
from unittest.mock import patch

import aiosqlite
import psycopg

from execution.store._drivers.round_trip import RoundTrip


@contextlib.contextmanager
def recorded_queries():
    """Yield a list that gets the SQL of every query of a store's readers. Transaction control is left out."""
    queries = []

    def record(sql):
        if str(sql).lstrip().startswith(("SELECT", "WITH")) and "set_config" not in sql:
            queries.append(sql)

    def recording(owner, name):
        original = getattr(owner, name)

        def method(self, sql, *arguments, **options):
            record(sql)
            return original(self, sql, *arguments, **options)

        return patch.object(owner, name, method)

    with (
        recording(aiosqlite.Connection, "execute_fetchall"),
        recording(aiosqlite.Cursor, "execute"),
        recording(psycopg.Cursor, "execute"),
        recording(RoundTrip, "_add"),
    ):
        yield queries
