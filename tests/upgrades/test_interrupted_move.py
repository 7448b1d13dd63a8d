"""A move to PostgreSQL that a release left before its last commit ends with today's schema."""

import pytest
from sqlalchemy import inspect

from execution.store import schema
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.maintenance import transfer
from execution.store.migrate import upgrade
from execution.store.opening import HEAD, VERSION_TABLE, stored_version
from tests.repo.tree import ROOT
from tests.support.desk import Desk
from tests.support.releases import ReleasedHome
from tests.support.upgrade_notes import announced_releases
from tests.upgrades.conftest import run_with

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.services]


@pytest.mark.parametrize("release", ["edee107"], indirect=True)
@pytest.mark.parametrize("is_marked_current", [False, True], ids=["unfinished", "finished_without_migration"])
def test_the_copy_gets_the_migrations_that_it_lacks(release, tmp_path, postgres_url, is_marked_current):
    old = ReleasedHome(tmp_path / "home", release)
    new = Desk(old.path)
    assert old.remit("init", "--operator", "olivia").code == 0
    assert run_with(release, "unfinished_move", postgres_url, "--home", old.path).returncode == 9

    engine = writer_engine(database_url(postgres_url))
    try:
        if is_marked_current:
            with engine.begin() as conn:
                conn.execute(VERSION_TABLE.update().values(version_num=HEAD))
        moved, migrated = new.remit("move-to-postgresql", postgres_url), new.remit("migrate")
        assert moved.code == 0
        assert migrated.document == {"before": "0015" if is_marked_current else HEAD, "after": HEAD}
        assert announced_releases(new.home, moved.stderr + migrated.stderr) == ["0.2.0"]
        assert set(inspect(engine).get_table_names()) >= set(schema.METADATA.tables)
    finally:
        engine.dispose()
    assert (new.remit("ls").document["frozen"], new.remit("verify").code) == ([], 0)


@pytest.fixture
def migrated_from(monkeypatch):
    """The versions from which a move migrates its copy. An empty migration leaves no other trace."""
    versions = []

    def note_and_upgrade(conn):
        versions.append(stored_version(conn))
        upgrade(conn)

    monkeypatch.setattr(transfer, "upgrade", note_and_upgrade)
    return versions


def interrupt_move(source, home, postgres_url):
    assert ReleasedHome(home, source).remit("init", "--operator", "olivia").code == 0
    assert run_with(source, "unfinished_move", postgres_url, "--home", home).returncode == 9
    return Desk(home)


@pytest.mark.parametrize("release", ["2fd7ef6e"], indirect=True)
def test_a_copy_that_lacks_no_table_still_gets_its_migrations(release, tmp_path, postgres_url, migrated_from):
    new = interrupt_move(release, tmp_path / "home", postgres_url)
    assert new.remit("move-to-postgresql", postgres_url).code == 0
    assert migrated_from == ["0021"]
    assert new.remit("migrate").document["before"] == HEAD


def test_a_copy_records_its_schema_and_an_earlier_release_leaves_it_alone(
    tmp_path, postgres_url, migrated_from, monkeypatch
):
    new = interrupt_move(ROOT, tmp_path / "home", postgres_url)
    with monkeypatch.context() as earlier_release:
        earlier_release.setattr(transfer, "REVISIONS", transfer.REVISIONS[:-1])
        assert new.remit("move-to-postgresql", postgres_url).error == "store_too_new"
    assert new.remit("move-to-postgresql", postgres_url).code == 0
    assert migrated_from == []
    assert new.remit("migrate").document["before"] == HEAD
