"""A change in batches keeps what someone has edited since its preview."""

import hashlib
import re
import zlib
from unittest.mock import patch

import pytest

from adapters.database.batches.choice import differences
from adapters.database.batches.choice.differences import DifferenceTable
from adapters.database.connection.session import Session, with_parameters
from tests.adapters.database.batches.running import items, propose
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, numbers
from tests.support.sampling import sampled


def others(db, value):
    return db.sql(f"SELECT id, n FROM item WHERE n <> {value} ORDER BY id")


@on_all_databases
async def test_an_update_skips_and_names_a_row_whose_assigned_column_was_edited(db):
    change = await propose(Writer(db, items(900)), "UPDATE item SET n = 5", 900)
    db.sql("UPDATE item SET n = 40 WHERE id = 450; UPDATE item SET other = 1; DELETE FROM item WHERE id = 7")
    await change.choose()
    db.sql("UPDATE item SET n = 41 WHERE id = 899")
    await change.apply()
    assert others(db, 5) == [(450, 40), (899, 41)]
    assert change.result.data["skipped"] == 2
    assert change.result.output["skipped_rows"] == ["item 450", "item 899"]
    await change.undo()
    assert others(db, 0) == [(450, 40), (899, 41)]


@pytest.mark.parametrize(
    ("sql", "kept"),
    [
        ("UPDATE item SET n = other + 5", 40),
        ("UPDATE item SET n = CASE WHEN id > 0 THEN 5 ELSE n END", 40),
        ("UPDATE item SET n = 5 FROM (SELECT 1 AS one) AS v WHERE v.one = 1", 40),
        ("UPDATE item SET n = 5 WHERE n < 50", 40),
        ("UPDATE item SET n = n + 5", 45),
    ],
)
async def test_only_an_update_that_builds_on_the_value_changes_an_edited_row(lite, sql, kept):
    change = await propose(Writer(lite, items(30)), sql, 30)
    lite.sql("UPDATE item SET n = 40 WHERE id = 15")
    await change.apply()
    assert others(lite, 5) == [(15, kept)]


async def test_a_row_that_an_edit_has_made_match_is_skipped(lite):
    writer = Writer(lite, items(300) + "UPDATE item SET n = 90 WHERE id = 15;")
    change = await propose(writer, "UPDATE item SET n = 5 WHERE n < 50", 299)
    lite.sql("UPDATE item SET n = 40 WHERE id = 15")
    await change.apply()
    assert others(lite, 5) == [(15, 40)]


@on_all_databases
async def test_a_deletion_skips_an_edited_row_unless_that_column_is_ignored(db):
    change = await propose(Writer(db, items(30)), "DELETE FROM item", 30, ignore_changes_in=["other"])
    db.sql("UPDATE item SET other = 1; UPDATE item SET note = 'keep' WHERE id = 15")
    await change.apply()
    assert db.sql("SELECT id FROM item") == [(15,)]
    assert change.result.output["skipped_rows"] == ["item 15"]
    assert "no longer matched" not in change.result.notice


FAMILIES = f"""
CREATE TABLE customer (id integer PRIMARY KEY);
CREATE TABLE purchase (
    id integer PRIMARY KEY, customer_id integer, note varchar(10), seen integer,
    FOREIGN KEY (customer_id) REFERENCES customer (id) ON DELETE CASCADE
);
CREATE TABLE line (
    id integer PRIMARY KEY, purchase_id integer, amount integer,
    FOREIGN KEY (purchase_id) REFERENCES purchase (id) ON DELETE CASCADE
);
CREATE TABLE invoice (id integer PRIMARY KEY, customer_id integer, FOREIGN KEY (customer_id) REFERENCES customer (id));
{numbers(30)} INSERT INTO customer SELECT i FROM n;
INSERT INTO purchase SELECT id, id, 'none', 0 FROM customer WHERE id > 5;
INSERT INTO line SELECT id, id, 1 FROM purchase;
"""


@on_all_databases
async def test_a_deletion_skips_a_row_whose_family_was_edited_or_has_grown(db):
    change = await propose(Writer(db, FAMILIES), "DELETE FROM customer", 30, ignore_changes_in=["purchase.seen"])
    db.sql("""INSERT INTO purchase VALUES (100, 2, 'new', 0); UPDATE purchase SET note = 'keep' WHERE id = 10;
        UPDATE line SET amount = 2 WHERE id = 15; INSERT INTO invoice VALUES (1, 20);
        DELETE FROM line WHERE id = 25; UPDATE purchase SET seen = 1""")
    await change.apply()
    assert db.sql("SELECT id FROM purchase ORDER BY id") == [(10,), (15,), (20,), (100,)]
    assert change.result.output["skipped_rows"] == ["customer 2", "customer 10", "customer 15", "customer 20"]
    assert "no longer matched" not in change.result.notice
    assert "does not notice" not in change.text


