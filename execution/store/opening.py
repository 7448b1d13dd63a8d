"""Opens a store: creates a missing database, and rejects a foreign or incompatible one without changing it.

The table `alembic_version` holds the schema version. A new database is created from the declared tables in one
transaction; a test checks that the migrations produce the same schema. An older database needs `remit migrate`.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Final

from sqlalchemy import URL, Column, Connection, MetaData, PrimaryKeyConstraint, String, Table, inspect, select, text
from sqlalchemy.exc import DatabaseError

from execution.store import schema
from execution.store.batches.executors import Executor, ThreadExecutor
from execution.store.batches.readers import ReaderPool
from execution.store.batches.schema_guard import expect_schema
from execution.store.drivers import own_schema
from execution.store.drivers.engine import (
    OURS,
    database_path,
    database_url,
    display_name,
    read_snapshot,
    reader_engine,
    writer_engine,
)
from execution.store.drivers.pool import POOL_SIZE_DEFAULT, pool_of
from execution.store.errors import StoreError, StoreTooNew, StoreTooOld, StoreUnusable
from execution.store.incarnation import is_lost
from execution.store.sql.driver_errors import not_writable_error, to_store_error, unwritable_file
from execution.store.writer import Store

REVISIONS: Final = tuple(f"{number:04}" for number in range(1, 26))
"""All migrations, oldest first. A test compares them with the files. Each release must add one, even an empty one."""
HEAD: Final = REVISIONS[-1]
_OF_EARLIER_RELEASES: Final = REVISIONS[REVISIONS.index("0013") : -1]
_OLDER_ARCHIVES: Final = _OF_EARLIER_RELEASES
"""Schemas with which an archive is used as it is. No migration since has changed a table that archives use."""
STAGED: Final = "incomplete-move"
RETIRED: Final = "moved-to-postgresql"
"""Versions that keep every release from opening a journal during and after a move (`maintenance.transfer`)."""
VERSION_TABLE: Final = Table(
    "alembic_version",
    MetaData(),
    Column("version_num", String(32), nullable=False),
    PrimaryKeyConstraint("version_num", name="alembic_version_pkc"),
)
_CREATION_LOCK: Final = 0x52454D49
"""Key of PostgreSQL's advisory lock that first starts take; SQLite's own write lock serves there."""
NEWER: Final = "upgrade Remit on this machine; nothing was changed"
_LOST: Final = (
    "check that its volume is mounted, or restore it from a backup together with its .incarnation file;"
    " to start an empty journal instead, delete the .incarnation file; nothing was changed"
)
_EMPTY: Final = (
    "check the database URL and the search_path, or restore a backup;"
    " to start an empty journal there instead, run `remit migrate`"
)


def open_store(
    target: str | Path,
    *,
    executor: Executor | None = None,
    readers: bool = True,
    extend: bool = True,
    create: bool = True,
    pool_size: int = POOL_SIZE_DEFAULT,
) -> Store:
    """Open a database given as a path, a URL or ":memory:", creating it if there is none and `create` is set.

    Raises StoreTooNew, StoreTooOld, StoreUnusable or StoreUnavailable. In memory there are no other readers.
    Archives are opened without `extend`, which also accepts an older schema that has all the tables they use.
    `pool_size` limits the connections to PostgreSQL.
    """
    url = database_url(target)
    path = check_database_file(url)
    engine, is_sqlite = writer_engine(url, pool_size), url.get_backend_name() == "sqlite"
    try:
        with engine.connect() if is_sqlite else pool_of(engine).borrow() as conn, conn.begin():
            own_schema.hide_other_schemas(conn)
            if not create and not inspect(conn).get_table_names():
                raise StoreUnusable(
                    f"{own_schema.describe_location(conn, display_name(url))} contains no journal", _EMPTY
                )
            if extend or not _is_older_archive(conn):
                prepare_schema(conn)
                expect_schema(engine, HEAD)
    except DatabaseError as error:
        engine.dispose()
        raise to_store_error(error, display_name(url)) from error
    except StoreError:
        engine.dispose()
        raise
    reader = ReaderPool(url, None if is_sqlite else engine) if readers and (path is not None or not is_sqlite) else None
    if executor is None and not is_sqlite:
        from execution.store.batches.concurrent_executor import ConcurrentExecutor

        executor = ConcurrentExecutor()
    return Store(engine, executor=executor or ThreadExecutor(), reader=reader)


def _is_older_archive(conn: Connection) -> bool:
    return inspect(conn).has_table(VERSION_TABLE.name) and stored_version(conn) in _OLDER_ARCHIVES


def has_released_older_schema(conn: Connection) -> bool:
    """Return whether the database is a journal of an earlier release."""
    return inspect(conn).has_table(VERSION_TABLE.name) and stored_version(conn) in _OF_EARLIER_RELEASES


def check_database_file(url: URL) -> Path | None:
    """Return the database file after checking that it is safe to write.

    Raises StoreUnusable if it is not writable, or if the journal was lost, so that an empty one is not created by
    accident.
    """
    path = database_path(url)
    if path is None:
        return None
    if is_lost(path):
        raise StoreUnusable(f"the journal {path} is missing or empty", _LOST)
    if (file := unwritable_file(path)) is not None:
        raise not_writable_error(str(file))
    return path


def prepare_schema(conn: Connection) -> None:
    """Create the tables in an empty database; check the version of any other."""
    lock_schema(conn)
    tables = set(inspect(conn).get_table_names())
    if not tables:
        schema.METADATA.create_all(conn, checkfirst=False)
        VERSION_TABLE.create(conn, checkfirst=False)
        conn.execute(VERSION_TABLE.insert().values(version_num=HEAD))
        conn.execute(schema.AUTHORITY.insert().values(id=1, revision=0))
        return
    if not tables >= OURS:
        raise own_schema.occupied_error(conn)
    _check_version(conn)


def lock_schema(conn: Connection) -> None:
    """Keep other processes from creating or migrating tables, and hide other schemas, until the transaction ends."""
    if conn.dialect.name == "postgresql":
        from execution.store.drivers.postgresql import without_timeouts

        without_timeouts(conn)
        own_schema.hide_other_schemas(conn)
        conn.execute(text("SET LOCAL idle_in_transaction_session_timeout = '30s'"))
        conn.execute(text("SELECT pg_advisory_xact_lock(:key)"), {"key": _CREATION_LOCK})


def is_used(conn: Connection) -> bool:
    """Return whether agents or operators have stored anything in the journal, whatever its schema version."""
    names = {"commands", "acts", "decisions", "restrictions", "artifacts"} & set(inspect(conn).get_table_names())
    return any(conn.scalar(select(1).select_from(schema.METADATA.tables[name]).limit(1)) for name in names)


async def read_without_migrating[T](target: str | Path, work: Callable[[Connection], T]) -> T | None:
    """Run the read-only `work` on a journal of any schema version, without migrating it.

    Return None if there is no journal. Raises StoreUnusable or StoreUnavailable.
    """
    url = database_url(target)
    path = database_path(url)
    if path is not None and not path.exists():
        if is_lost(path):
            raise StoreUnusable(f"the journal {target} is missing or empty", _LOST)
        return None

    def run_read_only(conn: Connection) -> T:
        own_schema.hide_other_schemas(conn)
        return work(conn)

    engine = reader_engine(url)
    try:
        return await read_snapshot(engine, run_read_only)
    except DatabaseError as error:
        raise to_store_error(error, display_name(url)) from error
    finally:
        await engine.dispose()


def stored_version(conn: Connection) -> str | None:
    """The newest migration that was applied."""
    return conn.execute(select(VERSION_TABLE.c.version_num)).scalar()


def _check_version(conn: Connection) -> None:
    version = stored_version(conn)
    if version == HEAD:
        return
    if version in (STAGED, RETIRED):
        what = "was moved to PostgreSQL" if version == RETIRED else "has not been moved to PostgreSQL completely"
        raise StoreUnusable(f"the journal {what}", "to finish the move, repeat your `remit move-to-postgresql` command")
    if version in REVISIONS:
        fix = "stop the previous release and run `remit migrate`"
        if conn.dialect.name == "sqlite":
            fix += ", or `remit up`, which makes a backup first. For a service, `remit service restart` does all of it"
        raise StoreTooOld(f"the database has schema {version}, this release needs {HEAD}", fix)
    raise StoreTooNew(f"the database has schema {version}, which this release does not know", NEWER)
