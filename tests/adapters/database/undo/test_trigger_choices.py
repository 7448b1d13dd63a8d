"""An undo's triggers reverse what the write's did. A person keeps anything else, or has it put back."""

from dataclasses import replace

import pytest

from adapters.database.rows.source import RowSource
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer, hiding

TAKE = "UPDATE product SET stock = stock - NEW.amount WHERE id = NEW.product"
DELETE = "DELETE FROM line WHERE id = 1"


def shop(db, *triggers, key="PRIMARY KEY"):
    created = (trigger(db, f"t{index}", f"AFTER {event}", "line", body) for index, (event, body) in enumerate(triggers))
    return Writer(
        db,
        f"""CREATE TABLE product (id integer {key}, stock integer, version integer, state text);
        CREATE TABLE line (id integer PRIMARY KEY, product integer, amount integer); CREATE TABLE history (n integer);
        INSERT INTO product VALUES (1, 70, 0, 'open'); INSERT INTO line VALUES (1, 1, 30); {" ".join(created)}""",
    )


def stock(db):
    return db.sql("SELECT stock FROM product")[0][0]


@on_all_databases
async def test_restoring_a_line_does_not_take_its_stock_again(db):
    writer = shop(db, ("INSERT", f"{TAKE}; UPDATE product SET version = version + 1; INSERT INTO history VALUES (1)"))
    deleted = await writer.run(DELETE)
    db.sql("UPDATE product SET stock = 65")
    undo = await writer.asked_again(deleted, "product.stock")
    assert undo.cells == {("product.stock", "product 1"): ("65", "35")}
    db.sql("UPDATE product SET stock = 64")
    await undo.apply()
    assert db.sql("SELECT stock, version FROM product") == [(64, 1)]
    assert db.sql("SELECT (SELECT count(*) FROM history), count(*) FROM line") == [(1, 1)]
    assert "product.stock was put back" in undo.result.notice


@on_all_databases
@pytest.mark.parametrize("columns", ["version", "stock", "stock, version"])
async def test_a_value_is_put_back_in_a_table_with_a_unique_index(db, columns):
    shop(db, ("INSERT", TAKE))
    writer = Writer(db, f"CREATE UNIQUE INDEX only_one ON product ({columns})")
    await (await writer.asked_again(await writer.run(DELETE), "product.stock")).apply()
    assert db.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(70, 1)]


@on_all_databases
async def test_a_value_that_the_call_corrected_itself_is_not_taken_again(db):
    writer = shop(db, ("INSERT", TAKE))
    written = await writer.run(DELETE, "UPDATE product SET stock = 100")
    await (await writer.asked_again(written, "product.stock")).apply()
    assert stock(db) == 70


@on_all_databases
async def test_each_column_has_its_own_choice_and_a_recomputed_flag_is_kept(db):
    owes = "UPDATE product SET state = CASE WHEN EXISTS (SELECT 1 FROM line) THEN 'owes' ELSE 'clear' END"
    writer = shop(db, ("INSERT", f"{TAKE}; {owes}"), ("DELETE", owes))
    db.sql("INSERT INTO line VALUES (2, 1, 0)")
    deleted = await writer.run(DELETE)
    db.sql("DELETE FROM line WHERE id = 2")
    undo = await writer.asked_again(deleted, "product.stock")
    assert undo.cells["product.state", "product 1"] == ("clear", "owes")
    await undo.apply()
    assert db.sql("SELECT stock, state FROM product") == [(70, "owes")]
    assert "stored_differently" not in undo.result.data


async def test_the_best_bid_follows_a_colleagues_bid(pg):
    best = "DECLARE best integer; BEGIN SELECT max(amount) INTO best FROM line; UPDATE product SET stock = best; END"
    writer = shop(pg, ("INSERT OR UPDATE", best))
    raised = await writer.run("UPDATE line SET amount = 90")
    pg.sql("INSERT INTO line VALUES (2, 1, 60)")
    undo = await writer.asked_again(raised)
    assert undo.cells == {("product.stock", "product 1"): ("90", "60")}
    await undo.apply()
    assert stock(pg) == 60


async def test_a_rollback_gets_no_choice_from_an_earlier_try(lite):
    writer = shop(lite, ("INSERT", TAKE))
    undo = await writer.asked_again(await writer.run(DELETE))
    undo.call = replace(undo.call, plan_id="plan", stage="turn")
    assert (await writer.refused((await undo.previewed_again()).apply())).code == "choice_needed"


async def test_a_mark_from_a_sequence_is_kept_although_each_try_draws_another(pg):
    pg.sql("CREATE SEQUENCE changes; GRANT USAGE ON SEQUENCE changes TO PUBLIC")
    writer = shop(pg, ("UPDATE", "UPDATE product SET stock = nextval('changes')"))
    undo = await writer.asked_again(await writer.run("UPDATE line SET amount = 1"))
    assert undo.cells == {("product.stock", "product 1"): ("1", "2")}
    await undo.apply()
    assert stock(pg) == 3


@on_all_databases
async def test_the_write_asks_again_for_a_cell_or_a_value_that_the_page_did_not_show(db):
    writer = shop(db, ("INSERT", "UPDATE product SET state = 'sold'"))
    undo = await writer.asked_again(await writer.run(DELETE), "product.state")
    db.sql("UPDATE product SET state = 'recalled'")
    assert (await writer.refused(undo.apply())).code == "choice_needed"

    undo = await undo.previewed_again()
    db.sql("INSERT INTO product VALUES (2, 0, 0, 'new')")
    assert (await writer.refused(undo.apply())).code == "choice_needed"
    assert len((await undo.previewed_again()).cells) == 2


