"""An undo follows renamed columns, and names the dropped ones that it cannot bring back."""

import pytest

from adapters.database.undo import saved_rows
from remit import Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer, hiding

pytestmark = on_all_databases
PEOPLE = """
CREATE TABLE person (id integer PRIMARY KEY, name text, city text, note text);
INSERT INTO person VALUES (1, 'Ann', 'Oslo', 'first'), (2, 'Bob', 'Rome', 'second'), (3, 'Cy', 'Bern', 'third'),
  (4, 'Di', 'Graz', 'fourth');
"""
DELETE = "DELETE FROM person WHERE id = 1"
UPDATE = "UPDATE person SET name = 'Robert', city = 'Lisbon' WHERE id = 2"
INSERT = "INSERT INTO person VALUES (5, 'Ed', 'Linz', 'fifth')"


@pytest.fixture
def without_layouts(monkeypatch):
    """Save rows as releases up to 0.5.0 did."""
    save = saved_rows.save

    async def released_save(*arguments):
        return {name: value for name, value in (await save(*arguments)).items() if name != "layouts"}

    monkeypatch.setattr(saved_rows, "save", released_save)


def alter(db, *actions):
    db.sql("; ".join(f"ALTER TABLE person {action}" for action in actions))


def people(db, columns):
    return db.sql(f"SELECT {columns} FROM person WHERE id IN (1, 2, 5) ORDER BY id")


async def test_renamed_columns_and_keys_are_followed(db):
    writer = Writer(db, PEOPLE)
    written = [await writer.run(sql) for sql in (DELETE, UPDATE, INSERT)]
    alter(db, "RENAME COLUMN city TO town", "RENAME COLUMN note TO memo", "RENAME COLUMN id TO pk", "ADD note text")
    db.connect()
    undos = [await each.undo() for each in written]
    assert db.sql("SELECT pk, name, town, memo, note FROM person WHERE pk IN (1, 2, 5) ORDER BY pk") == [
        (1, "Ann", "Oslo", "first", None),
        (2, "Bob", "Rome", "second", None),
    ]
    assert "person.city was renamed to town after the command." in undos[0].preview.changes.notes
    assert [(each.preview.warning, each.result.notice) for each in undos] == [("", "")] * 3


@pytest.mark.parametrize("is_added_again", [False, True])
async def test_a_dropped_column_is_named_and_the_rest_is_restored(db, is_added_again):
    writer = Writer(db, PEOPLE)
    only_city = await writer.run("UPDATE person SET city = 'Wien' WHERE id = 3")
    deleted, updated, inserted = [await writer.run(sql) for sql in (DELETE, UPDATE, INSERT)]
    alter(db, "DROP COLUMN city", *["ADD city text"] * is_added_again)
    for written in (deleted, updated):
        undo = await written.undo()
        assert "person.city" in undo.preview.warning
        assert "person.city" in undo.result.notice
    assert (await inserted.undo()).preview.warning == ""
    assert people(db, "name, note") == [("Ann", "first"), ("Bob", "second")]
    assert not is_added_again or people(db, "city") == [(None,), (None,)]
    refusal = await writer.refused(only_city.undo())
    assert (refusal.code, "person.city" in refusal.message) == ("schema_changed", True)


async def test_a_new_column_in_the_place_of_a_dropped_one_does_not_get_its_values(db):
    writer = Writer(db, PEOPLE)
    deleted = await writer.run(DELETE)
    alter(db, "DROP COLUMN note", "ADD phone text")
    assert "person.note" in (await deleted.undo()).preview.warning
    assert people(db, "name, phone") == [("Ann", None), ("Bob", None)]


async def test_a_last_column_that_was_added_again_is_pointed_out(db):
    writer = Writer(db, PEOPLE)
    deleted = await writer.run(DELETE)
    alter(db, "DROP COLUMN note", "ADD note text")
    warning = (await deleted.undo()).preview.warning
    assert "person.note" in warning
    assert ("may have been" in warning, people(db, "note")[0]) == (
        (False, (None,)) if db.is_postgresql else (True, ("first",))
    )


async def test_a_guess_is_called_one_and_never_exposes_a_left_out_column(db):
    writer = Writer(db, PEOPLE, **hiding(db, "person.note"))
    deleted = await writer.run(("DELETE FROM person", 4))
    alter(db, "RENAME COLUMN name TO login", "DROP COLUMN note", "ADD bio text")
    db.connect()
    undo = await deleted.undo()
    assert ("assumes that person.name was renamed to login" in undo.preview.warning) != db.is_postgresql
    assert people(db, "login, bio") == [("Ann", None), ("Bob", None)]


async def test_a_migration_after_the_approval_or_a_required_column_stops_the_undo(db):
    writer = Writer(db, PEOPLE)
    deleted = await writer.run(("DELETE FROM person", 4))
    undo = await deleted.propose_undo()
    alter(db, "DROP COLUMN city")
    assert (await writer.refused(undo.apply())).code == "schema_changed"
    alter(db, "ADD age integer NOT NULL")
    refusal = await writer.refused(deleted.propose_undo())
    assert (refusal.code, "person.age" in refusal.message) == ("schema_changed", True)


