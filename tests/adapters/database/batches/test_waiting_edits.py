"""A change in batches keeps what someone has edited since its preview."""

import pytest

from adapters.database.batches.choice.differences import DifferenceTable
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


async def test_nothing_is_changed_if_the_edited_rows_are_too_many_to_name(lite):
    schema = f"""CREATE TABLE item (id integer PRIMARY KEY, n integer);
    {numbers(100)} INSERT INTO item SELECT 100 * a.i + b.i, 0 FROM n a, n b;"""
    writer = Writer(lite, schema)
    change = await propose(writer, "UPDATE item SET n = 5", 10_000)
    lite.sql("UPDATE item SET n = 40 WHERE id % 2 = 0")
    assert (await writer.refused(change.apply())).code == "current_value_changed"
    assert lite.sql("SELECT count(*) FROM item WHERE n = 5") == [(0,)]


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
