"""Copies one snapshot of a PostgreSQL journal into a new SQLite file, which `transfer` can load again.

The copy reads in one read-only transaction, a page at a time, so it blocks no write and needs little memory.
"""

# ruff: noqa: S608 (only the schema's own names are interpolated)

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

import psycopg
from sqlalchemy import Connection, Table, inspect
from sqlalchemy.exc import DBAPIError

from execution.store import schema
from execution.store.drivers import own_schema
from execution.store.drivers.engine import OURS, database_url, display_name, snapshot_engine, writer_engine
from execution.store.errors import StoreUnavailable, StoreUnusable
from execution.store.maintenance.diagnostics import used_bytes
from execution.store.opening import HEAD, prepare_schema, stored_version
from execution.store.sql.driver_errors import from_driver_error, to_store_error

PAGE_ROWS: Final = 200
PAGE_ARTIFACTS: Final = 8
_MERGE_COUNTS: Final = """
    UPDATE ended_counts AS own SET commands = (
        SELECT sum(commands) FROM ended_counts WHERE tenant = own.tenant AND state = own.state
    ) WHERE count_id IN (SELECT min(count_id) FROM ended_counts GROUP BY tenant, state);
    DELETE FROM ended_counts WHERE count_id NOT IN (SELECT min(count_id) FROM ended_counts GROUP BY tenant, state);
"""
"""PostgreSQL spreads a count over several rows, and SQLite's triggers would add to each of them."""


def journal_bytes(url: str) -> int:
    """Return about how large the copy will be. Raises StoreError."""
    with _reading(url) as source:
        return used_bytes(source)


def copy_journal(url: str, target: Path, after_page: Callable[[], None]) -> None:
    """Write the copy. `after_page` may end it with an exception. Raises StoreError."""
    try:
        _create_tables(target)
        with _reading(url) as source, closing(sqlite3.connect(target, isolation_level=None)) as copy:
            # The file is thrown away after any failure, and a log would double its size.
            copy.executescript("PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; BEGIN")
            triggers = copy.execute("SELECT name, sql FROM sqlite_master WHERE type = 'trigger'").fetchall()
            for name, _ in triggers:  # the rows that they would add are copied too
                copy.execute(f'DROP TRIGGER "{name}"')
            for table in schema.METADATA.sorted_tables:
                _copy_table(source, copy, table, after_page)
            for _, definition in triggers:
                copy.execute(definition)
            copy.executescript(f"{_MERGE_COUNTS} PRAGMA journal_mode=WAL")
            (finding,) = copy.execute("PRAGMA integrity_check(1)").fetchone()
    except DBAPIError as error:
        finding = str(error.orig)
    except sqlite3.Error as error:
        finding = str(error)
    if finding != "ok":
        problem = f"{display_name(url)} could not be copied: {finding}"
        raise StoreUnavailable(problem, "check the free space and `remit doctor`")


def _create_tables(target: Path) -> None:
    engine = writer_engine(database_url(target))
    try:
        with engine.begin() as conn:
            prepare_schema(conn)
    finally:
        engine.dispose()


@contextmanager
def _reading(url: str) -> Iterator[Connection]:
    engine = snapshot_engine(database_url(url))
    try:
        with engine.connect() as conn, conn.begin():
            own_schema.hide_other_schemas(conn)
            _check_schema(conn, display_name(url))
            yield conn
    except DBAPIError as error:
        raise to_store_error(error, display_name(url)) from error
    except psycopg.Error as error:
        raise from_driver_error(error, display_name(url)) from error
    finally:
        engine.dispose()


def _check_schema(conn: Connection, name: str) -> None:
    if not set(inspect(conn).get_table_names()) >= OURS:
        problem = f"{own_schema.describe_location(conn, name)} contains no journal"
        raise StoreUnusable(problem, "check the database URL and the search_path")
    if (version := stored_version(conn)) != HEAD:
        problem = f"{name} has schema {version}, and this release can back up only {HEAD}"
        raise StoreUnusable(problem, "use the `remit backup` of the release that runs it, or `pg_dump -Fc`")


def _copy_table(source: Connection, copy: sqlite3.Connection, table: Table, after_page: Callable[[], None]) -> None:
    driver = source.connection.driver_connection
    assert driver is not None
    columns = ", ".join(f'"{column.name}"' for column in table.columns)
    insert = f'INSERT INTO "{table.name}" ({columns}) VALUES ({", ".join("?" for _ in table.columns)})'
    copy.execute(f'DELETE FROM "{table.name}"')  # the rows that a new journal starts with
    with driver.cursor(name="backup") as cursor:
        cursor.execute(f'SELECT {columns} FROM "{table.name}"')
        while page := cursor.fetchmany(PAGE_ARTIFACTS if schema.holds_files(table) else PAGE_ROWS):
            copy.executemany(insert, page)
            after_page()
