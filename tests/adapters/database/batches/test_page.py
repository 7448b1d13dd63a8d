"""What the approver of a change in batches is told, and what is refused before anyone is asked."""

import pytest

from adapters.database.batches import undo_outlook
from tests.adapters.database.batches.running import INCREMENT, items, propose
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.writing import Writer, dump, hiding, numbers


@on_all_databases
async def test_the_database_sums_up_rows_that_the_page_does_not_show(db):
    writer = Writer(db, items(500) + "UPDATE item SET n = 10, other = id; UPDATE item SET n = -5 WHERE id = 200")
    before = dump(db)
    change = await propose(writer, "UPDATE item SET n = n * 2, note = 'x' WHERE other > 100", 402)
    for fact in (
        "not atomic",
        "400 of the 500 rows",
        "n rises in 399 rows, and falls in 1 row",
        "between -10 and 20",
        "note was NULL and gets a value in 400 rows",
        "other is between 101 and 500",
        "at most 404 rows from item 101 to item 500",
        "about 1 MB",
        "SET n = n * 2",
    ):
        assert fact in change.text
    assert sum(each.count for each in change.changes) == 400
    assert (change.preview.facts["rows"], change.irreversible) == (404, "")
    assert dump(db) == before


@on_all_databases
async def test_what_cannot_be_divided_is_refused(db):
    writer = Writer(db, items(300) + "CREATE TABLE loose (n integer); INSERT INTO loose VALUES (1)")
    for sql, rows, code, cause in (
        ("INSERT INTO loose VALUES (2)", 1, "unsupported_statement", "from a SELECT"),
        ("UPDATE loose SET n = 2", 1, "unsupported_statement", "primary key"),
        ("UPDATE item SET id = id + 1000", 300, "unsupported_statement", "identifies"),
        (f"DELETE FROM item WHERE {'rand' if db.is_mysql else 'random'}() > 0", 300, "unsupported_statement", "each"),
        (INCREMENT, 30, "row_count_differs", "300 rows"),
        (INCREMENT, 3000, "row_count_differs", "300 rows"),
        (f"{INCREMENT} WHERE id < 0", 0, "row_count_differs", "0 rows"),
    ):
        error = await writer.refused(propose(writer, sql, rows))
        assert (error.code, cause in error.message) == (code, True), error.message


@on_all_databases
async def test_a_violation_in_a_middle_row_is_found_before_the_approval(db):
    schema = f"""{items(300)}
    CREATE TABLE stock (id integer PRIMARY KEY, item_id integer REFERENCES item, amount integer CHECK (amount >= 0));
    {numbers(300)} INSERT INTO stock SELECT i, 150, abs(i - 150) FROM n"""
    writer = Writer(db, schema)
    for sql, cause in (
        ("UPDATE item SET n = nullif(id, 150)", "NULL"),
        ("UPDATE stock SET amount = amount - 1", "CHECK"),
        ("UPDATE stock SET item_id = amount", "no row of item"),
        ("DELETE FROM item", "Rows of stock"),
    ):
        error = await writer.refused(propose(writer, sql, 300))
        assert (error.code, cause in error.message) == ("constraint_violated", True), error.message


@on_servers
async def test_a_value_that_does_not_fit_a_middle_row_is_refused(db):
    writer = Writer(db, items(300))
    for sql, cause in (
        ("UPDATE item SET note = CASE WHEN id = 150 THEN 'far too long for it' ELSE 'ok' END", "too long"),
        ("UPDATE item SET n = CASE WHEN id = 150 THEN 9999999999 ELSE 1 END", "range"),
    ):
        assert cause in (await writer.refused(propose(writer, sql, 300))).message


@on_all_databases
async def test_a_left_out_column_is_neither_read_nor_lost(db):
    writer = Writer(db, items(300) + "UPDATE item SET note = 'HIDDEN'", **hiding(db, "item.note"))
    before = dump(db)
    assert (await writer.refused(propose(writer, "UPDATE item SET n = length(note)", 300))).code == "left_out"
    for sql in ("UPDATE item SET note = NULL", "DELETE FROM item"):
        change = await (await propose(writer, sql, 300)).apply()
        assert db.sql("SELECT count(note) FROM item") == [(0,)]
        undo = await change.undo()
        assert "HIDDEN" not in repr((change.preview, change.result, undo.preview, undo.result))
        assert dump(db) == before


async def test_a_change_above_the_space_limit_is_announced_as_final_and_keeps_no_rows(lite, monkeypatch):
    monkeypatch.setattr(undo_outlook, "UNDO_BYTES_MAX", 100)
    change = await (await propose(Writer(lite, items(300)), INCREMENT, 300)).apply()
    assert "limit" in change.irreversible
    assert lite.sql("SELECT (SELECT sum(n) FROM item), count(payload) FROM remit_writes") == [(300, 1)]


@pytest.mark.parametrize(
    ("more", "cause"),
    [
        ("CREATE TABLE tag (item_id REFERENCES item ON DELETE CASCADE); INSERT INTO tag VALUES (150)", "primary key"),
        ("CREATE TABLE tag (n); CREATE TRIGGER tidy AFTER DELETE ON item BEGIN DELETE FROM tag; END", "trigger tidy"),
    ],
)
async def test_a_loss_outside_the_shown_rows_is_announced(lite, more, cause):
    change = await propose(Writer(lite, items(300) + more), "DELETE FROM item", 300)
    assert cause in change.irreversible
