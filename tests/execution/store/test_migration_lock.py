"""On PostgreSQL, no write transaction begins before a migration and commits after it."""

from concurrent.futures import ThreadPoolExecutor

from execution.store.drivers.engine import database_url, writer_engine
from execution.store.drivers.postgresql import without_timeouts
from execution.store.migrate import migrate, upgrade
from execution.store.opening import HEAD, REVISIONS
from execution.store.sql.locking import lock_statement
from tests.support.services import wait_until

WAITING = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted"


def test_a_migration_waits_for_an_open_write_transaction(postgres_url):
    engine = writer_engine(database_url(postgres_url))
    try:
        with engine.begin() as conn:
            upgrade(conn, REVISIONS[-2])
        with ThreadPoolExecutor(1) as thread, engine.begin() as batch:
            without_timeouts(batch)
            batch.exec_driver_sql(lock_statement([()]))
            migration = thread.submit(migrate, postgres_url)
            wait_until(lambda: migration.done() or batch.exec_driver_sql(WAITING).scalar(), timeout_s=60)
            assert not migration.done()
        assert migration.result() == (REVISIONS[-2], HEAD)
    finally:
        engine.dispose()
