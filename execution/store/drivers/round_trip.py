"""Sends several statements to PostgreSQL with one write to the socket, through libpq's pipeline mode.

psycopg's own pipeline makes a cursor and several system calls for each statement. That takes about four times the CPU,
and most of a worker's statements are small.
"""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final

import psycopg
from psycopg import adapt, errors, generators
from psycopg.abc import PQGen, Transformer
from psycopg.pq import ExecStatus, PipelineStatus
from psycopg.pq.abc import PGresult

from execution.store.connection import Statement

_Signature = tuple[bytes, tuple[int, ...] | None]
"""A statement's text and the types of its parameters."""
_OUTDATED_STATEMENT: Final = (errors.InvalidSqlStatementName, errors.FeatureNotSupported)
"""The server no longer has a prepared statement, or a migration has changed the types of its result."""


class PreparedStatements:
    """The statements that the server keeps for one connection. Beyond `limit`, it parses a statement each time."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.names: dict[_Signature, bytes] = {}
        self._numbers = itertools.count()

    def new_name(self) -> bytes:
        return b"remit_%d" % next(self._numbers)


@dataclass(slots=True)
class StatementResult:
    """The server's response to one statement."""

    _result: PGresult
    _transformer: Transformer

    @property
    def rowcount(self) -> int:
        return self._result.command_tuples or 0

    def fetchall(self) -> list[tuple[Any, ...]]:
        if not self._result.ntuples:
            return []
        self._transformer.set_pgresult(self._result)
        return self._transformer.load_rows(0, self._result.ntuples, tuple)


class RoundTrip:
    """One exchange on a connection in autocommit mode. `plan_tag` precedes the text of each statement."""

    def __init__(self, conn: psycopg.Connection[Any], prepared: PreparedStatements, plan_tag: str) -> None:
        self._conn = conn
        self._pgconn = conn.pgconn
        self._prepared = prepared
        self._plan_tag = plan_tag
        self._transformer = adapt.Transformer(conn)
        self._new_names: dict[_Signature, bytes] = {}
        self._requests: list[_Signature | None] = []
        """For each request, the statement that it prepares, or None if it executes one."""
        self._results: list[StatementResult] = []
        self._errors: list[psycopg.Error] = []

    def run(self, statements: Sequence[Statement]) -> list[StatementResult]:
        """Return each statement's result, or raise the first error. The server skips what follows a failure."""
        if self._conn.closed:
            raise psycopg.OperationalError("the connection is closed")
        self._pgconn.enter_pipeline_mode()
        try:
            for sql, values in statements:
                self._add(sql, values)
        finally:
            # If a value cannot be encoded, the earlier statements are still sent. They may be the BEGIN or the
            # SAVEPOINT that the caller is about to roll back to.
            self._finish()
        return self._results

    def _add(self, sql: str, values: Sequence[object]) -> None:
        text = _with_numbered_parameters(self._plan_tag, sql, len(values))
        parameters = self._transformer.dump_sequence(values, [adapt.PyFormat.AUTO] * len(values))
        types = self._transformer.types
        formats = self._transformer.formats
        name = self._prepare((text, types))
        if name is None:
            self._pgconn.send_query_params(text, parameters, types, formats)
        else:
            self._pgconn.send_query_prepared(name, parameters, formats)
        self._requests.append(None)

    def _prepare(self, signature: _Signature) -> bytes | None:
        """Return the statement's name on the server, or None if there is no room for it."""
        name = self._prepared.names.get(signature) or self._new_names.get(signature)
        has_room = len(self._prepared.names) + len(self._new_names) < self._prepared.limit
        if name is None and has_room:
            name = self._prepared.new_name()
            self._pgconn.send_prepare(name, *signature)
            self._new_names[signature] = name
            self._requests.append(signature)
        return name

    def _finish(self) -> None:
        try:
            self._conn.wait(self._exchange())
        except psycopg.Error as error:
            # This comes last, because a server that closes the connection has often said why.
            self._errors.append(error)
        finally:
            if self._pgconn.pipeline_status != PipelineStatus.OFF:
                self._pgconn.finish()  # unread responses would be taken for those of the next statements
        if not self._errors:
            return
        if isinstance(self._errors[0], _OUTDATED_STATEMENT):
            self._prepared.names.clear()
        raise self._errors[0]

    def _exchange(self) -> PQGen[None]:
        self._pgconn.pipeline_sync()
        yield from generators.send(self._pgconn)
        for signature in self._requests:
            result = yield from self._receive()
            if signature is None:
                self._results.append(StatementResult(result, self._transformer))
            elif result.status == ExecStatus.COMMAND_OK:  # the server also skips preparing after a failure
                self._prepared.names[signature] = self._new_names[signature]
        while (yield from self._receive()).status != ExecStatus.PIPELINE_SYNC:
            pass
        self._pgconn.exit_pipeline_mode()

    def _receive(self) -> PQGen[PGresult]:
        results: list[PGresult] = yield from generators.fetch_many(self._pgconn)
        for result in results:
            if result.status == ExecStatus.FATAL_ERROR:
                self._errors.append(errors.error_from_result(result))
        if not results or self._conn.closed:
            raise psycopg.OperationalError("the connection is lost")
        return results[0]


@lru_cache(maxsize=1024)
def _with_numbered_parameters(plan_tag: str, sql: str, count: int) -> bytes:
    """Replace each %s by libpq's $1, $2 and so on."""
    placeholders = tuple(f"${number}" for number in range(1, count + 1))
    return (plan_tag + sql % placeholders).encode()
