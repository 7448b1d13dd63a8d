"""Copies a SQLite journal into PostgreSQL.

There are three commits, and at no point can both journals be opened:

1. The target gets a verified copy under the schema version `STAGED`, which no release opens.
2. The source gets the version `RETIRED`, and triggers that reject every write.
3. The target gets the real version, and is migrated if an earlier release made the copy.

After an interruption before the second commit, the source may have been used, so the copy is made again.
"""

import json
import sqlite3
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any, Final

import psycopg
from sqlalchemy import Connection, Table, func, inspect, select, update
from sqlalchemy.exc import DBAPIError

from execution.store import schema
from execution.store.drivers import history, own_schema
from execution.store.drivers.engine import OURS, database_url, display_name, writer_engine
from execution.store.drivers.postgresql import without_timeouts
from execution.store.ended_counts import not_counting_inserts
from execution.store.errors import StoreTooNew, StoreUnusable
from execution.store.fleet import periodic_jobs
from execution.store.maintenance.exclusive import lock_out_others
from execution.store.migrate import record_version, record_version_of_tables, upgrade
from execution.store.opening import (
    HEAD,
    NEWER,
    RETIRED,
    REVISIONS,
    STAGED,
    VERSION_TABLE,
    lock_schema,
    prepare_schema,
    stored_version,
)
from execution.store.sql.driver_errors import from_driver_error, to_store_error

Report = Callable[[int, int], None]
TABLES: Final = tuple(schema.METADATA.sorted_tables)
MOVE: Final = "move_to_postgresql"
"""The row of `rounds` whose ID ties a retired source to its copy."""
PAGE_ROWS: Final = 1_000
PAGE_ARTIFACTS: Final = 8
BUSY_WAIT_MS: Final = 1_000


