"""A change in batches that cannot go on says what it is really waiting for."""

import sqlite3
from contextlib import closing

import pytest

from adapters.database.batches import pacing, write
from adapters.database.connection.errors import translate
from tests.adapters.database.batches.application import connection_to
from tests.adapters.database.batches.running import INCREMENT, items, propose
from tests.adapters.database.conftest import on_servers
from tests.adapters.database.writing import Writer
from tests.support.conditions import status_saying
from tests.support.database.batches import CHANGE, ROWS, stock, total
from tests.support.database.batches import equal_batches as equal_batches
from tests.support.database.writes import TOOL


def full_disk_error():
    with closing(sqlite3.connect(":memory:")) as conn, pytest.raises(sqlite3.OperationalError) as raised:
        conn.executescript("PRAGMA max_page_count = 1; CREATE TABLE t (a)")
    return raised.value


@pytest.mark.slow
async def test_a_full_disk_is_not_called_a_locked_row(lite, tmp_path, monkeypatch):
    async def fail(target, *_):
        raise translate(full_disk_error(), target.source.session.settings)

    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        with monkeypatch.context() as full:
            full.setattr(write, "change_chosen", fail)
            await agent.desk.approve(change)
            waiting = await status_saying(agent, change, "disk is full")
            assert ("locked row" in waiting["say_to_user"], waiting["waiting_for"]["system"]) == (False, "shop/default")
        assert ((await agent.ended(change))["verified"], total(lite)) == (True, ROWS)


@on_servers
async def test_a_locked_row_holds_up_the_batches_without_an_outage(db, monkeypatch):
    monkeypatch.setattr(pacing, "LIMIT_S", 30)
    change = await (await propose(Writer(db, items(20), lock_timeout_s=0.1), INCREMENT, 20)).choose()
    with closing(connection_to(db)) as application:
        cursor = application.cursor()
        cursor.execute("BEGIN")
        cursor.execute("UPDATE item SET other = 1 WHERE id = 1")
        responses = [await change.send() for _ in range(3)]
        cursor.execute("COMMIT")
    assert "locked row" in responses[-1].progress.waiting_for
    await change.apply()
    assert total(db) == 20
