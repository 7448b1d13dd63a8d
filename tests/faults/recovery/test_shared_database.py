"""A journal in a schema of its own, beside another application's tables and beside another journal."""

import pytest

from execution.store.errors import StoreUnavailable
from tests.support.desk import Desk
from tests.support.engine.postgresql import needs_review

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("shared")]
FOREIGN = ("alembic_version", "commands", "events", "workers", "orders")


@pytest.fixture
def shared(pg):
    """Return the URL for a search path. `public` has tables named like Remit's, which Remit's role could change."""
    pg.sql('CREATE SCHEMA journal AUTHORIZATION app; CREATE SCHEMA "Second" AUTHORIZATION app', "journal")
    for table in FOREIGN:
        pg.sql(f"SET ROLE app; CREATE TABLE public.{table} AS SELECT 'theirs' AS version_num", "journal")
    yield lambda path: f"postgresql://app@127.0.0.1:{pg.port}/journal?options=-csearch_path%3D{path}"
    tables = pg.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'", "journal")
    assert {name: pg.sql(f"TABLE public.{name}", "journal") for (name,) in tables} == {
        name: [("theirs",)] for name in FOREIGN
    }


async def test_a_journal_publishes_and_is_restored_beside_foreign_tables(pg, shared, hosts):
    await hosts.install(shared("journal,public"))
    a = await hosts.start("a")
    command_id = await a.approved()
    pg.run("pg_dump", "-Fc", "--schema=journal", "-f", "dump", pg.url("journal"))
    assert (await a.world.settle(command_id)).state == "SUCCESS"
    pg.run("pg_restore", "--clean", "--single-transaction", "-d", pg.url("journal"), "dump")
    await a.check()
    assert await needs_review(a, command_id)
    assert hosts.sent() == (1, 1)


def test_the_documented_setup_initializes_migrates_and_checks(pg, shared, tmp_path, monkeypatch):
    pg.sql("ALTER ROLE app IN DATABASE journal SET search_path = journal, public")
    monkeypatch.setenv("REMIT_DATABASE_URL", shared("").partition("?")[0])
    desk = Desk(tmp_path / "home")
    for words in ("init", "upgrade --check", "migrate", "ls"):
        assert desk.remit(*words.split()).code == 0
    pg.sql("DROP SCHEMA journal CASCADE; CREATE SCHEMA journal AUTHORIZATION app", "journal")
    assert "contains no journal" in desk.remit("ls").stdout
    assert [desk.remit(verb).code for verb in ("migrate", "ls")] == [0, 0]


def test_a_sqlite_journal_moves_into_a_schema(shared, tmp_path):
    desk = Desk(tmp_path / "home")
    for words in (["init"], ["token", "issue", "--agent", "writer"], ["move-to-postgresql", shared("journal,public")]):
        assert desk.remit(*words).code == 0
    assert desk.remit("ls").code == 0


@pytest.mark.parametrize(("path", "cause"), [("missing,public", "empty schema"), ("missing", "CREATE SCHEMA")])
def test_a_wrong_search_path_is_explained(shared, tmp_path, monkeypatch, path, cause):
    monkeypatch.setenv("REMIT_DATABASE_URL", shared(path))
    done = Desk(tmp_path / "home").remit("init")
    assert (done.code != 0, cause in done.stdout) == (True, True)


async def test_two_journals_in_one_database_stay_apart(pg, shared, hosts, tmp_path, monkeypatch):
    await hosts.install(shared("journal,%22Second%22"))
    a, other = await hosts.start("a"), Desk(tmp_path / "other")
    with monkeypatch.context() as patch:
        patch.setenv("REMIT_DATABASE_URL", shared("%22Second%22,journal"))
        assert (await other.asks("init")).code == 0
    assert (await other.asks("freeze", "on", "--all", "--reason", "test")).code == 0
    assert (await a.world.settle(await a.approved())).state == "SUCCESS"
    assert (await other.asks("freeze", "off")).code == 0
    pg.sql("DROP SCHEMA journal CASCADE; CREATE SCHEMA journal AUTHORIZATION app", "journal")
    with pytest.raises(StoreUnavailable):
        await a.check()
    assert pg.sql('SELECT FROM "Second".commands UNION ALL SELECT FROM "Second".restrictions', "journal") == []
