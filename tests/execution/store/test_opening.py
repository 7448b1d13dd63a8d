"""First starts, migrations, and files that are not ours."""

import asyncio
import sqlite3
import stat
import subprocess
import sys
from pathlib import Path

import pytest
from sqlalchemy import Engine, create_engine, create_mock_engine
from sqlalchemy.dialects import postgresql
from sqlalchemy.schema import CreateIndex

from execution.store import incarnation, migrate, opening, schema
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.errors import StoreTooNew, StoreTooOld, StoreUnusable
from execution.store.opening import open_store
from execution.store.sql import statements
from tests.execution.store.building import accept, stored


@pytest.mark.behaviour("threat.44")
async def test_new_database_files_have_mode_0600(database: Path) -> None:
    store = open_store(database)
    await accept(store, "cmd_a")
    files = sorted(database.parent.glob("journal.db*"))
    assert [file.name for file in files] == ["journal.db", "journal.db-shm", "journal.db-wal"]
    assert {stat.S_IMODE(file.stat().st_mode) for file in files} == {0o600}
    await store.close()


async def test_connection_uses_durable_pragmas(database: Path) -> None:
    store = open_store(database)

    def pragmas(conn: object) -> list[object]:
        names = ("journal_mode", "synchronous", "foreign_keys", "busy_timeout")
        return [conn.exec_driver_sql(f"PRAGMA {name}").scalar() for name in names]  # type: ignore[attr-defined]  # the driver's own connection

    assert await store.transact(pragmas) == ["wal", 2, 1, 30_000]
    await store.close()


async def test_a_store_in_memory_works_without_a_file() -> None:
    store = open_store(":memory:")
    saga = await accept(store, "cmd_a")
    assert await stored(store, "cmd_a") == saga
    await store.close()


def test_migrations_lead_to_the_same_schema_as_a_fresh_start(tmp_path: Path) -> None:
    assert migrate.migrate(tmp_path / "migrated.db") == (None, opening.HEAD)
    assert migrate.migrate(tmp_path / "migrated.db") == (opening.HEAD, opening.HEAD)
    _create(tmp_path / "created.db")
    assert _schema(tmp_path / "migrated.db") == _schema(tmp_path / "created.db")


def test_each_partial_index_has_the_same_condition_on_postgresql_as_on_sqlite() -> None:
    """PostgreSQL's is added only when the index is created. Without it, a unique index would refuse valid rows."""
    on_sqlite = _index_conditions("sqlite://")
    assert on_sqlite["uq_approvals_open"] == "state IN ('PENDING', 'APPROVED')"
    assert _index_conditions("postgresql+psycopg://") == on_sqlite


def _index_conditions(url: str) -> dict[str, str]:
    found = {}

    def record(statement: object, *parameters: object) -> None:
        if isinstance(statement, CreateIndex):
            condition = str(statement.compile(dialect=engine.dialect)).partition(" WHERE ")[2]
            if condition:
                found[str(statement.element.name)] = condition

    engine = create_mock_engine(url, record)
    for table in schema.METADATA.sorted_tables:
        for index in table.indexes:
            index.create(engine)
    return found


def test_revision_list_matches_the_migration_files() -> None:
    files = sorted(path.name[:4] for path in (migrate.SCRIPTS / "versions").glob("0*.py"))
    assert tuple(files) == opening.REVISIONS


def test_importing_the_store_does_not_import_alembic() -> None:
    code = "import sys, execution.store.opening, execution.store.incarnation; sys.exit('alembic' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


def test_newer_database_is_rejected_and_not_modified(database: Path) -> None:
    _create(database, "PRAGMA journal_mode=WAL", "UPDATE alembic_version SET version_num = '9999'")
    before = database.read_bytes()
    for action in (open_store, migrate.migrate):
        with pytest.raises(StoreTooNew, match="upgrade Remit"):
            action(database)
    assert database.read_bytes() == before


