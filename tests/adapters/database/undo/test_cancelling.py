"""An undo's triggers reverse what the write's did. Remit cancels anything else that they change, or rolls back."""

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer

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
    assert (await writer.refused(deleted.undo())).code == "outcome_differs"


@on_all_databases
async def test_a_recomputed_flag_is_not_given_a_false_value(db):
    owes = "UPDATE product SET state = CASE WHEN EXISTS (SELECT 1 FROM line WHERE amount > 0) THEN 'owes' END"
    writer = shop(db, ("UPDATE", owes))
    db.sql("INSERT INTO line VALUES (2, 1, 5); UPDATE product SET state = 'owes'")
    paid = await writer.run("UPDATE line SET amount = 0 WHERE id = 1")
    db.sql("UPDATE line SET amount = 0 WHERE id = 2")
    assert (await writer.refused(paid.undo())).code == "outcome_differs"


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
    assert (await writer.refused(deleted.undo())).code == "changed_since"


@on_all_databases
async def test_an_effect_on_rows_that_remit_cannot_compare_rolls_the_undo_back(db):
    writer = shop(db, ("INSERT", TAKE), key="")
    assert (await writer.refused((await writer.run(DELETE)).undo())).code == "outcome_differs"


async def test_the_undo_rolls_back_if_the_cancellation_sets_off_another_change(db):
    writer = shop(db, ("INSERT", TAKE))
    db.sql(
        "CREATE TABLE moves (id integer PRIMARY KEY, n integer); INSERT INTO moves VALUES (1, 0);"
        + trigger(db, "moved", "AFTER UPDATE", "product", "UPDATE moves SET n = n + abs(NEW.stock - OLD.stock)")
    )
    writer = Writer(db)
    assert (await writer.refused((await writer.run(DELETE)).undo())).code == "outcome_differs"


async def test_moving_a_row_back_does_not_change_a_parent_that_the_write_left_alone(db):
    moved = "UPDATE product SET stock = stock + OLD.amount - NEW.amount WHERE id = NEW.product"
    writer = Writer(
        db,
        f"""CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70), (2, 70);
        CREATE TABLE line (id integer PRIMARY KEY, product integer REFERENCES product, amount integer);
        INSERT INTO line VALUES (1, 1, 30); {trigger(db, "moved", "AFTER UPDATE", "line", moved)}""",
    )
    written = await writer.run("UPDATE line SET product = 2, amount = 20")
    assert (await writer.refused(written.undo())).code == "outcome_differs"
