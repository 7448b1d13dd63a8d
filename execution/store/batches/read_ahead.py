"""Makes the first queries of a PostgreSQL batch in one round trip, and answers its jobs from the results."""

# ruff: noqa: S608 (only fixed statements are interpolated)

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import lru_cache
from typing import Any, Final

from sqlalchemy import Connection
from sqlalchemy.exc import NoResultFound

from execution.store.batches.jobs import PrefetchingWork, StoreJob, call_job
from execution.store.connection import Statement
from execution.store.errors import CommandNotFound
from execution.store.sql import bulk
from execution.store.sql.statements import fetch_each

Results = dict[Statement, list[Any]]
_PLACEHOLDER: Final = re.compile("%[%s]")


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
        distribute_rows(group, rows, results)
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
    is_in_lockstep = not isinstance(conn, Connection)  # `read_each` combines the queries of its items itself
    if conn.dialect.name == "sqlite" or is_in_lockstep:
        yield
        return
    with answering_from_prefetch(conn, read_ahead(conn, queries()).get):
        yield


def prefetching[T](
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
    if len(group) == 1:
        return group[0]
    sql, values = group[0]
    all_as_text = ("",) * len(values)
    return for_each_values_sql(sql, all_as_text), (bulk.JsonRows([each for _, each in group]),)


def distribute_rows(group: Sequence[Statement], rows: Sequence[Any], results: Results) -> None:
    """Add the rows of a group's statement to the results of its queries. They begin with a number, counted from 1."""
    if len(group) == 1:
        results[group[0]] = list(rows)
        return
    for row in rows:
        results[group[row[0] - 1]].append(row[1:])


@lru_cache(maxsize=256)
def for_each_values_sql(sql: str, casts: tuple[str | None, ...]) -> str:
    """Return SQL that runs the query for each array of values, and puts the array's number before each row.

    `casts` has an entry for each parameter of the query: how to convert the array's next value, or None to leave it a
    parameter. OFFSET keeps the planner from turning the lookups into one join.
    """
    replacements = []
    place = 0
    for cast in casts:
        if cast is None:
            replacements.append("%s")
        else:
            replacements.append(f"(given.v ->> {place}){cast}")
            place += 1
    remaining = iter(replacements)
    query = _PLACEHOLDER.sub(lambda found: "%%" if found[0] == "%%" else next(remaining), sql)
    return (
        "SELECT given.n, found.* FROM jsonb_array_elements(%s::jsonb) WITH ORDINALITY given(v, n),"
        f" LATERAL (SELECT * FROM ({query}) q OFFSET 0) found"
    )