async def test_older_database_opens_only_after_migration(database: Path) -> None:
    engine = writer_engine(database_url(database))
    with engine.begin() as conn:
        migrate.upgrade(conn, opening.REVISIONS[0])
    engine.dispose()
    with pytest.raises(StoreTooOld, match="remit migrate"):
        open_store(database)
    assert migrate.migrate(database) == (opening.REVISIONS[0], opening.HEAD)
    store = open_store(database)
    saga = await accept(store, "cmd_a")
    assert await stored(store, "cmd_a") == saga
    await store.close()


def test_unrelated_database_is_rejected_and_not_modified(database: Path) -> None:
    conn = sqlite3.connect(database)
    conn.execute("CREATE TABLE theirs (a)")
    conn.close()
    before = database.read_bytes()
    for action in (open_store, migrate.migrate):
        with pytest.raises(StoreUnusable, match="a different database"):
            action(database)
    assert database.read_bytes() == before


@pytest.mark.parametrize("content", [b"hello, I am a text\n" * 50, b"SQLite format 3\0" + b"\xff" * 8000])
def test_invalid_database_file_is_rejected_and_not_modified(database: Path, content: bytes) -> None:
    database.write_bytes(content)
    with pytest.raises(StoreUnusable):
        open_store(database)
    assert database.read_bytes() == content


def test_missing_journal_is_not_recreated(database: Path) -> None:
    async def begun() -> None:
        store = open_store(database)
        await incarnation.establish_identity(store, installation="inst_1", incarnation="inc_1", now_ms=1)
        await accept(store, "cmd_a")
        await incarnation.record_position(store)
        await store.close()

    asyncio.run(begun())
    database.unlink()
    for action in (open_store, migrate.migrate, migrate.check_migratable):
        with pytest.raises(StoreUnusable, match="is missing or empty"):
            action(database)
    assert not database.exists()


def test_missing_directory_is_named_in_the_error(tmp_path: Path) -> None:
    with pytest.raises(StoreUnusable, match="missing"):
        open_store(tmp_path / "missing" / "journal.db")


@pytest.mark.parametrize("url", ["mysql://host/db", "nonsense://"])
def test_unsupported_database_url_is_rejected(url: str) -> None:
    with pytest.raises(StoreUnusable):
        open_store(url)


def test_postgresql_statements_include_share_lock_and_version_check() -> None:
    sql = statements.CompiledStatements(postgresql.psycopg.dialect())  # type: ignore[no-untyped-call]  # untyped in SQLAlchemy
    assert sql.share_authority.endswith("FOR SHARE")
    assert sql.guarded_update(frozenset()).text.endswith(
        "WHERE commands.command_id = %s::VARCHAR AND commands.version = %s::BIGINT"
    )


def _create(database: Path, *then: str) -> None:
    engine: Engine = create_engine(f"sqlite:///{database}")
    with engine.begin() as conn:
        opening.prepare_schema(conn)
    engine.dispose()
    plain = sqlite3.connect(database, isolation_level=None)
    for statement in then:
        plain.execute(statement)
    plain.close()


def _schema(database: Path) -> list[tuple[str, str, list[str]]]:
    """Every table and index; the constraints of a table in any order."""
    conn = sqlite3.connect(database)
    rows = conn.execute("SELECT type, name, coalesce(sql, '') FROM sqlite_master").fetchall()
    conn.close()
    parts = {name: " ".join(sql.split()).rstrip(")").split("CONSTRAINT") for _, name, sql in rows}
    return sorted((type_, name, sorted(part.strip(" ,)") for part in parts[name])) for type_, name, _ in rows)


async def test_missing_or_empty_journal_is_rejected_while_its_side_file_exists(tmp_path: Path) -> None:
    database = tmp_path / "remit.db"
    side = tmp_path / "remit.db.incarnation"
    side.write_text('{"incarnation": "inc_1", "inode": 2, "position": 7, "written_ms": 0}')
    with pytest.raises(StoreUnusable, match="is missing or empty"):
        open_store(database)
    assert not database.exists()
    database.touch()  # what a mount that failed halfway leaves
    with pytest.raises(StoreUnusable, match="is missing or empty"):
        open_store(database)
    side.unlink()
    await open_store(database).close()
    assert database.stat().st_size > 0
