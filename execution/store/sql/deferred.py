"""Writes that a PostgreSQL batch can send together with its COMMIT.

Such a batch runs optimistically. It assumes that each guarded write will match its row, and the server verifies that
before it commits. If an assumption fails, nothing is committed, and the batch is run again with each write executed at
once. On SQLite, and in any other batch, these functions execute at once.

A job cannot read its own deferred writes.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from sqlalchemy import Connection
from sqlalchemy.exc import DataError

from execution.store.connection import Statement
from execution.store.errors import Stale
from execution.store.sql import bulk, statements
from execution.store.sql.rows import Values

_KEY: Final = "remit_deferred"
_LOST_RACE: Final = "Remit lost a race and retries"
_ASSERT: Final = f"SELECT (CASE WHEN ({{}}) THEN '1' ELSE '{_LOST_RACE}' END)::int"
"""Fails if the condition is not true, so that the server skips the COMMIT. The text appears in the server's log."""


@dataclass(slots=True)
class DeferredWrites:
    """What is sent before the COMMIT, in this order. `checks` are sent once each, however often they were added."""

    rows: dict[str, list[Values]] = field(default_factory=dict)
    statements: list[Statement] = field(default_factory=list)
    checks: dict[Statement, None] = field(default_factory=dict)

    def add_rows(self, writes: Sequence[tuple[str, Sequence[Values]]]) -> None:
        for text, values in writes:
            self.rows.setdefault(text, []).extend(values)

    def merge(self, other: DeferredWrites) -> None:
        self.add_rows(list(other.rows.items()))
        self.statements += other.statements
        self.checks |= other.checks

    def compile(self, conn: Connection, before_counters: Sequence[Statement]) -> list[Statement]:
        """Return the SQL. `before_counters` follows the rows, which belong to single sagas, and precedes the rest."""
        shapes, writes = (
            statements.for_connection(conn).shapes,
            {text: values for text, values in self.rows.items() if values},
        )
        combined = bulk.bulk_statement(tuple(shapes[text] for text in writes), _ASSERT)
        first = [(combined, tuple(map(bulk.JsonRows, writes.values())))] if writes else []
        return [*first, *(before_counters if self.statements or self.checks else ()), *self.statements, *self.checks]


@contextmanager
def deferring_writes(conn: Connection) -> Iterator[DeferredWrites]:
    """Collect the block's writes instead of executing them."""
    info = conn.info
    info[_KEY] = collected = DeferredWrites()
    try:
        yield collected
    finally:
        del info[_KEY]


def write_then_check(conn: Connection, write: Callable[[], None], check: Callable[[], None]) -> None:
    """Run both in order. On PostgreSQL the writes travel with the first query of `check`, which sees them.

    Raises Stale if a guarded write missed its row, whatever `check` would have raised.
    """
    if conn.dialect.name == "sqlite":
        write()
        check()
        return
    with deferring_writes(conn) as writes:
        write()
    statements.pipeline_of(conn).queued.extend(writes.compile(conn, ()))
    try:
        try:
            check()
        finally:
            statements.send_together(conn, ())
    except DataError as error:
        if _LOST_RACE in str(error.orig):
            raise Stale("a row was changed by another process") from None
        raise
    if conn.connection.has_lost_queue:
        raise AssertionError("the check caught the error of a write that was sent with its query")


def is_deferring(conn: Connection) -> bool:
    """Return whether writes are deferred, so that what the job has read may change before it commits."""
    return _KEY in conn.info


def write_rows(conn: Connection, writes: Sequence[tuple[str, Sequence[Values]]]) -> bool:
    """Like `statements.write_all`."""
    if (collected := conn.info.get(_KEY)) is None:
        return statements.write_all(conn, writes)
    collected.add_rows(writes)
    return True


def write(conn: Connection, statement: str, values: Values) -> None:
    """Execute a write whose result does not matter."""
    if (collected := conn.info.get(_KEY)) is None:
        statements.execute_one(conn, statement, values)
    else:
        collected.statements.append((statement, values))


def write_one_row(conn: Connection, statement: str, values: Values) -> bool:
    """Execute a guarded write, and return whether it matched its row."""
    if (collected := conn.info.get(_KEY)) is None:
        return statements.execute_one(conn, statement, values) == 1
    matched = _ASSERT.format("SELECT count(*) = 1 FROM written")
    collected.statements.append((f"WITH written AS ({statement} RETURNING 1) {matched}", values))
    return True


def write_last(conn: Connection, statement: Statement) -> None:
    """Add a statement that follows all other writes of the batch. Writes must be deferred."""
    conn.info[_KEY].checks[statement] = None


def require_at_commit(conn: Connection, condition: Statement) -> None:
    """Commit only if this query is true after all writes of the batch. Writes must be deferred."""
    write_last(conn, assertion(condition))


def assertion(condition: Statement) -> Statement:
    """Return a statement that fails unless this query is true, so that the server skips what follows it."""
    query, values = condition
    return _ASSERT.format(query), values
