"""Creates the database engines for the writer thread and for readers.

On SQLite:

* Write transactions begin IMMEDIATE, because a deferred one fails at once if another writer got there first.
* `busy_timeout` is set before `journal_mode`, because switching to WAL may have to wait.
* `synchronous` is FULL, because NORMAL loses acknowledged commits in a power cut.
* `temp_store` is MEMORY, because savepoints would otherwise copy every changed page to a temporary file, which crash
  recovery never reads.
* Another application's database is rejected before the switch to WAL, which would modify it.
"""

import os
import re
import sqlite3
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from sqlalchemy import URL, Connection, Engine, create_engine, event, make_url
from sqlalchemy.exc import ArgumentError
from sqlalchemy.pool import StaticPool

from execution.store.connection import READING
from execution.store.drivers import checkpoints
from execution.store.drivers.buffered_cursors import BufferedConnection
from execution.store.drivers.checkpoints import FULL_SYNC
from execution.store.errors import StoreUnavailable, StoreUnusable
from execution.store.sql import statements
from execution.store.sql.driver_errors import corruption_error

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine

BUSY_TIMEOUT: Final = "PRAGMA busy_timeout=30000"
"""How long a process waits for another one's write; the worst wait measured with four writers was 1.2 s."""
READERS_MAX: Final = 4
WRITERS_MAX: Final = 3
"""How many batches of one kind a process writes to PostgreSQL at the same time."""
SWITCHES_MAX: Final = 100
"""How often a first start that races with others tries to switch to WAL."""
FILE_MODE: Final = 0o600
OURS: Final = frozenset({"alembic_version", "store_meta"})
"""The tables that identify a Remit database."""
ANOTHER: Final = "use a different database; nothing was changed"


def database_url(target: str | Path) -> URL:
    """The URL of a database given as a path, a SQLite URL, a PostgreSQL URL or ":memory:"."""
    text = str(target)
    if text == ":memory:":
        return URL.create("sqlite+pysqlite", database=":memory:")
    if isinstance(target, Path) or "://" not in text:
        return URL.create("sqlite+pysqlite", database=str(Path(text).absolute()))
    if re.match(r"\s*postgres(ql)?(\+\w+)?://", text, re.IGNORECASE):
        return _postgresql_url(text)
    try:
        url = make_url(text)
    except ArgumentError, ValueError:
        raise StoreUnusable("the database URL is invalid", "use a postgresql:// URL or a file path") from None
    if url.get_backend_name() != "sqlite":
        raise StoreUnusable(f"{url.get_backend_name()} is not supported", "use SQLite or PostgreSQL")
    return url.set(drivername="sqlite+pysqlite")


def _postgresql_url(text: str) -> URL:
    try:
        from execution.store.drivers.postgresql import parse_url
    except ImportError:
        fix = "run `pip install 'psycopg[binary]'` in Remit's environment, or install Remit again"
        raise StoreUnusable("the PostgreSQL driver is not installed", fix) from None
    return parse_url(text)


def display_name(target: str | Path | URL) -> str:
    """Name a database for messages, without its password."""
    url = target if isinstance(target, URL) else database_url(target)
    if url.get_backend_name() == "sqlite":
        return str(url.database)
    return f'the PostgreSQL database "{url.database or url.username or ""}" on {url.query.get("host", "this machine")}'


def database_path(url: URL) -> Path | None:
    """The file of a SQLite database, None for any other and in memory."""
    if url.get_backend_name() != "sqlite" or url.database in (None, "", ":memory:"):
        return None
    return Path(str(url.database))


def writer_engine(url: URL, pool_size: int = WRITERS_MAX) -> Engine:
    """The engine of the writer thread. A new file is readable by its owner alone before anything is in it."""
    if url.get_backend_name() != "sqlite":
        from execution.store.drivers import postgresql

        return postgresql.writer_engine(url, pool_size)
    path = database_path(url)
    if path is None:
        engine = create_engine(url, poolclass=StaticPool, connect_args={"check_same_thread": False})
    else:
        _create_file(path)
        engine = create_engine(url, connect_args={"check_same_thread": False})
    event.listen(engine, "connect", _writer_pragmas)
    if path is not None and checkpoints.has_wal_reset_bug():
        event.listen(engine, "connect", lambda dbapi, _: checkpoints.stop_automatic_checkpoints(dbapi))
        event.listen(engine, "begin", lambda conn: _checkpoint_before_write(conn, path))
    event.listen(engine, "begin", _begin_transaction)
    return engine


