"""A change in batches reaches the rows that plain SQL would, and its page has the right counts and promises."""

import pytest

from tests.adapters.database.batches.running import items, propose, same_as_direct, trigger
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, dump, numbers

PEOPLE = f"""
CREATE TABLE person (id integer PRIMARY KEY, post integer, boss integer REFERENCES person ON DELETE SET NULL);
CREATE TABLE post (id integer PRIMARY KEY, author integer REFERENCES person ON DELETE CASCADE, reader integer);
CREATE TABLE visit (id integer PRIMARY KEY, post_id integer REFERENCES post ON DELETE SET NULL);
CREATE TABLE banned (id integer PRIMARY KEY);
CREATE VIEW readers AS SELECT reader FROM post;
CREATE VIEW audience AS SELECT reader FROM readers;
CREATE VIEW unwanted AS SELECT id FROM banned;
{numbers(40)} INSERT INTO person SELECT i, 0, NULL FROM n;
{numbers(20)} INSERT INTO post SELECT i, i, i + 20 FROM n;
INSERT INTO banned SELECT id FROM post;
UPDATE person SET boss = id - 20 WHERE id > 20;
"""


async def delete_first_twenty(writer, condition):
    """Each deletion makes another person match. Require that those stay, and return the page's text."""
    change = await (await propose(writer, f"DELETE FROM person WHERE id = 40 OR {condition}", 21)).apply()
    assert writer.db.sql("SELECT count(*), min(id) FROM person") == [(19, 21)]
    await change.undo()
    return change.text


@on_all_databases
async def test_a_deletion_is_not_widened_by_its_own_cascades(db):
    writer = Writer(db, PEOPLE)
    for condition, cause in (
        ("id NOT IN (SELECT reader FROM banned, post)", "CASCADE changes post"),
        ("id NOT IN (SELECT reader FROM audience)", "CASCADE changes post"),
        ("boss IS NULL", "SET NULL changes person.boss"),
    ):
        assert cause in await delete_first_twenty(writer, condition)
    change = await same_as_direct(writer, "DELETE FROM person WHERE (post = 0) AND id IN (SELECT id FROM unwanted)", 20)
    assert "cannot test" not in change.text


@on_all_databases
async def test_values_are_computed_before_a_chain_of_triggers_changes_their_source(db):
    tables = "CREATE TABLE audit (id integer); CREATE TABLE total (n integer);"
    first = trigger(db, "audited", "UPDATE ON item", "INSERT INTO audit VALUES (NEW.id)")
    second = trigger(db, "summed", "INSERT ON audit", "UPDATE total SET n = n + 1")
    writer = Writer(db, f"{items(20)} {tables} {first} {second} INSERT INTO total VALUES (2)")
    await (await propose(writer, "UPDATE item SET n = (SELECT max(n) FROM total) WHERE n = 0", 20)).apply()
    assert db.sql("SELECT count(*) FROM item WHERE n = 2") == [(20,)]


async def test_a_trigger_on_the_same_table_matters_only_for_other_rows(db):
    other_row = trigger(db, "passed", "DELETE ON item", "UPDATE item SET other = 0 WHERE id = OLD.id + 16")
    own_row = trigger(db, "stamped", "UPDATE OF n ON item", "UPDATE item SET other = 1 WHERE id = NEW.id")
    racing = trigger(db, "racing", "UPDATE OF note ON item", "UPDATE item SET n = 5 WHERE id = NEW.id + 1")
    writer = Writer(db, items(20) + other_row + own_row + racing)
    assert (
        "sets n in other rows"
        in (await writer.refused(propose(writer, "UPDATE item SET n = 1, note = ''", 20))).message
    )
    change = await (await propose(writer, "UPDATE item SET n = 1 WHERE other = 0", 20)).apply()
    assert "cannot test" not in change.text
    assert db.sql("SELECT sum(n), sum(other) FROM item") == [(20, 20)]
    change = await (await propose(writer, "DELETE FROM item WHERE other = 1", 20)).apply()
    assert "trigger passed changes item.other" in change.preview.warning
    assert db.sql("SELECT count(*) FROM item") == [(0,)]


@pytest.mark.services
async def test_functions_and_built_sql_do_not_widen_a_deletion(pg):
    functions = """
    CREATE FUNCTION reads(integer) RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM post WHERE reader = $1';
    CREATE FUNCTION idle(integer) RETURNS boolean IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN reads($1) = 0; END';
    CREATE FUNCTION lowest() RETURNS integer STABLE LANGUAGE sql AS 'SELECT min(id) FROM public.person';"""
    writer = Writer(pg, PEOPLE + functions + trigger(pg, "built", "DELETE ON post", "EXECUTE 'SELECT 1'"))
    for condition, cause in (
        ("idle(id)", "changes post"),
        ("id < lowest() + 20", "changes person"),
        ("to_jsonb(person.*) ->> 'boss' IS NULL", "person.boss"),
        ("id IN (SELECT id FROM banned)", "cannot tell"),
    ):
        assert cause in await delete_first_twenty(writer, condition)


@on_all_databases
async def test_a_tree_is_counted_at_every_depth_and_each_row_once(db):
    schema = f"""CREATE TABLE node (id integer PRIMARY KEY, up integer REFERENCES node ON DELETE CASCADE);
    CREATE TABLE tag (id integer PRIMARY KEY, node_id integer REFERENCES node ON DELETE CASCADE);
    {numbers(101)} INSERT INTO node SELECT i, NULL FROM n;
    UPDATE node SET up = id - 20 WHERE id BETWEEN 21 AND 100; INSERT INTO tag SELECT id, id FROM node"""
    writer = Writer(db, schema)
    before = dump(db)
    change = await (await propose(writer, "DELETE FROM node WHERE id <= 40", 40)).apply()
    assert sum(each.count for each in change.changes) == change.result.data["deleted"] == 200
    assert "cannot count" not in change.text
    assert "matched" not in change.result.notice
    assert db.sql("SELECT count(*) FROM node") == [(1,)]
    await change.undo()
    assert dump(db) == before


@on_all_databases
async def test_no_undo_is_promised_for_orphans(db):
    key = "FOREIGN KEY (item_id) REFERENCES item (id)"
    fill = f"{numbers(40)} INSERT INTO tag SELECT i, i FROM n"
    table = "CREATE TABLE tag (id integer PRIMARY KEY, item_id integer"
    schema = f"{table}); {fill}; ALTER TABLE tag ADD {key} NOT VALID"
    if db.is_mysql or db.is_sqlite:
        schema = f"{table}, {key}); {'SET foreign_key_checks' if db.is_mysql else 'PRAGMA foreign_keys'} = 0; {fill}"
    writer = Writer(db, items(30) + schema)
    for sql in ("DELETE FROM tag", "UPDATE tag SET item_id = NULL"):
        orphans = await propose(writer, f"{sql} WHERE item_id NOT IN (SELECT id FROM item)", 10)
        assert "foreign key (item_id)" in orphans.irreversible
    assert not (await propose(writer, "DELETE FROM tag WHERE id > 29", 11)).irreversible
    mixed = await (await propose(writer, "DELETE FROM tag", 40)).apply()
    assert "cannot restore 10 rows" in mixed.preview.warning
    await mixed.undo()
    assert db.sql("SELECT count(*) FROM tag") == [(30,)]
