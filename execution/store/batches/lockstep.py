"""Runs a function that reads about one item for a whole list, with as many statements as one item needs.

Each item's function runs until it makes a query, and waits there. Once all of them wait, the queries with the same SQL
are sent as one statement, and the functions continue. So a list and a single page share their code, and the number of
statements depends on which branches the items take, and not on how many items take them.
"""

from collections.abc import Callable, Generator, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, cast

from sqlalchemy import Connection, Result, ScalarResult, SelectBase
from sqlalchemy.util import await_, greenlet_spawn
from sqlalchemy.util.concurrency import in_greenlet

from execution.store.batches.combined import fetch_combined
from execution.store.connection import Statement
from execution.store.sql.selects import compile_select
from execution.store.sql.statements import Pipeline

in_greenlet()  # SQLAlchemy loads greenlet on first use, which two reader threads must not do at once


def read_each[Item, T](conn: Connection, items: Iterable[Item], read: Callable[[Connection, Item], T]) -> list[T]:
    """Return `read(conn, item)` for each item, or raise the first error.

    `read` must only query, through the connection that it is given. It may call `read_each` itself.
    """
    readers = [_Reader(conn, read, item) for item in items]
    try:
        for reader in readers:
            reader.resume(None)
        while waiting := [reader for reader in readers if reader.queries]:
            rows = iter(_fetch(conn, [query for reader in waiting for query in reader.queries]))
            for reader in waiting:
                reader.resume([next(rows) for _ in reader.queries])
    finally:
        for reader in readers:
            reader.close()
    return [reader.result for reader in readers]


def _fetch(conn: Connection | _ItemConnection, queries: Sequence[Statement]) -> Sequence[Sequence[Any]]:
    if isinstance(conn, _ItemConnection):  # the outer list combines them with those of its other items
        return conn.fetch(queries)
    return fetch_combined(conn, queries)


class _Reader[Item, T]:
    """One item's function. It runs in a greenlet, so that it can wait inside a query."""

    result: T

    def __init__(self, conn: Connection, read: Callable[[Connection, Item], T], item: Item) -> None:
        self.queries: Sequence[Statement] = ()
        self._running = greenlet_spawn(read, cast(Connection, _ItemConnection(conn)), item)

    def resume(self, rows: list[Sequence[Any]] | None) -> None:
        """Run until the next queries, or to the end."""
        try:
            self.queries = self._running.send(rows)
        except StopIteration as ended:
            self.queries = ()
            self.result = ended.value

    def close(self) -> None:
        self._running.close()


@dataclass(frozen=True, slots=True)
class _RowsOf:
    """Awaiting this hands the queries to `read_each`, and not to an event loop."""

    queries: Sequence[Statement]

    def __await__(self) -> Generator[Sequence[Statement], list[Sequence[Any]], list[Sequence[Any]]]:
        return (yield self.queries)


class _ItemConnection(Pipeline):
    """The part of `Connection` that reading functions use. It is also the driver's connection for `statements`."""

    def __init__(self, conn: Connection) -> None:
        self.dialect = conn.dialect
        self.engine = conn.engine
        self._known: dict[Statement, Sequence[Any]] = {}

    @property
    def connection(self) -> _ItemConnection:
        return self

    @property
    def dbapi_connection(self) -> _ItemConnection:
        return self

    def execute(self, select: SelectBase) -> Result[Any]:
        compiled, query = compile_select(cast(Connection, self), select)
        return compiled.result_of(self.fetch([query])[0])

    def scalars(self, select: SelectBase) -> ScalarResult[Any]:
        return self.execute(select).scalars()

    def scalar(self, select: SelectBase) -> Any:
        return self.execute(select).scalar()

    def fetch(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        """The snapshot does not change, so a repeated query is not sent again."""
        missing = [query for query in queries if query not in self._known]
        if missing:
            self._known.update(zip(missing, await_(_RowsOf(missing)), strict=True))
        return [self._known[query] for query in queries]

    def send(self, statements: Sequence[Statement]) -> list[Any]:
        raise AssertionError("a function of read_each must only query")

    def fetch_and_commit(self, queries: Sequence[Statement]) -> list[Sequence[Any]]:
        raise AssertionError("a function of read_each must not end the transaction")
