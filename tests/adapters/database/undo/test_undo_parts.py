"""An undo of some of a write's rows, without a journal."""

from dataclasses import replace

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer, dump, hiding

ORDERS = """
CREATE TABLE product (id integer PRIMARY KEY, stock integer, code varchar(9) UNIQUE);
CREATE TABLE orders (id integer PRIMARY KEY, total integer, note varchar(20));
CREATE TABLE line (order_id integer, n integer, product integer, amount integer, PRIMARY KEY (order_id, n),
  FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE ON UPDATE CASCADE,
  FOREIGN KEY (product) REFERENCES product (id) ON DELETE CASCADE);
INSERT INTO product VALUES (1, 100, 'a'), (2, 100, 'b');
INSERT INTO orders VALUES (1, 10, NULL), (2, 20, NULL), (3, 30, NULL);
INSERT INTO line VALUES (1, 1, 1, 1), (1, 2, 2, 2), (2, 1, 1, 3), (3, 1, 1, 4);
"""
RAISE = ("UPDATE orders SET total = total + 1 WHERE id > 0", 3)


def totals(db):
    return [total for (total,) in db.read("SELECT total FROM orders ORDER BY id")]


def lines(db):
    return [tuple(row) for row in db.read("SELECT order_id, n FROM line ORDER BY 1, 2")]


@on_all_databases
async def test_only_the_named_rows_are_checked_and_the_rest_goes_back_later(db):
    writer = Writer(db, ORDERS)
    written = await writer.run(RAISE)
    db.sql("UPDATE orders SET total = 99 WHERE id = 3")
    assert (await writer.refused(written.undo("orders 1", "orders 3"))).code == "changed_since"
    first = await written.undo("orders 1")
    assert totals(db) == [10, 21, 99]
    assert first.result.data == {"rows": 1, "remaining": 2}

    db.sql("UPDATE orders SET total = 11 WHERE id = 1; UPDATE orders SET total = 31 WHERE id = 3")
    resent = replace(first.call, is_resend=True)
    assert await first.operation.lookup(resent) == first.result
    assert await first.operation.apply(resent) == first.result
    assert (await written.undo("orders 1")).result.data == {"rows": 0, "remaining": 2}
    await written.undo()
    assert totals(db) == [11, 20, 30]


@on_all_databases
async def test_a_row_goes_back_with_its_cascades_once_they_have_all_their_parents(db):
    writer = Writer(db, ORDERS)
    before = dump(db)
    written = await writer.run(("DELETE FROM orders WHERE id < 3", 2), "DELETE FROM product WHERE id = 2")
    error = await writer.refused(written.undo("line (order_id 2, n 1)"))
    assert error.code == "row_needs_other_row"
    assert "without orders 2" in error.message
    part = await written.undo("orders 1")
    assert lines(db) == [(1, 1), (3, 1)]
    assert "includes 1 row" in part.result.notice
    await written.undo("product 2")
    assert lines(db) == [(1, 1), (1, 2), (3, 1)]
    assert (await written.undo("orders 2")).result.data == {"rows": 2, "remaining": 0}
    assert dump(db) == before
    assert not (await written.propose_undo()).changes


@on_all_databases
async def test_new_rows_and_new_keys_take_the_rows_that_refer_to_them(db):
    writer = Writer(db, ORDERS)
    before = dump(db)
    written = await writer.run(
        ("INSERT INTO orders (id) VALUES (7), (8)", 2),
        ("INSERT INTO line VALUES (7, 1, 1, 1), (8, 1, 1, 1)", 2),
        "UPDATE orders SET id = 5 WHERE id = 1",
    )
    await written.undo("orders 7", "orders 1")
    assert lines(db) == [(1, 1), (1, 2), (2, 1), (3, 1), (8, 1)]
    await written.undo("line (order_id 8, n 1)")
    assert len(totals(db)) == 4
    await written.undo()
    assert dump(db) == before


async def test_a_name_that_the_write_did_not_change_is_refused(lite):
    writer = Writer(lite, ORDERS)
    written = await writer.run("UPDATE orders SET total = 0 WHERE id = 1")
    error = await writer.refused(written.undo("orders 1", "orders 2", "product 1"))
    assert error.code == "row_not_in_change"
    assert '"orders 2" and "product 1"' in error.message
    assert "orders <id>" in error.message


async def test_a_name_does_not_test_a_left_out_key(lite):
    schema = """
        CREATE TABLE person (id integer PRIMARY KEY); INSERT INTO person VALUES (1);
        CREATE TABLE session (token text PRIMARY KEY, person integer REFERENCES person ON DELETE CASCADE);
        INSERT INTO session VALUES ('opensesame', 1)
    """
    writer = Writer(lite, schema, **hiding(lite, "session.token"))
    written = await writer.run("DELETE FROM person WHERE id = 1")
    assert (await writer.refused(written.undo("session opensesame"))).code == "row_not_in_change"


