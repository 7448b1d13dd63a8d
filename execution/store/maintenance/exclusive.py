"""Work on a SQLite journal that no other process may have open."""

import sqlite3
from contextlib import closing
from pathlib import Path

from sqlalchemy import Connection
from sqlalchemy.exc import DatabaseError

from execution.store.drivers.engine import FILE_MODE, database_url, writer_engine
from execution.store.errors import StoreUnavailable
from execution.store.migrate import upgrade
from execution.store.opening import check_database_file
from execution.store.sql.driver_errors import from_driver_error, to_store_error


def lock_out_others(conn: Connection, path: Path, wait_ms: int = 1_000) -> None:
    """Take SQLite's exclusive lock and keep it. In WAL mode, even an idle connection prevents that."""
    driver = conn.connection.driver_connection
    assert driver is not None
    try:
        driver.executescript(f"PRAGMA busy_timeout={wait_ms}; PRAGMA locking_mode=EXCLUSIVE; BEGIN EXCLUSIVE; END")
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode & 0xFF != sqlite3.SQLITE_BUSY:
            raise from_driver_error(error, str(path)) from error
        fix = "stop `remit up` and every other Remit process of this home, then run this command again"
        raise StoreUnavailable(f"another process has {path} open", fix) from None


def migrate_with_backup(path: Path, backup: Path) -> None:
    """Copy the journal to `backup`, then migrate it in one transaction. Raises StoreError and changes nothing."""
    url = database_url(path)
    check_database_file(url)
    engine = writer_engine(url)
    try:
        with engine.connect() as conn:
            lock_out_others(conn, path)
            _back_up(conn, backup)
            with conn.begin():
                upgrade(conn)
    except DatabaseError as error:
        raise to_store_error(error, str(path)) from error
    finally:
        engine.dispose()


def _back_up(conn: Connection, backup: Path) -> None:
    """The file gets its name only when it is complete."""
    driver, partial = conn.connection.driver_connection, backup.with_suffix(".partial")
    assert driver is not None
    try:
        backup.parent.mkdir(mode=0o700, exist_ok=True)
        partial.touch(mode=FILE_MODE)
        try:
            with closing(sqlite3.connect(partial)) as copy:
                driver.backup(copy)
            partial.replace(backup)
        finally:
            partial.unlink(missing_ok=True)
    except (OSError, sqlite3.Error) as error:
        fix = "check the free space and permissions, or make your own backup and run `remit migrate`"
        raise StoreUnavailable(f"the backup {backup} could not be written: {error}", fix) from error