async def test_the_page_has_no_secret_and_no_left_out_value(lite):
    shop(lite, ("INSERT", f"""{TAKE}; UPDATE product SET state = '{{"password": "hunter2hunter2"}}'"""))
    writer = Writer(lite, mask_credentials=True, **hiding(lite, "product.stock"))
    undo = await writer.asked_again(await writer.run(DELETE))
    assert undo.cells["product.stock", "product 1"] == ("<left out>", "<left out>")
    assert "password" in str(undo.cells)
    assert "hunter2" not in str([undo.cells, undo.preview.memo, lite.sql("SELECT * FROM remit_writes")])


async def test_a_value_that_triggers_set_again_cannot_be_put_back(lite):
    writer = shop(lite, ("INSERT", "UPDATE product SET version = 1"))
    lite.sql(trigger(lite, "marked", "AFTER UPDATE", "product", "UPDATE product SET state = 'dirty'"))
    undo = await writer.asked_again(await writer.run(DELETE), "product.state")
    assert (await writer.refused(undo.apply())).code == "outcome_differs"


async def test_a_row_that_the_writer_cannot_read_again_is_not_put_back(lite, monkeypatch):
    writer = shop(lite, ("INSERT", TAKE))
    undo = await writer.asked_again(await writer.run(DELETE), "product.stock")
    current = RowSource.current

    async def without_products(source, changes):
        return await current(source, [each for each in changes if each.table.name != "product"])

    monkeypatch.setattr(RowSource, "current", without_products)
    assert "cannot read the row" in (await writer.refused(undo.apply())).message
    assert lite.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(70, 0)]


@on_all_databases
async def test_triggers_that_reverse_each_other_are_left_alone(db):
    writer = shop(db, ("INSERT", TAKE), ("DELETE", "UPDATE product SET stock = stock + OLD.amount"))
    await writer.round_trip("INSERT INTO line VALUES (2, 1, 5)", "UPDATE product SET stock = 50")
    deleted = await writer.run(DELETE)
    db.sql("UPDATE product SET stock = stock - 1")
    assert (await deleted.undo()).result.notice == ""
    assert stock(db) == 69


@on_all_databases
async def test_a_row_is_compared_although_the_call_changes_its_key(db):
    renumber = "UPDATE product SET id = 2"
    writer = shop(db, ("INSERT", TAKE))
    await (await writer.asked_again(await writer.run(DELETE, renumber), "product.stock")).apply()
    assert db.sql("SELECT id, stock FROM product") == [(1, 70)]
    undo = await (await writer.run("INSERT INTO line VALUES (2, 1, 5)", renumber)).undo()
    assert (stock(db), undo.result.data["stored_differently"]) == (65, ["product.stock"])


@on_all_databases
async def test_a_total_that_is_computed_afresh_is_left_alone(db):
    largest = "UPDATE product SET stock = (SELECT max(amount) FROM line)"
    deleted = await shop(db, ("INSERT", largest), ("DELETE", largest)).run(DELETE)
    db.sql("INSERT INTO line VALUES (2, 1, 8)")
    await deleted.undo()
    assert stock(db) == 30


@on_all_databases
async def test_a_trigger_does_not_reset_what_someone_has_changed_since(db):
    writer = shop(db, ("DELETE", "UPDATE product SET state = 'empty'"), ("INSERT", "UPDATE product SET state = 'open'"))
    await writer.round_trip(DELETE)
    deleted = await writer.run(DELETE)
    db.sql("UPDATE product SET state = 'recalled'")
    undo = await writer.asked_again(deleted, "product.state")
    assert undo.cells == {("product.state", "product 1"): ("recalled (changed since the command)", "open")}
    await undo.apply()
    assert db.sql("SELECT state FROM product") == [("recalled",)]


@on_all_databases
async def test_an_effect_on_rows_that_remit_cannot_compare_rolls_the_undo_back(db):
    writer = shop(db, ("INSERT", TAKE), key="")
    assert (await writer.refused((await writer.run(DELETE)).undo())).code == "outcome_differs"


async def test_what_putting_back_sets_off_needs_a_choice_too(db):
    writer = shop(db, ("INSERT", TAKE))
    db.sql(
        "CREATE TABLE moves (id integer PRIMARY KEY, n integer); INSERT INTO moves VALUES (1, 0);"
        + trigger(db, "moved", "AFTER UPDATE", "product", "UPDATE moves SET n = n + abs(NEW.stock - OLD.stock)")
    )
    writer = Writer(db)
    undo = await writer.asked_again(await writer.run(DELETE), "product.stock", "moves.n")
    await undo.apply()
    assert db.sql("SELECT stock, n FROM product, moves") == [(70, 0)]


async def test_moving_a_row_back_does_not_change_a_parent_that_the_write_left_alone(db):
    moved = "UPDATE product SET stock = stock + OLD.amount - NEW.amount WHERE id = NEW.product"
    writer = Writer(
        db,
        f"""CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70), (2, 70);
        CREATE TABLE line (id integer PRIMARY KEY, product integer REFERENCES product, amount integer);
        INSERT INTO line VALUES (1, 1, 30); {trigger(db, "moved", "AFTER UPDATE", "line", moved)}""",
    )
    written = await writer.run("UPDATE line SET product = 2, amount = 20")
    await (await writer.asked_again(written, "product.stock")).apply()
    assert db.sql("SELECT stock FROM product WHERE id = 1") == [(70,)]