async def test_rows_that_passed_on_a_unique_value_go_back_only_together(lite):
    writer = Writer(lite, ORDERS)
    before = dump(lite)
    written = await writer.run(
        "UPDATE product SET code = 'c' WHERE id = 1", "UPDATE product SET code = 'a' WHERE id = 2"
    )
    assert "add it to the rows" in (await writer.refused(written.undo("product 1"))).message
    await written.undo("product 1", "product 2")
    assert dump(lite) == before


@on_all_databases
async def test_a_row_that_already_has_its_earlier_values_is_no_conflict(db):
    writer = Writer(db, ORDERS)
    before = dump(db)
    written = await writer.run(RAISE, "INSERT INTO product (id) VALUES (3)", "DELETE FROM line WHERE order_id = 3")
    approved = await written.propose_undo()
    db.sql("UPDATE orders SET total = 20 WHERE id = 2; DELETE FROM product WHERE id = 3")
    db.sql("INSERT INTO line VALUES (3, 1, 1, 5)")
    assert (await writer.refused(written.undo())).code == "changed_since"
    db.sql("UPDATE line SET amount = 4 WHERE order_id = 3")
    assert (await writer.refused(approved.apply())).code == "changed_since"
    undo = await written.undo()
    assert "orders 2, product 3 and line (order_id 3, n 1)" in undo.preview.warning
    assert undo.result.data == {"rows": 2}
    assert dump(db) == before


async def test_an_undo_in_a_plan_skips_no_row(lite):
    writer = Writer(lite, ORDERS)
    undo = await (await writer.run(RAISE)).propose_undo()
    lite.sql("UPDATE orders SET total = 20 WHERE id = 2")
    rollback = replace(undo.call, plan_id="plan", stage="turn", memo=None, planned={})
    assert (await writer.refused(undo.operation.preview(rollback))).code == "changed_since"


@pytest.mark.parametrize("migration", ["DROP COLUMN note", "RENAME COLUMN total TO amount"])
@on_all_databases
async def test_a_migration_between_two_parts_does_not_confuse_their_rows(db, migration):
    writer = Writer(db, ORDERS)
    written = await writer.run(
        "UPDATE orders SET note = 'x' WHERE id = 3", ("UPDATE orders SET total = 0 WHERE id < 3", 2)
    )
    await written.undo("orders 1")
    db.sql(f"ALTER TABLE orders {migration}")
    assert [change.key for change in (await written.undo("orders 2")).changes] == ["orders 2"]
    assert [row[1] for row in db.read("SELECT * FROM orders ORDER BY id")] == [10, 20, 30]


@on_all_databases
async def test_a_total_that_a_part_moves_some_of_the_way_is_a_choice_and_the_rest_completes_it(db):
    stock = "UPDATE product SET stock = stock + OLD.amount - NEW.amount WHERE id = NEW.product"
    writer = Writer(db, ORDERS + trigger(db, "moved", "AFTER UPDATE", "line", stock))
    before = dump(db)
    written = await writer.run(("UPDATE line SET amount = amount + 5 WHERE n > 0", 4))
    alone = await written.undo("line (order_id 1, n 2)")
    assert "stored_differently" not in alone.result.data

    shared = await written.propose_undo(rows=["line (order_id 2, n 1)"])
    assert (await writer.refused(shared.apply())).code == "choice_needed"
    assert not (await written.propose_undo(rows=["line (order_id 3, n 1)"])).cells
    shared = await (await shared.previewed_again()).apply()
    assert shared.cells == {("product.stock", "product 1"): ("85", "90")}
    assert "stored_differently" not in shared.result.data

    assert (await written.undo()).result.data == {"rows": 2}
    assert dump(db) == before


async def test_what_the_triggers_of_a_part_do_to_the_rest_is_no_edit(lite):
    total = "UPDATE orders SET total = total {} {row}.amount WHERE id = {row}.order_id"
    added = trigger(lite, "added", "AFTER INSERT", "line", total.format("+", row="NEW"))
    removed = trigger(lite, "removed", "AFTER DELETE", "line", total.format("-", row="OLD"))
    writer = Writer(lite, ORDERS + added + removed)
    before = dump(lite)
    written = await writer.run(
        "INSERT INTO orders VALUES (7, 0, NULL)", ("INSERT INTO line VALUES (7, 1, 1, 1), (7, 2, 1, 2)", 2)
    )
    part = await written.propose_undo(rows=["line (order_id 7, n 1)"])
    assert (await writer.refused(part.apply())).code == "choice_needed"
    await (await part.previewed_again()).apply()
    assert totals(lite)[-1] == 2
    await written.undo()
    assert dump(lite) == before