@on_all_databases
async def test_a_reply_deep_in_a_thread_keeps_its_root(db):
    schema = """CREATE TABLE post (
        id integer PRIMARY KEY, parent_id integer, body varchar(10),
        FOREIGN KEY (parent_id) REFERENCES post (id) ON DELETE CASCADE
    );
    INSERT INTO post VALUES (1, NULL, ''), (2, NULL, ''), (3, NULL, ''), (4, NULL, '');
    INSERT INTO post SELECT id + 10, id, '' FROM post;
    INSERT INTO post SELECT id + 10, id, '' FROM post WHERE id > 10;"""
    change = await propose(Writer(db, schema), "DELETE FROM post WHERE id < 10", 4)
    db.sql("UPDATE post SET body = 'edited' WHERE id = 21; INSERT INTO post VALUES (32, 22, 'new')")
    await change.choose()
    db.sql("INSERT INTO post VALUES (33, 23, 'new')")
    await change.apply()
    assert change.result.output["skipped_rows"] == ["post 1", "post 2", "post 3"]
    assert db.sql("SELECT count(*) FROM post") == [(11,)]


async def test_an_edited_row_with_two_parents_keeps_both(lite):
    schema = f"""CREATE TABLE person (name text PRIMARY KEY);
    CREATE TABLE message (
        sender text REFERENCES person ON DELETE CASCADE, receiver text REFERENCES person ON DELETE CASCADE, body text,
        id integer PRIMARY KEY
    );
    {numbers(9)} INSERT INTO person SELECT 'p' || i FROM n;
    INSERT INTO message VALUES ('p1', 'p9', 'old', 1), ('p2', 'p8', 'old', 2);"""
    change = await propose(Writer(lite, schema), "DELETE FROM person", 9)
    lite.sql("UPDATE message SET body = 'new' WHERE id = 1")
    await change.apply()
    assert lite.sql("SELECT body FROM message") == [("new",)]
    assert change.result.data["skipped"] == 2


async def test_nothing_is_changed_if_the_edited_rows_are_too_many_to_name(lite):
    schema = f"""CREATE TABLE item (id integer PRIMARY KEY, n integer);
    {numbers(100)} INSERT INTO item SELECT 100 * a.i + b.i, 0 FROM n a, n b;"""
    writer = Writer(lite, schema)
    change = await propose(writer, "UPDATE item SET n = 5", 10_000)
    lite.sql("UPDATE item SET n = 40 WHERE id % 2 = 0")
    assert (await writer.refused(change.apply())).code == "current_value_changed"
    assert lite.sql("SELECT count(*) FROM item WHERE n = 5") == [(0,)]


@on_all_databases
async def test_an_update_that_compares_its_rows_finds_adjacent_ones_by_their_range(db, monkeypatch):
    change = await (await propose(Writer(db, items(3_000)), "UPDATE item SET n = 5", 3_000)).choose()
    sent = []
    translating = Session.translating

    def recording(session, *statements):
        sent.extend(with_parameters(each)[0] for each in statements)
        return translating(session, *statements)

    monkeypatch.setattr(Session, "translating", recording)
    await change.apply()
    assert others(db, 5) == []
    assert any("BETWEEN" in sql for sql in sent)
    assert not [sql for sql in sent if "item" in sql and re.search(r"\b2001\b\W+2002\b\W+2003\b", sql)]


@on_all_databases
async def test_an_update_skips_an_edited_row_among_scattered_and_negative_keys(db):
    writer = Writer(db, f"{items(90)} UPDATE item SET id = -id WHERE id > 60")
    change = await (await propose(writer, "UPDATE item SET n = 5 WHERE id % 3 = 0", 30)).choose()
    db.sql("UPDATE item SET n = 40 WHERE id IN (-63, 4, 6)")
    await change.apply()
    assert change.result.output["skipped_rows"] == ["item -63", "item 6"]
    assert db.sql("SELECT count(*) FROM item WHERE n = 5") == [(28,)]


def test_a_table_hashes_many_numbers_at_once_into_the_cells_of_release_0_14():
    table = DifferenceTable.for_differences(2_000)
    with patch.object(differences, "_hashes", wraps=differences._hashes) as hashes:
        for number in (0, 2**32 - 1, *(zlib.crc32(b"%d" % each) for each in range(5_000))):
            table.add(number)
        assert hashlib.sha256(table.pack().encode()).hexdigest().startswith("3f63016b39a99f1a")
    assert hashes.call_count < 10


@pytest.mark.parametrize("count", [1, 10, 200, 2_000])
def test_a_table_lists_as_many_differences_as_it_was_made_for(count):
    for start in range(0, sampled(5, full=200) * 10_000, 10_000):
        earlier = DifferenceTable.for_differences(2 * count)
        for number in range(start, start + 2 * count):
            earlier.add(number)
        table = DifferenceTable.unpack(earlier.pack())
        for number in range(start + count, start + 3 * count):
            table.add(number, -1)
        assert sorted(table.missing_numbers()) == list(range(start + 2 * count, start + 3 * count))