@dataclass(frozen=True, slots=True)
class JournalTransfer:
    """Connections to both journals. No other process can open the source.

    With `is_restore`, the source is a backup, so the target is left to be frozen like any restored journal.
    """

    source: Connection
    target: Connection
    is_restore: bool = False

    def check(self) -> bool:
        """Return whether the copy has yet to be made. Raises StoreUnusable if the target cannot be used."""
        with self.source.begin(), self.target.begin():
            return self._needs_copy()

    def stage(self, move_id: str, now_ms: int, report: Report) -> None:
        """Copy and verify every table, in one transaction. Each row is reported twice."""
        with self.source.begin():
            periodic_jobs.record_running(self.source, MOVE, now_ms=now_ms)
            move = json.dumps({"id": move_id, "schema": HEAD})
            periodic_jobs.finish_run(self.source, MOVE, now_ms=now_ms, result=move)
        with self.source.begin(), self.target.begin():
            self._needs_copy()
            for table in (VERSION_TABLE, *reversed(TABLES)):
                table.drop(self.target, checkfirst=True)
            prepare_schema(self.target)
            without_timeouts(self.target)
            done, total = 0, 2 * sum(_count_rows(self.source, table) for table in TABLES)
            with not_counting_inserts(self.target):
                for table in TABLES:
                    for rows in self._copy_table(table):
                        done += rows
                        report(done, total)
            self._record_server()
            self.target.execute(update(VERSION_TABLE).values(version_num=STAGED))

    def retire(self) -> None:
        """Close the source to every release, including a process that opened it earlier and reconnects."""
        with self.source.begin():
            self.source.execute(update(VERSION_TABLE).values(version_num=RETIRED))
            for table in TABLES:
                for verb in ("insert", "update", "delete"):
                    self.source.exec_driver_sql(
                        f'CREATE TRIGGER retired_{table.name}_{verb} BEFORE {verb} ON "{table.name}"'
                        " BEGIN SELECT RAISE(ABORT, 'the journal was moved to PostgreSQL'); END"
                    )

    def activate(self, on_migration: Callable[[str], None] | None = None) -> dict[str, int]:
        """Make the copy usable, and return the number of rows that each table had.

        A copy that an earlier release made is migrated, and `on_migration` then gets the schema that it had.
        """
        copied_schema = HEAD
        with self.source.begin(), self.target.begin():
            if not self._needs_copy() and stored_version(self.target) == STAGED:
                copied_schema = self._record_version_of_copy()
                if copied_schema != HEAD:
                    upgrade(self.target)
                self._record_server()
            present = set(inspect(self.source).get_table_names())
            rows = {table.name: _count_rows(self.source, table) for table in TABLES if table.name in present}
        if copied_schema != HEAD and on_migration is not None:
            on_migration(copied_schema)
        return rows

    def _record_server(self) -> None:
        if self.is_restore:
            history.forget_server(self.target)
        else:
            history.accept_server(self.target)

    def _record_version_of_copy(self) -> str:
        """Give the copy the schema version of the release that made it."""
        move = periodic_jobs.last_run(self.target, MOVE)
        assert move is not None
        version: str | None = json.loads(move.result).get("schema")
        if version is None:
            return record_version_of_tables(self.target)
        if version not in REVISIONS:
            raise StoreTooNew(f"the move began with schema {version}, which this release does not know", NEWER)
        return record_version(self.target, version)

    def _needs_copy(self) -> bool:
        source, target = self.source, self.target
        lock_schema(target)
        tables, name = set(inspect(target).get_table_names()), display_name(target.engine.url)
        if stored_version(source) == RETIRED:
            if tables >= OURS and periodic_jobs.last_run(target, MOVE) == periodic_jobs.last_run(source, MOVE):
                return False
            raise StoreUnusable(f"this journal was already moved, but not to {name}", "use the URL it was moved to")
        owner = select(schema.STORE_META.c.installation)
        is_staged = tables >= OURS and stored_version(target) == STAGED
        if tables and not (is_staged and target.scalar(owner) == source.scalar(owner)):
            fix = "create a new database or schema for the journal; nothing was changed"
            raise StoreUnusable(f"{own_schema.describe_location(target, name)} is not empty", fix)
        return True

    def _copy_table(self, table: Table) -> Iterator[int]:
        """Copy a table, read it back and compare. Yield the number of rows in each page."""
        size = PAGE_ARTIFACTS if schema.holds_files(table) else PAGE_ROWS
        driver, difference = self.target.connection.driver_connection, 0
        assert driver is not None
        self.target.execute(table.delete())  # the initial rows, and those that triggers added during the copy
        with driver.cursor().copy(f'COPY "{table.name}" FROM STDIN') as copy:
            for page in self.source.execute(select(table)).partitions(size):
                for row in page:
                    copy.write_row(tuple(row))
                difference += _checksum(page)
                yield len(page)
        with driver.cursor(name="copied") as cursor:
            cursor.execute(f'TABLE "{table.name}"')
            while page := cursor.fetchmany(size):
                difference -= _checksum(page)
                yield len(page)
        if difference:
            fix = "run `remit verify` and `remit doctor`; the home still uses SQLite"
            raise StoreUnusable(f"the copy of the table {table.name} differs from the original", fix)
        if (counter := table.autoincrement_column) is not None:
            sequence = func.pg_get_serial_sequence(table.name, counter.name)
            self.target.execute(select(func.setval(sequence, func.max(counter))))
        self.target.exec_driver_sql(f'ANALYZE "{table.name}"')


@contextmanager
def open_transfer(source: Path, target: str, *, is_restore: bool = False) -> Iterator[JournalTransfer]:
    """Connect to both databases. Raises StoreError, also if another process has the source open."""
    try:
        with ExitStack() as stack:
            engines = [writer_engine(database_url(each)) for each in (source, target)]
            for engine in engines:
                stack.callback(engine.dispose)
            origin, copy = (stack.enter_context(engine.connect()) for engine in engines)
            transfer = JournalTransfer(origin, copy, is_restore)
            lock_out_others(transfer.source, source, BUSY_WAIT_MS)
            yield transfer
    except DBAPIError as error:
        raise to_store_error(
            error, display_name(source if isinstance(error.orig, sqlite3.Error) else target)
        ) from error
    except psycopg.Error as error:
        raise from_driver_error(error, display_name(target)) from error


def _count_rows(conn: Connection, table: Table) -> int:
    return conn.execute(select(func.count()).select_from(table)).scalar_one()


def _checksum(rows: Sequence[Sequence[Any]]) -> int:
    """Return a checksum of all values that does not depend on the order of the rows."""
    return sum(int.from_bytes(sha256(repr(tuple(row)).encode()).digest()) for row in rows)