async def test_rows_that_a_trigger_attached_are_recognized_after_a_rename(db):
    attach = "INSERT INTO profile (id, person) VALUES (NEW.id, NEW.id)"
    writer = Writer(
        db,
        f"""{PEOPLE} CREATE TABLE profile (id integer PRIMARY KEY, person integer REFERENCES person ON DELETE CASCADE,
          theme text DEFAULT 'dark');
        {trigger(db, "joined", "AFTER INSERT", "person", attach)}""",
    )
    inserted = await writer.run(INSERT)
    db.sql("ALTER TABLE profile RENAME COLUMN theme TO skin")
    await inserted.undo()
    assert db.sql("SELECT count(*) FROM profile") == [(0,)]


@pytest.mark.usefixtures("without_layouts")
async def test_rows_of_earlier_releases_follow_a_rename_with_a_warning(db):
    writer = Writer(db, PEOPLE)
    written = [await writer.run(sql) for sql in (DELETE, UPDATE, INSERT)]
    alter(db, "RENAME COLUMN city TO town", "DROP COLUMN note", "ADD phone text")
    deletion, update, _ = [await each.undo() for each in written]
    assert people(db, "name, town, phone") == [("Ann", "Oslo", None), ("Bob", "Rome", None)]
    assert all("assumes that person.city was renamed to town" in each.preview.warning for each in (deletion, update))
    assert "person.note" in deletion.result.notice


async def test_a_column_that_two_others_could_have_become_gets_no_wrong_value(db):
    writer = Writer(db, PEOPLE + "UPDATE person SET note = city WHERE id > 1;")
    deleted = await writer.run(DELETE)
    alter(db, "DROP COLUMN city", "RENAME COLUMN note TO memo")
    undo = await deleted.undo()
    is_named_as_lost = "person.note" in undo.preview.warning
    assert db.sql("SELECT memo FROM person WHERE id = 1") == [(None if is_named_as_lost else "first",)]


@pytest.mark.parametrize("rule", ["CASCADE", "SET NULL", "RESTRICT"])
async def test_rows_of_a_newer_table_that_stop_an_undo_are_reported_before_the_approval(db, rule):
    writer = Writer(db, PEOPLE)
    inserted = await writer.run(INSERT)
    updated = await writer.run(UPDATE)
    db.sql(f"CREATE TABLE badge (id integer PRIMARY KEY, person_id integer REFERENCES person (id) ON DELETE {rule})")
    db.sql("INSERT INTO badge VALUES (1, 5), (2, 2)")
    assert (await updated.undo()).preview.warning == ""
    try:
        undo = await inserted.propose_undo()
    except Rejected as error:
        reported = error.message
    else:
        reported = undo.preview.warning
        await writer.refused(undo.apply())
    assert "badge" in reported


def prices(db, old_type, first, second):
    schema = f"CREATE TABLE price (id integer PRIMARY KEY, amount {old_type});"
    return Writer(db, f"{schema} INSERT INTO price VALUES (1, {first}), (2, {second})")


def retype(db, new_type):
    if db.is_sqlite:
        db.sql(f"CREATE TABLE new (id integer PRIMARY KEY, amount {new_type}); INSERT INTO new SELECT * FROM price")
        db.sql("DROP TABLE price; ALTER TABLE new RENAME TO price")
    elif db.is_mysql:
        db.sql(f"ALTER TABLE price MODIFY amount {new_type}")
    else:
        db.sql(f"ALTER TABLE price ALTER amount TYPE {new_type} USING CAST(amount AS {new_type})")


@pytest.mark.parametrize(
    ("old_type", "new_type", "is_assumed"),
    [("decimal(8, 2)", "decimal(12, 4)", False), ("integer", "double precision", True), ("integer", "char(2)", False)],
)
async def test_values_are_restored_into_a_new_type(db, old_type, new_type, is_assumed):
    writer = prices(db, old_type, 12, 34)
    statements = ("DELETE FROM price WHERE id = 1", "UPDATE price SET amount = 99 WHERE id = 2")
    written = [await writer.run(sql) for sql in (*statements, "INSERT INTO price VALUES (3, 56)")]
    retype(db, new_type)
    warnings = [(await each.undo()).preview.warning for each in written]
    assert [float(amount) for (amount,) in db.sql("SELECT amount FROM price ORDER BY id")] == [12, 34]
    assert ["cents" in each for each in warnings] == [is_assumed, False, False]


@pytest.mark.parametrize(
    ("old_type", "value", "new_type", "cause"),
    [("varchar(9)", "'007'", "integer", "does not fit"), ("decimal(8, 2)", "12", "integer", "cents")],
)
async def test_the_preview_refuses_a_value_that_converts_only_with_a_loss_or_a_guess(
    db, old_type, value, new_type, cause
):
    writer = prices(db, old_type, value, "'1'")
    deleted = await writer.run("DELETE FROM price WHERE id = 1")
    retype(db, new_type)
    refusal = await writer.refused(deleted.undo())
    assert (refusal.code, "price.amount" in refusal.message, cause in refusal.message) == ("invalid_value", True, True)
