"""`rows_max` accepts any count up to a ceiling, and the approval still covers only the rows of the preview."""

import pytest

from adapters.database.tools import SqlArguments
from server.intents.connectors.arguments import ToolModel, dump_arguments
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, arguments, at_most, dump, numbers

SCHEMA = f"""
CREATE TABLE cart (id integer PRIMARY KEY, status varchar(9));
CREATE TABLE archive (id integer PRIMARY KEY);
{numbers(3)} INSERT INTO cart SELECT i, 'open' FROM n;
"""
CLOSE = "UPDATE cart SET status = 'closed' WHERE status = 'open'"


@on_all_databases
async def test_any_count_up_to_the_ceiling_is_written_and_undone(db):
    writer = Writer(db, SCHEMA)
    assert (await writer.round_trip((CLOSE, at_most(3)))).preview.facts["rows"] == 3
    copy = ("INSERT INTO archive SELECT id FROM cart WHERE id < 3", at_most(20_000))
    moved = await writer.round_trip(copy, ("DELETE FROM cart WHERE id < 3", at_most(20_000)))
    assert (moved.preview.facts["rows"], len(moved.changes)) == (4, 4)

    refusal = await writer.refused(writer.propose((CLOSE, at_most(1))))
    assert refusal.code == "row_count_differs"
    assert "3 rows" in refusal.message

    await writer.run((CLOSE, at_most(5)))
    before = dump(db)
    assert (await writer.run((CLOSE, at_most(5)))).changes == ()
    assert dump(db) == before


@on_all_databases
async def test_a_row_that_matches_after_the_preview_stops_the_write(db):
    writer = Writer(db, SCHEMA)
    proposed = await writer.propose((CLOSE, at_most(10)))
    db.sql("INSERT INTO cart VALUES (4, 'open')")
    assert "now change too" in (await writer.refused(proposed.apply())).message


async def test_rows_that_cannot_be_listed_need_an_exact_count(lite):
    writer = Writer(lite, SCHEMA)
    shuffle = ("UPDATE cart SET status = hex(random())", 3)
    delete = "DELETE FROM cart WHERE status < '8'"
    assert (await writer.propose(shuffle, (delete, 2))).irreversible
    assert (await writer.refused(writer.propose(shuffle, (delete, at_most(2))))).code == "exact_count_needed"
    assert (await writer.propose(shuffle, (f"{shuffle[0]} WHERE id = 1", at_most(2)))).preview.facts["rows"] == 4


async def test_the_ceiling_also_holds_for_rows_that_are_only_counted(lite):
    writer = Writer(lite, f"{SCHEMA} {numbers(20_001)} INSERT INTO archive SELECT i FROM n;")
    refusal = await writer.refused(writer.propose(("DELETE FROM archive", at_most(20_000))))
    assert "20001 rows" in refusal.message
    await writer.run((CLOSE, 3), ("DELETE FROM archive WHERE id > 2", at_most(20_000)))
    assert lite.sql("SELECT id FROM archive") == [(1,), (2,)]


@pytest.mark.parametrize(
    "given",
    [
        arguments((CLOSE, {})),
        arguments((CLOSE, {"rows": 1, "rows_max": 1})),
        arguments((CLOSE, at_most(0))),
        arguments((CLOSE, at_most(20_001))),
        arguments((CLOSE, at_most(5))) | {"in_batches": True},
    ],
)
def test_a_statement_needs_one_usable_count(given):
    with pytest.raises(ValueError, match="rows_max"):
        ToolModel(SqlArguments).parse(given)


@pytest.mark.parametrize("rows", [0, 1, at_most(1)])
def test_only_the_given_count_is_stored(rows):
    given = arguments((CLOSE, rows))
    assert dump_arguments(ToolModel(SqlArguments).parse(given)) == given
