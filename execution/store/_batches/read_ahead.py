"""Makes the first queries of a PostgreSQL batch in one round trip, and answers its jobs from the results."""

# ruff: noqa: S608 (only fixed statements are interpolated)

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from typing import Any, TypeVar

from sqlalchemy import Connection
from sqlalchemy.exc import NoResultFound

from execution.store._batches.jobs import PrefetchingWork, StoreJob, call_job
from execution.store._sql import bulk
from execution.store._sql.statements import fetch_each
from execution.store.connection import Statement
from execution.store.errors import CommandNotFound

T = TypeVar("T")
Results = dict[Statement, list[Any]]


class _SnapshotEnded(Exception):
    """A job made a query that was not read ahead, after its transaction had ended."""


def read_ahead(
    conn: Connection,
    first: Sequence[Statement],
    jobs: Sequence[StoreJob] = (),
    fetch: Callable[[Connection, Sequence[Statement]], Iterable[Sequence[Any]]] = fetch_each,
) -> Results:
    """Make the `first` queries in order, then those that the jobs are expected to make. Return the rows by query.

    Jobs that make the same query with different texts as parameters share one statement.
    """
    groups: list[list[Statement]] = [[query] for query in first]
    by_sql: dict[str, list[Statement]] = {}
    rehearsals = (job.work.rehearsal or job.work for job in jobs if isinstance(job.work, PrefetchingWork))
    for query in rehearsed_queries(conn, rehearsals):
        if not all(isinstance(value, str) for value in query[1]):
            groups.append([query])
        elif query[0] in by_sql:
            by_sql[query[0]].append(query)
        else:
            groups.append(by_sql.setdefault(query[0], [query]))
    results: Results = {query: [] for group in groups for query in group}
    for group, rows in zip(groups, fetch(conn, list(map(_combine_queries, groups))), strict=True):
        if len(group) == 1:
            results[group[0]] = list(rows)
        else:
            for row in rows:
                results[group[row[0] - 1]].append(row[1:])
    return results


@contextmanager
def answering_from_prefetch(conn: Connection, lookup: Callable[[Statement], Sequence[Any] | None]) -> Iterator[None]:
    """During the block, send a query to the server only if `lookup` has no rows for it."""
    driver: Any = conn.connection.dbapi_connection
    driver.known_rows = lookup
    try:
        yield
    finally:
        driver.known_rows = None


def answer_without_server(conn: Connection, job: StoreJob, results: Results) -> Sequence[Statement] | None:
    """Run a job on the results alone. If it needs more, return the statements that it tried to send first.

    Its outcome is then void, even if it has caught the error: a later query would see another snapshot.
    """
    driver: Any = conn.connection.dbapi_connection
    refused: list[Sequence[Statement]] = []

    def refuse(statements: Sequence[Statement]) -> None:
        refused.append(statements)
        raise _SnapshotEnded

    driver.before_sending = refuse
    try:
        with answering_from_prefetch(conn, results.get):
            call_job(conn, job)
    finally:
        driver.before_sending = None
    return refused[0] if refused else None


@contextmanager
def prefetched(conn: Connection, queries: Callable[[], Sequence[Statement]]) -> Iterator[None]:
    """On PostgreSQL, make these queries of the block in one round trip first. The block must not change their rows."""
    if conn.dialect.name == "sqlite":
        yield
        return
    with answering_from_prefetch(conn, read_ahead(conn, queries()).get):
        yield


def prefetching(
    work: Callable[[Connection], T], queries: Callable[[Connection], Sequence[Statement]]
) -> PrefetchingWork[T]:
    """Return the work with a list of its queries, for a function that would make other ones on empty tables."""
    return PrefetchingWork(work, lambda conn: fetch_each(conn, queries(conn)))


def rehearsed_queries(conn: Connection, rehearsals: Iterable[Callable[[Connection], object]]) -> list[Statement]:
    """Return the distinct queries that the functions make if every table is empty, until each needs a row."""
    queries: Results = {}
    with answering_from_prefetch(conn, lambda query: queries.setdefault(query, [])):
        for rehearsal in rehearsals:
            with suppress(CommandNotFound, NoResultFound):
                rehearsal(conn)
    return list(queries)


def _combine_queries(group: Sequence[Statement]) -> Statement:
    sql, values = group[0]
    return (
        group[0]
        if len(group) == 1
        else (_for_each_values_sql(sql, len(values)), (bulk.JsonRows([each for _, each in group]),))
    )


@lru_cache(maxsize=128)
def _for_each_values_sql(sql: str, parameters: int) -> str:
    """Return SQL that runs the query for each array of values, and puts the array's number before each row.

    OFFSET keeps the planner from turning the lookups into one join.
    """
    query = (sql % tuple(f"(given.v ->> {place})" for place in range(parameters))).replace("%", "%%")
    return (
        "SELECT given.n, found.* FROM jsonb_array_elements(%s::jsonb) WITH ORDINALITY given(v, n),"
        f" LATERAL (SELECT * FROM ({query}) q OFFSET 0) found"
    )