def snapshot_engine(url: URL) -> Engine:
    """Create the engine of the reader threads. Its connections cannot write."""
    if url.get_backend_name() != "sqlite":
        from execution.store.drivers import postgresql

        engine = postgresql.writer_engine(url, READERS_MAX)
    else:
        options = {"check_same_thread": False, "factory": BufferedConnection}
        engine = create_engine(url.set(drivername="sqlite+pysqlite"), connect_args=options)
        event.listen(engine, "connect", _reader_pragmas)
        event.listen(engine, "begin", _begin_transaction)
    engine.update_execution_options(**{READING: True})
    return engine


def reader_engine(url: URL) -> AsyncEngine:
    """Create an asynchronous engine whose connections cannot write."""
    from sqlalchemy.ext.asyncio import create_async_engine  # it imports the whole ORM

    if url.get_backend_name() != "sqlite":
        from execution.store.drivers import postgresql

        return postgresql.reader_engine(url, READERS_MAX)
    engine = create_async_engine(url.set(drivername="sqlite+aiosqlite"), pool_size=READERS_MAX, max_overflow=0)
    event.listen(engine.sync_engine, "connect", _reader_pragmas)
    event.listen(engine.sync_engine, "begin", _begin_reading)
    return engine


async def read_snapshot[T](reader: AsyncEngine, work: Callable[[Connection], T]) -> T:
    """Run `work` in one read transaction, so that all of its queries see the same data."""
    async with reader.connect() as conn:
        # `statements.fetch` uses the driver's cursor, which does not make SQLAlchemy begin a transaction.
        await conn.begin()
        return await conn.run_sync(work)


def _create_file(path: Path) -> None:
    """An existing file is not even opened here: closing it would drop the locks of this process's other connections."""
    try:
        os.close(os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, FILE_MODE))
    except FileExistsError:
        return
    except OSError as error:
        raise StoreUnusable(
            f"{path} cannot be created ({error.strerror})", "check that the directory exists and is writable"
        ) from error


def _writer_pragmas(dbapi: sqlite3.Connection, _: Any) -> None:
    dbapi.isolation_level = None
    dbapi.execute(BUSY_TIMEOUT).close()
    dbapi.execute(FULL_SYNC).close()
    try:
        tables = {name for (name,) in dbapi.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
    except UnicodeDecodeError:  # SQLite's error message quotes the corrupt bytes
        raise corruption_error("the database", "its schema is not valid UTF-8") from None
    if tables and not tables >= OURS:
        raise StoreUnusable("the database contains another application's tables", ANOTHER)
    _switch_to_wal(dbapi)
    for setting in ("synchronous=FULL", "foreign_keys=ON", "trusted_schema=OFF", "temp_store=MEMORY"):
        dbapi.execute(f"PRAGMA {setting}").close()
    dbapi.execute("PRAGMA secure_delete=ON").close()  # rows move between pages, and erasure must leave no old copy


def _switch_to_wal(dbapi: sqlite3.Connection) -> None:
    """Enable WAL mode, retrying when first starts race.

    The switch needs exclusive access and ignores the busy timeout. After a failure, wait for the write lock, which
    honours the timeout; by then another process has switched.
    """
    for _ in range(SWITCHES_MAX):
        try:
            dbapi.execute("PRAGMA journal_mode=WAL").close()
        except sqlite3.OperationalError as error:
            if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY:
                raise
            dbapi.execute("BEGIN IMMEDIATE").close()
            dbapi.execute("ROLLBACK").close()
        else:
            return
    raise StoreUnavailable("the database is locked by another process")


def _reader_pragmas(dbapi: Any, _: Any) -> None:
    dbapi.isolation_level = None
    cursor = dbapi.cursor()
    for pragma in (BUSY_TIMEOUT, FULL_SYNC, "PRAGMA query_only=ON", "PRAGMA trusted_schema=OFF"):
        cursor.execute(pragma)
    cursor.close()


def _checkpoint_before_write(conn: Connection, path: Path) -> None:
    driver = conn.connection.driver_connection
    if driver is not None and not conn.get_execution_options().get(READING, False):
        checkpoints.checkpoint_if_due(driver, path)


def _begin_transaction(conn: Connection) -> None:
    reading = conn.get_execution_options().get(READING, False)
    statements.execute_one(conn, "BEGIN" if reading else "BEGIN IMMEDIATE")


def _begin_reading(conn: Connection) -> None:
    statements.fetch(conn, "BEGIN")
