"""A unique column that allows nulls gives an undo to the rows that have a value in it."""

from dataclasses import replace

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer

COUPONS = """
CREATE TABLE coupon (code varchar(9) UNIQUE, uses integer);
INSERT INTO coupon VALUES ('A', 1), ('B', 2), (NULL, 3), (NULL, 3);
"""


@on_all_databases
async def test_only_rows_with_a_value_have_an_undo(db):
    writer = Writer(db, COUPONS)
    await writer.round_trip("UPDATE coupon SET uses = 5 WHERE code = 'A'")
    await writer.round_trip("DELETE FROM coupon WHERE code = 'B'", "INSERT INTO coupon VALUES ('C', 0)")
    for statement in (("UPDATE coupon SET uses = uses + 1", 4), "UPDATE coupon SET code = NULL WHERE code = 'A'"):
        assert "no primary key" in (await writer.run(statement)).irreversible
    assert db.sql("SELECT count(code), sum(uses) FROM coupon") == [(1, 13)]


async def test_an_approval_that_promised_no_undo_still_holds(lite):
    change = await Writer(lite, COUPONS).propose("DELETE FROM coupon WHERE code = 'A'")
    assert change.preview.former_state != change.preview.state
    await change.operation.apply(replace(change.approve(), approved=change.preview.former_state, is_undoable=False))
    assert lite.sql("SELECT count(*) FROM coupon") == [(3,)]
