"""Writes and undos through the real gateway, journal and worker."""

import os

import pytest

from tests.adapters.database.conftest import ALL_DATABASES, MYSQL_PRODUCTS, on_all_databases
from tests.adapters.database.writing import arguments, dump, numbers
from tests.support.connectors import call, message
from tests.support.database.writes import TOOL, shop


@on_all_databases
async def test_refusals_reach_the_agent_and_change_nothing(db, tmp_path):
    more = f"{numbers(597)} INSERT INTO customer (id, name) SELECT i + 2, 'Other' FROM n"
    async with shop(db, tmp_path, more) as agent:
        before = dump(db)
        wide = await agent.propose(TOOL, arguments("UPDATE customer SET note = 'x'"))
        assert (wide["state"], wide["error_code"]) == ("FAILED", "row_count_differs")
        assert "599 rows" in message(wide)
        assert "is 1" in message(wide)

        hidden = await agent.propose(TOOL, arguments("UPDATE customer SET note = password_hash WHERE id = 1"))
        assert (hidden["state"], hidden["error_code"]) == ("FAILED", "left_out")

        third = await agent.run(
            TOOL,
            arguments(
                "UPDATE customer SET note = 'x' WHERE id = 1",
                "UPDATE account SET balance = balance + 50 WHERE id = 1",
                # The preview cannot test the CHECK constraint on a value that depends on the time.
                "UPDATE account SET balance = -length(CAST(current_date AS char(10))) WHERE id = 2",
            ),
        )
        assert (third["state"], third["error_code"]) == ("FAILED", "constraint_violated")
        assert "Statement 3" in message(third)
        assert "balance" in message(third) or "account_chk_1" in message(third)
    assert dump(db) == before


@on_all_databases
async def test_a_deletion_shows_its_cascade_and_is_undone(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        delete = arguments("DELETE FROM ticket WHERE id = 7")
        stale = await agent.propose(TOOL, delete)
        page = await agent.page(stale)
        assert all(name in page for name in ("ticket 7", *(f"message {n}" for n in range(1, 13))))
        assert "oreign keys also delete 12 rows of message" in page
        db.sql("INSERT INTO message VALUES (13, 7, 'new')")
        before = dump(db)
        assert (await agent.approve(stale))["error_code"] == "current_value_changed"
        assert dump(db) == before

        done = await agent.run(TOOL, delete)
        assert done["state"] == "SUCCESS"
        assert db.sql("SELECT count(*) FROM message") == [(0,)]
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert dump(db) == before


@on_all_databases
async def test_an_undo_leaves_a_row_that_has_gained_a_child(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        done = await agent.run(TOOL, arguments("INSERT INTO ticket VALUES (8, 2, 'New')"))
        db.sql("INSERT INTO message VALUES (13, 8, 'new')")
        before = dump(db)
        undo = await agent.propose_undo(done)
        assert (undo["state"], undo["error_code"]) == ("FAILED", "changed_since")
        assert "message 13" in message(undo)
    assert dump(db) == before


@on_all_databases
async def test_a_plan_on_the_same_rows_runs_with_one_approval_and_is_undone(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        before = dump(db)
        transfer = arguments(
            "UPDATE account SET balance = balance - 30 WHERE id = 1",
            "UPDATE account SET balance = balance + 30 WHERE id = 2",
        )
        waiting = await agent.plan(
            call(TOOL, **transfer),
            call(TOOL, **arguments("UPDATE account SET balance = balance * 2 WHERE id = 2")),
            call(TOOL, **arguments("INSERT INTO ticket VALUES (8, 2, 'New')")),
            call(TOOL, **arguments("INSERT INTO message VALUES (13, 8, 'Hello')")),
            call(TOOL, **arguments("UPDATE ticket SET subject = 'Newer' WHERE id = 8")),
        )
        page = await agent.page(waiting)
        assert all(f"+balance: {value}" in page for value in (70, 40, 80))
        done = await agent.approve(waiting)
        assert done["state"] == "SUCCESS"
        assert db.sql("SELECT balance FROM account ORDER BY id") == [(70,), (80,)]
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert dump(db) == before


@pytest.mark.parametrize("db", [ALL_DATABASES[0], *MYSQL_PRODUCTS], indirect=True)
async def test_left_out_values_are_restored_but_reach_no_page_status_or_file(db, tmp_path):
    async with shop(db, tmp_path) as agent:
        before = dump(db)
        waiting = await agent.propose(TOOL, arguments("DELETE FROM customer WHERE id = 2 RETURNING *"))
        seen = [await agent.page(waiting), done := await agent.approve(waiting), undo := await agent.propose_undo(done)]
        seen += [await agent.page(undo), await agent.approve(undo)]
    assert dump(db) == before
    assert "Bob" in str(seen)
    assert "HASH" not in str(seen)
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and b"HASH-" in path.read_bytes()]


@pytest.mark.slow
@on_all_databases
async def test_a_very_large_update_shows_a_count_and_a_sample_and_has_no_undo(db, tmp_path):
    rows = int(os.environ.get("DATABASE_ROWS", "20001"))
    async with shop(db, tmp_path, f"{numbers(rows - 2)} INSERT INTO account SELECT i + 2, 0 FROM n") as agent:
        waiting = await agent.propose(TOOL, arguments(("UPDATE account SET balance = balance + 1", rows)))
        page = await agent.page(waiting)
        shown = ("+balance: 101", f"balance rises by 1 in {rows:,} rows", f"{rows - 11:,} more rows", "keep a copy")
        assert all(text in page for text in shown)
        done = await agent.ended(await agent.approve(waiting))
        assert done["state"] == "SUCCESS"
        assert "cannot be undone" in str(await agent.propose_undo(done))
    assert db.sql("SELECT sum(balance) FROM account") == [(110 + rows,)]
