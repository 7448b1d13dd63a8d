"""The undo of batches brings back all rows as they were, and its triggers do nothing a second time unasked."""

from dataclasses import replace

import pytest

from tests.adapters.database.batches.running import propose
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.write.drawing import PREPARATION, child_collation
from tests.adapters.database.writing import Writer, dump, numbers

TAKE = "UPDATE product SET stock = stock - NEW.amount WHERE id = NEW.product"
GIVE_BACK = "UPDATE product SET stock = stock + OLD.amount WHERE id = OLD.product"


def shop(db, lines, key="PRIMARY KEY"):
    db.sql(
        f"""CREATE TABLE product (id integer {key}, stock integer); CREATE TABLE history (n integer);
        CREATE TABLE line (id integer PRIMARY KEY, product integer, amount integer);
        INSERT INTO product VALUES (0, 70), (1, 70); {numbers(lines)} INSERT INTO line SELECT i, i % 2, 3 FROM n;
        {trigger(db, "taken", "AFTER INSERT", "line", f"{TAKE}; INSERT INTO history VALUES (1)")}"""
    )


@on_all_databases
async def test_restored_lines_do_not_take_their_stock_again(db):
    shop(db, 40)
    deleted = await (await propose(Writer(db), "DELETE FROM line", 40)).apply()
    db.sql("UPDATE product SET stock = 65 WHERE id = 1; INSERT INTO line VALUES (7, 0, 0)")
    undo = await (await Writer(db).asked_again(deleted, "product.stock")).apply()
    assert "product.stock without reversing the command, and that is put back" in undo.text
    assert undo.result.data["left"] == 1
    assert db.sql("SELECT stock FROM product ORDER BY id") == [(70,), (65,)]
    assert db.sql("SELECT (SELECT count(*) FROM history), count(*) FROM line") == [(40, 40)]


@on_all_databases
@pytest.mark.parametrize("is_large", [False, True])
async def test_rows_that_need_a_choice_are_skipped_and_named_until_an_approver_has_chosen(db, monkeypatch, is_large):
    if is_large:
        monkeypatch.setattr("adapters.database.postgresql.side_effects.SCANNED_BYTES_MAX", 0)
        monkeypatch.setattr("adapters.database.mysql.writing.table_comparison.SCANNED_ROWS_MAX", 0)
    writer = Writer(
        db,
        f"""CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70);
        CREATE TABLE line (id integer PRIMARY KEY, product integer REFERENCES product, amount integer);
        INSERT INTO line VALUES (1, NULL, 3), (2, 1, 3), (3, NULL, 3), (4, NULL, 3);
        {trigger(db, "taken", "AFTER INSERT", "line", TAKE)}""",
    )
    deleted = await (await propose(writer, "DELETE FROM line", 4)).apply()
    first = await deleted.undo()
    assert (list(first.result.output["left_rows"].values()), first.result.data["left_for_later"]) == ([["line 2"]], 1)
    assert db.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(70, 3)]

    second = await first.previewed_again()
    second.call = replace(second.call, command_id="second")
    assert second.cells == {("product.stock", "product 1"): ("70", "67")}
    await second.apply()
    assert db.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(67, 4)]


@on_all_databases
async def test_triggers_that_reverse_each_other_are_left_alone(db):
    shop(db, 10)
    writer = Writer(db, trigger(db, "returned", "AFTER DELETE", "line", GIVE_BACK))
    await (await (await propose(writer, "DELETE FROM line", 10)).apply()).undo()
    assert db.sql("SELECT stock FROM product") == [(70,), (70,)]


@on_all_databases
async def test_stock_is_not_taken_unasked_if_the_writes_triggers_set_another_column_of_its_table(db):
    shop(db, 4)
    db.sql("ALTER TABLE product ADD is_dirty integer")
    writer = Writer(db, trigger(db, "marked", "AFTER DELETE", "line", "UPDATE product SET is_dirty = 1"))
    deleted = await (await propose(writer, "DELETE FROM line", 4)).apply()
    await (await writer.asked_again(deleted, "product.stock")).apply()
    assert db.sql("SELECT stock, is_dirty FROM product") == [(70, 1), (70, 1)]


async def test_the_undo_stops_if_it_cannot_show_what_its_triggers_do(db):
    shop(db, 4, key="")
    writer = Writer(db)
    deleted = await (await propose(writer, "DELETE FROM line", 4)).apply()
    assert (await writer.refused(deleted.undo())).code == "outcome_differs"


async def test_a_cascade_follows_the_collation_of_the_parents_key(db):
    writer = Writer(
        db,
        f"""{PREPARATION + ";" if db.is_postgresql else ""} CREATE TABLE login (name text COLLATE nocase PRIMARY KEY);
        CREATE TABLE post (id integer PRIMARY KEY,
          author text {child_collation(db)} REFERENCES login ON DELETE CASCADE);
        INSERT INTO login VALUES ('Bob'); INSERT INTO post VALUES (1, 'bob'), (2, 'Bob')""",
    )
    before = dump(db)
    await (await (await propose(writer, "DELETE FROM login", 1)).apply()).undo()
    assert dump(db) == before


@pytest.mark.parametrize("reference", ["", "REFERENCES note"])
async def test_rows_with_a_text_key_come_back_under_their_rowids(lite, reference):
    writer = Writer(
        lite,
        f"""CREATE TABLE note (slug text PRIMARY KEY, parent text {reference});
        INSERT INTO note (rowid, slug) VALUES (1, 'd'), (2, 'c'), (5, 'b'), (9, 'a')""",
    )
    deleted = await (await propose(writer, "DELETE FROM note WHERE slug <> 'd'", 3)).apply()
    lite.sql("INSERT INTO note (slug) VALUES ('new')")
    await deleted.undo()
    rowids = dict(lite.sql("SELECT slug, rowid FROM note"))
    assert rowids.pop("c") > 2
    assert rowids == {"d": 1, "new": 2, "b": 5, "a": 9}
