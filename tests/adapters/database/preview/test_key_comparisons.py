"""The preview compares keys as the database does, and knows which old rows the database would not take back."""

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.write.drawing import PREPARATION, child_collation
from tests.adapters.database.writing import Writer


def nocase(db):
    return f"{PREPARATION};" if db.is_postgresql else ""


@pytest.mark.services
async def test_nulls_conflict_in_a_key_that_does_not_tell_them_apart(pg):
    writer = Writer(
        pg,
        """CREATE TABLE price (id int PRIMARY KEY, item int, region text, cents int,
          UNIQUE NULLS NOT DISTINCT (item, region));
        CREATE TABLE tag (id int PRIMARY KEY, name text); INSERT INTO tag VALUES (1, NULL);
        CREATE UNIQUE INDEX ON tag (lower(name)) NULLS NOT DISTINCT; INSERT INTO price VALUES (1, 7, NULL, 100)""",
    )
    insert = "INSERT INTO price VALUES (2, 7, NULL, 200)"
    written = await writer.round_trip(f"{insert} ON CONFLICT (item, region) DO UPDATE SET cents = excluded.cents")
    assert written.shown == [("change", "price 1", {"cents": 100}, {"cents": 200})]
    twice = ("INSERT INTO price VALUES (2, NULL, NULL, 1), (3, NULL, NULL, 1)", 2)
    for statement in (insert, twice, "INSERT INTO tag VALUES (2, NULL)"):
        assert (await writer.refused(writer.propose(statement))).code == "constraint_violated"


async def test_a_cascade_follows_the_collation_of_the_parents_key(db):
    writer = Writer(
        db,
        f"""{nocase(db)} CREATE TABLE login (name text COLLATE nocase PRIMARY KEY); INSERT INTO login VALUES ('Bob');
        CREATE TABLE post (id integer PRIMARY KEY,
          author text {child_collation(db)} REFERENCES login ON DELETE CASCADE);
        INSERT INTO post VALUES (1, 'bob'), (2, 'BOB')""",
    )
    assert len((await writer.round_trip("DELETE FROM login")).changes) == 3
    inserted = await writer.run("INSERT INTO login VALUES ('Ann')")
    db.sql("INSERT INTO post VALUES (3, 'ANN')")
    assert (await writer.refused(inserted.propose_undo())).code == "changed_since"


async def test_a_cascade_ignores_the_collation_of_the_child(lite):
    writer = Writer(
        lite,
        """CREATE TABLE login (name text PRIMARY KEY); INSERT INTO login VALUES ('Bob'), ('bob');
        CREATE TABLE post (id integer PRIMARY KEY, author text COLLATE nocase REFERENCES login ON DELETE CASCADE);
        INSERT INTO post VALUES (1, 'bob'), (2, 'Bob')""",
    )
    assert len((await writer.round_trip("DELETE FROM login WHERE name = 'Bob'")).changes) == 2


async def test_a_unique_index_has_its_own_collation(db):
    writer = Writer(
        db,
        f"""{nocase(db)} CREATE TABLE login (id integer PRIMARY KEY, name text, visits integer);
        CREATE UNIQUE INDEX names ON login (name COLLATE nocase); INSERT INTO login VALUES (1, 'Bob', 1)""",
    )
    written = await writer.round_trip(
        "INSERT INTO login VALUES (2, 'bob', 0) ON CONFLICT (name) DO UPDATE SET visits = 2"
    )
    assert written.shown == [("change", "login 1 (Bob)", {"visits": 1}, {"visits": 2})]
    await writer.round_trip("INSERT INTO login VALUES (2, 'Ann', 0), (3, 'ANN', 0) ON CONFLICT DO NOTHING")


@on_all_databases
async def test_the_rows_of_one_call_are_compared_by_the_keys_collation(db):
    collation = "" if db.is_mysql else "COLLATE nocase"
    writer = Writer(db, f"{nocase(db)} CREATE TABLE login (id integer PRIMARY KEY, name varchar(9) {collation} UNIQUE)")
    refusal = await writer.refused(
        writer.propose("INSERT INTO login VALUES (1, 'Ann')", "INSERT INTO login VALUES (2, 'ANN')")
    )
    assert refusal.code == "constraint_violated"


@on_all_databases
async def test_the_page_says_that_orphans_cannot_be_restored(db):
    reference = "FOREIGN KEY (parent) REFERENCES parent (id)"
    rows = "INSERT INTO parent VALUES (1); INSERT INTO child VALUES (1, 1, 0), (2, 9, 0);"
    tables = """CREATE TABLE parent (id integer PRIMARY KEY);
        CREATE TABLE child (id integer PRIMARY KEY, parent integer, n integer{});"""
    if db.is_postgresql:
        schema = f"{tables.format('')} {rows} ALTER TABLE child ADD {reference} NOT VALID"
    else:
        unchecked = "SET foreign_key_checks = 0" if db.is_mysql else "PRAGMA foreign_keys = OFF"
        schema = f"{unchecked}; {tables.format(f', {reference}')} {rows}"
    writer = Writer(db, schema)
    await writer.round_trip("DELETE FROM child WHERE id = 1")
    await writer.round_trip("UPDATE child SET n = 1 WHERE id = 2")
    assert "does not exist in parent" in (await writer.propose("UPDATE child SET parent = 1 WHERE id = 2")).irreversible
    db.sql(trigger(db, "touched", "AFTER DELETE", "child", "UPDATE parent SET id = id"))
    both = await Writer(db).propose("DELETE FROM child WHERE id = 1", "DELETE FROM child WHERE id = 2")
    assert "does not exist in parent" in both.irreversible
    assert "does not exist in parent" in (await writer.run("DELETE FROM child WHERE id = 2")).irreversible
    assert db.sql("SELECT id FROM child") == [(1,)]


async def test_the_page_says_that_values_which_fail_a_check_cannot_be_restored(db):
    table = "CREATE TABLE item (id integer PRIMARY KEY, n integer {}); INSERT INTO item VALUES (1, 1), (2, -1);"
    if db.is_sqlite:
        schema = f"PRAGMA ignore_check_constraints = ON; {table.format('CHECK (n > 0)')}"
    else:
        schema = f"{table.format('')} ALTER TABLE item ADD CHECK (n > 0) NOT VALID"
    writer = Writer(db, schema)
    await writer.round_trip("UPDATE item SET n = 5 WHERE id = 1")
    for sql in ("UPDATE item SET n = 5 WHERE id = 2", "DELETE FROM item WHERE id = 2"):
        assert "already violate a constraint" in (await writer.propose(sql)).irreversible


@pytest.mark.services
async def test_old_values_can_also_fail_the_constraint_of_a_domain(pg):
    writer = Writer(
        pg,
        """CREATE DOMAIN amount AS int; CREATE TABLE item (id int PRIMARY KEY, n amount, note text);
        INSERT INTO item VALUES (1, -1); ALTER DOMAIN amount ADD CHECK (VALUE > 0) NOT VALID""",
    )
    await writer.round_trip("UPDATE item SET note = 'x'")
    assert "already violate a constraint" in (await writer.run("UPDATE item SET n = 5")).irreversible
