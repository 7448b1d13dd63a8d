"""A psycopg connection that sends several statements in one round trip.

A statement whose result nobody needs, such as BEGIN, is queued, and travels in libpq's pipeline mode with the next
statement that is executed.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any, Final, Self

import psycopg
from psycopg.abc import PQGen
from psycopg.pq import PipelineStatus, TransactionStatus

from execution.store.connection import Statement
from execution.store.drivers.round_trip import PreparedStatements, RoundTrip, StatementResult
from execution.store.sql.statements import Pipeline

_POLL_S: Final = 0.1
"""How often psycopg wakes up while it waits for the server."""
_ONE_QUERY: Final = re.compile(r"\s*(SELECT|INSERT|UPDATE|DELETE|WITH)\b[^;]*")


class PipelinedConnection(psycopg.Connection[Any], Pipeline):
    """One connection, used by one thread at a time.

    timeout_s: how long the server may stay silent.
    is_direct: there is no pooler, so prepared statements stay on the server.
    write_settings: the statement that configures a write transaction.
    by_key: the next write transaction finds every row by its key, so no plan depends on a parameter's value.
    has_lost_queue: the latest queue was sent in a round trip that failed.
    known_rows: returns the rows of a query that need not be sent.
    before_sending: may raise to keep statements from being sent.
    plan_tag: a comment that keeps plans apart which were made under different planner settings.
    """

    timeout_s: float = float("inf")
    is_direct = False
    write_settings = ""
    by_key = False
    has_lost_queue = False
    before_sending: Callable[[Sequence[Statement]], None] | None = None
    plan_tag = ""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.queued: list[Statement] = []
        self.prepared = PreparedStatements(limit=0)
        self.known_rows: Callable[[Statement], Sequence[Any] | None] | None = None

    def wait[T](self, gen: PQGen[T], *args: Any, **kwargs: Any) -> T:
        return super().wait(with_timeout(self, gen, self.timeout_s), *args, **kwargs)

    def send(self, statements: Sequence[Statement] = (), then: Callable[[], object] | None = None) -> list[Any]:
        """Execute the queue, and either these statements or `then`, in one round trip. Return the statements' results.

        The server skips everything that follows a failed statement.
        """
        assert then is None or not statements
        if self.before_sending is not None:
            self.before_sending(statements)
        queued = self.queued
        self.queued = []
        self.has_lost_queue |= bool(queued)
        results: list[StatementResult] = []
        if then is not None:
            self._send_with_cursor(queued, then)
        elif queued or statements:
            results = RoundTrip(self, self.prepared, self.plan_tag).run([*queued, *statements])
        self.has_lost_queue &= not queued
        return results[len(queued) :]

    def _send_with_cursor(self, queued: Sequence[Statement], execute: Callable[[], object]) -> None:
        """Only psycopg's own pipeline can deliver a result to SQLAlchemy's cursor."""
        if not queued:
            execute()
            return
        errors: list[psycopg.Error] = []
        try:
            with self.pipeline():
                try:
                    for sql, values in queued:
                        psycopg.Cursor(self).execute(sql, values)
                    execute()
                except psycopg.Error as error:  # psycopg would log the errors that follow from it
                    errors.append(error)
        except psycopg.Error as error:
            errors.append(error)
        if errors:
            raise _first_cause(errors[0])

    def fetch(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        """Return each query's rows. Those that are not known take one round trip together."""
        found = list(map(self.known_rows, queries)) if self.known_rows else [None] * len(queries)
        missing = [query for query, rows in zip(queries, found, strict=True) if rows is None]
        results = iter(self.send(missing) if missing else ())
        return [next(results).fetchall() if rows is None else rows for rows in found]

    def fetch_and_commit(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        """Return each query's rows, and end the transaction in the same round trip."""
        return [result.fetchall() for result in self.send([*queries, ("COMMIT", ())])[:-1]]

    @property
    def has_failed(self) -> bool:
        """Whether the server has aborted the transaction."""
        return self.pgconn.transaction_status == TransactionStatus.INERROR

    @property
    def is_uncommitted(self) -> bool:
        """Whether the server has answered everything that was sent, and has not ended the transaction."""
        is_open = self.pgconn.transaction_status in (TransactionStatus.INTRANS, TransactionStatus.INERROR)
        return is_open and self.pgconn.pipeline_status == PipelineStatus.OFF

    def commit(self) -> None:
        if self.has_failed:  # the server would roll back silently
            raise psycopg.errors.InFailedSqlTransaction("an earlier statement of the transaction failed")
        if self.queued:
            self.send([("COMMIT", ())])
        super().commit()

    def rollback(self) -> None:
        self.queued.clear()
        super().rollback()


class QueueingCursor(psycopg.Cursor[Any]):
    """The cursor that SQLAlchemy uses. It sends the connection's queue ahead of its own statement."""

    connection: PipelinedConnection

    def execute(self, query: Any, *args: Any, **kwargs: Any) -> Self:
        execute = super().execute
        if isinstance(query, str) and _ONE_QUERY.fullmatch(query):
            self.connection.send(then=lambda: execute(query, *args, **kwargs))
            return self
        self.connection.send()
        return execute(query, *args, **kwargs)

    def executemany(self, *args: Any, **kwargs: Any) -> None:
        self.connection.send()
        super().executemany(*args, **kwargs)

    def copy(self, *args: Any, **kwargs: Any) -> Any:
        self.connection.send()
        return super().copy(*args, **kwargs)


def _first_cause(error: psycopg.Error) -> psycopg.Error:
    """Return the error that aborted a pipeline. psycopg can raise one of its consequences instead."""
    while isinstance(error.__context__, psycopg.Error):
        error = error.__context__
    return error


def with_timeout[T](conn: psycopg.BaseConnection[Any], exchange: PQGen[T], timeout_s: float) -> PQGen[T]:
    """Run one exchange with the server, and close the connection if the server stays silent for `timeout_s`."""
    try:
        waiting, silent_s = next(exchange), 0.0
        while True:
            ready = yield waiting
            silent_s = 0.0 if ready else silent_s + _POLL_S
            if silent_s > timeout_s:
                conn.pgconn.finish()
                raise psycopg.errors.ConnectionTimeout(f"no response within {timeout_s:g} seconds")
            waiting = exchange.send(ready)
    except StopIteration as done:
        result: T = done.value
        return result
