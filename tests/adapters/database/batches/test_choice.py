"""Once the rows are chosen, the application can only take rows out of a change."""

import asyncio
from contextlib import closing

import pytest

from adapters.database.batches import pacing
from adapters.database.batches.choice import storage
from tests.adapters.database.batches.application import connection_to
from tests.adapters.database.batches.running import INCREMENT, items, propose, same_as_direct
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer
from tests.support.services import wait_until

SALES = f"""{items(40)}
CREATE TABLE sale (id integer PRIMARY KEY, item_id integer REFERENCES item ON DELETE CASCADE);
INSERT INTO sale VALUES (1, 20);
"""
UNSOLD = "NOT EXISTS (SELECT 1 FROM sale WHERE item_id = item.id)"


@on_all_databases
async def test_the_rows_only_shrink_and_an_increment_uses_the_current_value(db):
    writer = Writer(db, items(40) + "UPDATE item SET other = 1 WHERE id = 20")
    change = await (await propose(writer, f"{INCREMENT} WHERE other = 0", 39)).choose()
    db.sql("UPDATE item SET other = 1 - other WHERE id IN (20, 21); UPDATE item SET n = 10 WHERE id = 22")
    await change.apply()
    assert db.sql("SELECT id, n FROM item WHERE n <> 1 ORDER BY id") == [(20, 0), (21, 0), (22, 11)]
    assert (change.result.data["updated"], change.result.data["skipped"]) == (38, 1)


@on_all_databases
async def test_a_row_that_has_gained_a_child_stays(db):
    writer = Writer(db, SALES)
    for condition, is_tested in (
        (UNSOLD, True),
        ("id NOT IN (SELECT item_id FROM sale)", True),
        ("(SELECT count(*) FROM sale WHERE item_id = item.id) = 0", False),
        ("id IN (SELECT i.id FROM item i LEFT JOIN sale s ON s.item_id = i.id WHERE s.id IS NULL)", False),
    ):
        change = await (await propose(writer, f"DELETE FROM item WHERE n = 0 AND {condition}", 39)).choose()
        db.sql("INSERT INTO sale VALUES (2, 30); UPDATE item SET n = 1 WHERE id = 31")
        await change.apply()
        assert db.sql("SELECT id FROM item ORDER BY id") == [(20,), (30,), (31,)]
        assert ("can affect the conditions" not in change.text) == is_tested
        await change.undo()
        db.sql("DELETE FROM sale WHERE id = 2; UPDATE item SET n = 0")


@pytest.mark.services
async def test_a_child_counts_that_is_committed_while_the_batch_waits(pg, monkeypatch):
    monkeypatch.setattr(pacing, "LIMIT_S", 60)
    change = await (await propose(Writer(pg, SALES), f"DELETE FROM item WHERE {UNSOLD}", 39)).choose()
    with closing(connection_to(pg)) as application:
        application.execute("BEGIN; INSERT INTO sale VALUES (2, 5)")
        waiting = "SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))"
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(change.apply())
            await asyncio.to_thread(wait_until, lambda: application.execute(waiting).fetchall(), timeout_s=60)
            application.execute("COMMIT")
    assert pg.sql("SELECT item_id FROM sale ORDER BY 1") == [(5,), (20,)]


@on_all_databases
async def test_a_stored_value_does_not_overwrite_an_edit(db):
    sql = "UPDATE item SET n = (SELECT m FROM (SELECT max(id) AS m FROM item) x), other = other + 1"
    change = await (await propose(Writer(db, items(40)), sql, 40)).choose()
    db.sql("UPDATE item SET n = 7 WHERE id = 30; UPDATE item SET other = 5, note = 'x' WHERE id = 31")
    await change.apply()
    assert db.sql("SELECT id, n, other FROM item WHERE n <> 40 OR other <> 1 ORDER BY id") == [(30, 7, 0), (31, 40, 6)]
    assert "skipped 1 row" in change.result.notice


@on_all_databases
async def test_sparse_and_negative_keys_span_several_portions(db, monkeypatch):
    monkeypatch.setattr(storage, "PORTION_ROWS", 15)
    writer = Writer(db, items(40) + "UPDATE item SET id = (id - 20) * 701")
    change = await same_as_direct(writer, f"{INCREMENT} WHERE id <> 0", 39)
    assert change.result.output == {"done_through": "item 14020"}


async def test_a_lost_choice_is_not_made_again(lite):
    writer = Writer(lite, items(40))
    change = await propose(writer, INCREMENT, 40)
    await change.first_batch()
    lite.sql("UPDATE remit_writes SET payload = NULL WHERE key LIKE '%/chosen/%'")
    assert (await writer.refused(change.apply())).code == "rows_not_kept"


async def test_of_two_commands_that_have_chosen_the_same_rows_only_one_runs(lite):
    writer = Writer(lite, items(40))
    first = await (await propose(writer, INCREMENT, 40)).choose()
    second = await (await propose(writer, INCREMENT, 40)).choose()
    await first.apply()
    assert first.call.command_id in (await writer.refused(second.apply())).message
