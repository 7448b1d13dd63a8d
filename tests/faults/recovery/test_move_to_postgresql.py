"""`remit move-to-postgresql` loses nothing, and never leaves two usable journals."""

import sqlite3
from contextlib import closing

import pytest

from execution.store.errors import StoreUnavailable, StoreUnusable
from execution.store.maintenance import transfer
from execution.store.opening import open_store
from server.jobs.journal import archive
from tests.system.integration.world import proposal

pytestmark = pytest.mark.services


async def opens(target):
    try:
        await open_store(target, create=False).close()
    except StoreUnusable:
        return False
    return True


async def test_an_interrupted_move_is_finished_by_running_it_again(hosts, postgres_url, monkeypatch):
    async with hosts.running("a") as a:
        old = await a.world.published()
        await a.world.published(proposal(version=2, content="Über 咖啡,\ta \\N and a \\."))
        assert (await archive.archive_old_commands(a.at, -3600)).commands == 1
        assert (await a.desk.asks("artifact", "erase", await a.world.stored(b"\0\xff"), "--yes")).code == 0
        assert (await a.desk.asks("checkpoint")).code == 0
    source, url = a.at.config.database, f"{postgres_url}&password=correct-horse"

    async def interrupted_at(name):
        def fail(*_):
            raise StoreUnavailable("interrupted")

        with monkeypatch.context() as patch:
            patch.setattr(name, fail)
            assert "Interrupted" in (await a.desk.asks("move-to-postgresql", url)).stdout
        return await opens(source), await opens(url)

    assert await interrupted_at("execution.store.maintenance.transfer._checksum") == (True, False)
    assert await interrupted_at("execution.store.maintenance.transfer.JournalTransfer.retire") == (True, False)
    async with hosts.running("a") as a:
        in_flight = await a.approved("after-the-first-copy")
    assert await interrupted_at("execution.store.maintenance.transfer.JournalTransfer.activate") == (False, False)
    assert "move-to-postgresql" in (await a.desk.asks("ls")).stdout
    assert await interrupted_at("server.setup.backup.move_to_postgresql._append_database_config") == (False, True)
    done = await a.desk.asks("move-to-postgresql", url)
    assert done.code == 0
    assert "correct-horse" not in done.stdout + a.desk.settings.read_text()

    with closing(sqlite3.connect(source)) as conn, pytest.raises(sqlite3.IntegrityError, match="moved"):
        conn.execute("UPDATE commands SET version = version + 1")
    a = await hosts.start("a")
    view = await a.world.settle(in_flight)
    assert (view.state, len(view.reviews), hosts.sent()) == ("SUCCESS", 0, (2, 1))
    assert await a.world.accepted() == old
    assert (await archive.load_saga_events(a.at, old)).absent is None
    assert [(await a.desk.asks(verb)).code for verb in ("move-to-postgresql", "verify")] == [0, 0]
    hosts.url = postgres_url
    assert ((await hosts.start("b")).desk.home / "remit.db.erased").exists()


async def test_a_refused_move_leaves_the_home_on_sqlite(hosts, postgres_url, monkeypatch):
    async with hosts.running("a") as a:
        command_id = await a.world.accepted()
        assert "Another process" in (await a.desk.asks("move-to-postgresql", postgres_url)).stdout
    assert (await a.desk.asks("move-to-postgresql")).error == "usage"
    write_row = transfer.psycopg.Copy.write_row
    with monkeypatch.context() as patch:
        patch.setattr(
            "psycopg.Copy.write_row", lambda copy, row: write_row(copy, [v if v != "blog" else "" for v in row])
        )
        assert "differs from the original" in (await a.desk.asks("move-to-postgresql", postgres_url)).stdout
    await open_store(postgres_url).close()
    assert "is not empty" in (await a.desk.asks("move-to-postgresql", postgres_url)).stdout
    assert (await a.desk.asks("status", command_id)).code == 0
