"""Upgrades a database to the current schema with Alembic.

All migrations run in one transaction, so a failure changes nothing. To downgrade, restore a backup.
"""

import asyncio
from pathlib import Path
from typing import Final

from alembic import command
from alembic.config import Config
from sqlalchemy import Connection, inspect
from sqlalchemy.exc import DatabaseError

from execution.store.drivers import own_schema
from execution.store.drivers.engine import OURS, database_url, display_name, writer_engine
from execution.store.errors import StoreTooNew
from execution.store.opening import (
    HEAD,
    NEWER,
    REVISIONS,
    VERSION_TABLE,
    check_database_file,
    lock_schema,
    read_without_migrating,
    stored_version,
)
from execution.store.sql.driver_errors import to_store_error
from execution.store.sql.locking import lock_statement

SCRIPTS: Final = Path(__file__).with_name("migrations")
_FIRST_MISSING_TABLE: Final = {
    "0013": "reads",
    "0014": "rule_totals",
    "0015": "ended_counts",
    "0016": "notices",
    "0017": "preview_progress",
    "0018": "requests",
    "0019": "normal_forms",
    "0020": "search_texts",
}
"""For each older schema that a release can have moved to PostgreSQL, a table that the next migration adds."""
_LAST_UNRECORDED: Final = "0021"
"""The newest schema whose moves do not record it. Later schemas need not differ in their tables."""


def migrate(target: str | Path) -> tuple[str | None, str]:
    """Apply pending migrations.

    Return the version before and after. Raises StoreTooNew, StoreUnusable, StoreUnavailable.
    """
    url = database_url(target)
    check_database_file(url)
    engine = writer_engine(url)
    try:
        with engine.begin() as conn:
            lock_schema(conn)
            before = _migratable_version(conn)
            if before is not None and conn.dialect.name == "postgresql":
                before = _correct_version(conn, before)
            if before != HEAD and conn.dialect.name == "postgresql":
                # Otherwise a running process could check the schema before the migration, and commit after it.
                conn.exec_driver_sql(lock_statement([None]))
            upgrade(conn)
    except DatabaseError as error:
        raise to_store_error(error, display_name(url)) from error
    finally:
        engine.dispose()
    return before, HEAD


def check_migratable(target: str | Path) -> None:
    """Check that the database can be migrated, without changing it. Raises the same errors as `migrate`."""
    asyncio.run(read_without_migrating(target, _migratable_version))


def upgrade(conn: Connection, revision: str = HEAD) -> None:
    """Apply the migrations up to that one, in the transaction of `conn`."""
    config = Config()
    config.set_main_option("script_location", str(SCRIPTS).replace("%", "%%"))
    config.attributes["connection"] = conn
    command.upgrade(config, revision)


def record_version_of_tables(conn: Connection) -> str:
    """Store and return the schema version of a copy whose move did not record it."""
    return record_version(conn, _version_by_missing_table(conn) or _LAST_UNRECORDED)


def record_version(conn: Connection, version: str) -> str:
    """Store and return the schema version, without migrating."""
    conn.execute(VERSION_TABLE.update().values(version_num=version))
    return version


def _correct_version(conn: Connection, stored: str) -> str:
    """Return the real version. Release 0.3.0 gave its own to the copy of an older move, without migrating it."""
    real = _version_by_missing_table(conn)
    if real is None or real >= stored:
        return stored
    return record_version(conn, real)


def _version_by_missing_table(conn: Connection) -> str | None:
    tables = set(inspect(conn).get_table_names())
    return next((each for each, table in _FIRST_MISSING_TABLE.items() if table not in tables), None)


def _migratable_version(conn: Connection) -> str | None:
    tables = set(inspect(conn).get_table_names())
    if not tables:
        return None
    if not tables >= OURS:
        raise own_schema.occupied_error(conn)
    version = stored_version(conn)
    if version not in REVISIONS:
        raise StoreTooNew(f"the database has schema {version}, which this release does not know", NEWER)
    return version
