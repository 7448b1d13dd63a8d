"""An undo can be repeated until every row is back, and a statement that has already run is recognized."""

from dataclasses import replace

import pytest

from adapters.database.batches import undo_survey
from adapters.database.batches.tool import SQL_TOOL, SqlArguments
from adapters.database.preview import time_limit
from tests.adapters.database.batches.running import INCREMENT, items, propose
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, arguments, dump

TAGS = """CREATE TABLE tag (id integer PRIMARY KEY, code integer UNIQUE, item_id integer REFERENCES item{});
INSERT INTO tag SELECT id, id, id FROM item"""


async def run(writer, sql, rows):
    return await (await propose(writer, sql, rows)).apply()


@on_all_databases
async def test_purges_that_are_undone_in_the_wrong_order_lose_nothing(db):
    writer = Writer(db, items(40) + TAGS.format(""))
    before = dump(db)
    children = await run(writer, "DELETE FROM tag", 40)
    parents = await run(writer, "DELETE FROM item", 40)
    early = await children.propose_undo()
    for fact in ("0 of the 40 rows", "missing row of item", f"First undo {parents.call.command_id}"):
        assert fact in early.preview.warning
    assert (await writer.refused(early.apply())).code == "changed_since"
    await parents.undo()
    assert "40 of the 40 rows" in (await children.undo()).text
    assert dump(db) == before
    assert (await writer.refused(children.propose_undo())).code == "nothing_to_undo"


async def test_a_later_undo_restores_only_the_rows_that_were_left(db):
    writer = Writer(db, items(90))
    first = await run(writer, INCREMENT, 90)
    second = await run(writer, "UPDATE item SET n = 7 WHERE id % 3 = 0", 30)
    await (await first.propose_undo()).first_batch()
    early = await first.undo()
    assert second.call.command_id in early.preview.warning
    assert early.result.data["left"] == 30
    await second.undo()
    db.sql("UPDATE item SET n = 1 WHERE id = 89")
    assert (await first.undo()).result.data["rows"] == 30
    assert db.sql("SELECT id FROM item WHERE n <> 0") == [(89,)]


async def test_a_part_of_a_family_can_come_back_later(lite):
    writer = Writer(lite, items(40) + TAGS.format(" ON DELETE SET NULL"))
    before = dump(lite)
    change = await run(writer, "DELETE FROM item WHERE id < 40", 39)
    lite.sql("UPDATE tag SET item_id = 40 WHERE id = 5")
    assert (await change.undo()).result.data["rows"] == 77
    lite.sql("UPDATE tag SET item_id = NULL WHERE id = 5")
    assert (await change.undo()).result.data["rows"] == 1
    assert dump(lite) == before


async def test_the_page_names_a_taken_value_and_says_how_much_it_has_compared(lite, monkeypatch):
    change = await run(Writer(lite, items(40) + TAGS.format("")), "DELETE FROM tag", 40)
    lite.sql("INSERT INTO tag VALUES (100, 5, 1)")
    warning = (await change.propose_undo()).preview.warning
    assert "39 of the 40 rows" in warning
    assert "unique key (code)" in warning
    monkeypatch.setattr(undo_survey, "COMPARED_ROWS_MAX", 1)
    assert "compared the first" in (await change.propose_undo()).text


@pytest.mark.services
async def test_a_changed_column_type_does_not_use_the_undo_up(pg):
    writer = Writer(pg, items(40))
    change = await run(writer, INCREMENT, 40)
    pg.sql("ALTER TABLE item ALTER n TYPE numeric(9, 2)")
    assert (await writer.refused(change.undo())).code == "changed_since"
    pg.sql("ALTER TABLE item ALTER n TYPE integer")
    await change.undo()
    assert pg.sql("SELECT count(*) FROM item WHERE n = 0") == [(40,)]


@on_all_databases
async def test_a_statement_runs_again_only_if_its_page_said_so(db):
    writer = Writer(db, items(100))
    unaware = await propose(writer, INCREMENT, 101)
    first = await run(writer, INCREMENT, 100)
    assert first.call.command_id in (await writer.refused(unaware.apply())).message
    assert db.sql("SELECT sum(n) FROM item") == [(100,)]
    assert "already run" not in (await propose(writer, "UPDATE item SET n = n + 2", 100)).text
    again = await run(writer, "update item\nset n=n+1; -- again", 101)
    assert f"already run: command {first.call.command_id}" in again.preview.warning
    assert db.sql("SELECT sum(n) FROM item") == [(200,)]
    await again.undo()
    await first.undo()
    assert "already run" not in (await propose(writer, INCREMENT, 100)).text


async def test_batches_are_advised_only_where_they_work(lite, monkeypatch):
    count = 20_001
    writer = Writer(lite, f"{items(count)} CREATE TABLE loose AS SELECT n FROM item")
    call = (await propose(writer, INCREMENT, count)).call

    def at_once(sql):
        return SQL_TOOL.preview(replace(call, args=SqlArguments(**arguments((sql, count))), planned={}))

    renumbering = "UPDATE item SET id = -id"
    assert "in_batches" not in (await at_once(renumbering)).warning
    assert "in_batches" in (await at_once(INCREMENT)).warning
    monkeypatch.setattr(time_limit, "COUNTED_ROWS_MAX", 100)
    for sql in (INCREMENT, renumbering, "DELETE FROM loose"):
        error = await writer.refused(at_once(sql))
        assert (error.code, "in_batches" in error.message) == (time_limit.TOO_LARGE, sql == INCREMENT)
        assert ("ranges of the primary key" if sql == INCREMENT else "Narrow its conditions") in error.message
