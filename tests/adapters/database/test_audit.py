"""`remit audit` reads the rows that commands wrote."""

import pytest

from adapters.database.batches import written_values
from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.audits import audited
from tests.support.connectors import call, connected

pytestmark = pytest.mark.slow
ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY, name varchar(20), price integer, updated_at timestamp NULL);
INSERT INTO item (id, name, price) VALUES (1, 'a', 1), (2, 'b', 2), (3, 'c', 3), (4, 'd', 4), (5, 'e', 5);
"""


async def shop_desk(database, tmp_path):
    database.sql(ITEMS)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, database)
    return desk


@on_all_databases
async def test_changes_outside_remit_are_listed_and_open_no_review(db, tmp_path):
    desk = await shop_desk(db, tmp_path)
    cases = [
        ("UPDATE item SET price = 10 WHERE id = 1", "UPDATE item SET name = 'x' WHERE id = 1", "still_there"),
        ("UPDATE item SET price = 20 WHERE id = 2", "UPDATE item SET price = 21 WHERE id = 2", "changed_since"),
        (
            "UPDATE item SET price = 30, updated_at = CURRENT_TIMESTAMP WHERE id = 3",
            "UPDATE item SET price = 3 WHERE id = 3",
            "gone",
        ),
        ("UPDATE item SET price = 40 WHERE id = 4", "DELETE FROM item WHERE id = 4", "gone"),
        ("DELETE FROM item WHERE id = 5", "INSERT INTO item (id, name, price) VALUES (5, 'e', 5)", "gone"),
        ("INSERT INTO item (id, name) VALUES (6, 'f')", "DELETE FROM item WHERE id = 6", "gone"),
    ]
    async with connected(desk) as agent:
        done = [await agent.run("shop_sql", change(sql)) for sql, _, _ in cases]
        assert set(await audited(desk, *done)) == {"still_there"}
        for _, edit, _ in cases:
            db.sql(edit)
        assert await audited(desk, *done, options=["--open-reviews"]) == [result for _, _, result in cases]
        assert (await agent.settled(done[-1]))["verified"]
        assert (await agent.propose("shop_sql", change(cases[-1][0])))["command_id"] == done[-1]["command_id"]
    shown = await desk.asks("audit", "--pace", "0", as_json=False)
    assert (shown.code, "item 2 (price)" in shown.stdout, "4 gone" in shown.stdout) == (0, True, True), shown.stdout


async def test_a_later_command_explains_only_the_columns_that_it_wrote(lite, tmp_path):
    desk = await shop_desk(lite, tmp_path)
    async with connected(desk) as agent:
        inserted = await agent.run("shop_sql", change("INSERT INTO item (id, name, price) VALUES (6, 'f', 6)"))
        first = await agent.run("shop_sql", change("UPDATE item SET price = 7 WHERE id = 6"))
        second = await agent.run("shop_sql", change("UPDATE item SET price = 8 WHERE id = 6"))
        deleted = await agent.run("shop_sql", change("DELETE FROM item WHERE id = 1"))
        undo = await agent.undo(deleted)
    assert await audited(desk, inserted, second, undo, first, deleted) == ["still_there"] * 3 + ["superseded"] * 2
    assert await audited(desk, first, options=["--command", first["command_id"]]) == ["superseded"]
    lite.sql("UPDATE item SET name = 'x' WHERE id = 6; DELETE FROM item WHERE id = 1")
    assert await audited(desk, inserted, second, undo) == ["changed_since", "still_there", "gone"]


async def test_a_plan_is_audited_by_its_calls(lite, tmp_path):
    desk = await shop_desk(lite, tmp_path)
    calls = [call("shop_sql", **change(f"UPDATE item SET price = 9 WHERE id = {number}")) for number in (1, 2)]
    async with connected(desk) as agent:
        plan = await agent.approve(await agent.plan(*calls))
    lite.sql("UPDATE item SET price = 1 WHERE id = 1")
    totals = (await desk.asks("audit", "--pace", "0", "--command", plan["command_id"])).document["totals"]
    assert (totals["still_there"], totals["gone"]) == (1, 1)


@on_all_databases
async def test_the_rows_of_changes_in_batches_are_compared(db, tmp_path):
    desk = await shop_desk(db, tmp_path)
    statements = (
        "UPDATE item SET price = price + 10, updated_at = CURRENT_TIMESTAMP WHERE id < 3",
        "DELETE FROM item WHERE id > 3",
        "INSERT INTO item (id, name, price) SELECT id + 10, name, price FROM item WHERE id < 3",
    )
    async with connected(desk) as agent:
        done = [await agent.run("shop_sql", in_batches(sql, 2)) for sql in statements]
        await agent.run("shop_sql", change("UPDATE item SET price = 0 WHERE id = 1"))
    db.sql("UPDATE item SET name = 'x', updated_at = '2037-01-01 00:00:00' WHERE id = 2")
    assert await audited(desk, *done) == ["still_there"] * 3
    db.sql("UPDATE item SET price = 7 WHERE id = 2; DELETE FROM item WHERE id > 10")
    db.sql("INSERT INTO item (id, name, price) VALUES (5, 'e', 5)")
    assert await audited(desk, *done) == ["changed_since", "changed_since", "gone"]


async def test_a_change_whose_rows_are_not_all_compared_is_not_called_intact(lite, tmp_path, monkeypatch):
    desk = await shop_desk(lite, tmp_path)
    async with connected(desk) as agent:
        done = await agent.run("shop_sql", in_batches("UPDATE item SET price = 0 WHERE id > 0", 5))
    monkeypatch.setattr(written_values, "COMPARED_ROWS_MAX", 0)
    assert await audited(desk, done) == ["not_checked"]


async def test_an_erased_command_is_no_finding(db, tmp_path):
    desk = await shop_desk(db, tmp_path)
    async with connected(desk) as agent:
        erased = await agent.run("shop_sql", change("UPDATE item SET price = 10 WHERE id = 1"))
        kept = await agent.run("shop_sql", change("UPDATE item SET price = 20 WHERE id = 2"))
    assert (await desk.asks("artifact", "erase", erased["command_id"], "--yes")).code == 0
    assert await audited(desk, erased, kept) == ["not_checked", "still_there"]
    assert (await desk.asks("audit", "--pace", "0")).code == 0
