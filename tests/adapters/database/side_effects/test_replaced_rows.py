"""A row that a trigger replaces counts as overwritten if its key stays, and otherwise as deleted."""

import asyncio

import pytest

from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.triggers import serial, trigger
from tests.adapters.database.writing import Writer, arguments, dump, numbers
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.wrapping.rules import WAITS, add

CFG = "CREATE TABLE cfg (id integer PRIMARY KEY, s text); INSERT INTO cfg VALUES (1, 'a');"
UPDATE = "UPDATE cfg SET s = 'b' WHERE id = 1"
SNAP = "CREATE TABLE snap (id integer PRIMARY KEY, k varchar(9) UNIQUE, t text)"
with_replace = pytest.mark.parametrize("db", ["lite", *MYSQL_PRODUCTS], indirect=True)


def schema(db, body, snap=SNAP):
    return f"""{CFG} {snap}; INSERT INTO snap (id, k, t) VALUES (1, 'x', 'precious'), (2, 'y', 'other');
        {trigger(db, "cu", "AFTER UPDATE", "cfg", body)}"""


def counts(written):
    return [(each["inserted"], each["updated"], each["deleted"]) for each in written.result.output["by_triggers"]]


@with_replace
async def test_a_row_that_is_replaced_under_its_key_is_reported_as_overwritten(db):
    written = await Writer(db, schema(db, "REPLACE INTO snap VALUES (1, 'x', 'new')")).run(UPDATE)
    assert written.result.notice == "Triggers also changed 1 row of snap (t)."
    assert any("can replace rows of snap" in note for note in written.preview.changes.notes)
    undo = await written.undo()
    assert "1 row of snap with other values (t)" in undo.result.notice
    assert "added" not in undo.result.notice
    assert undo.result.output["still_different"][0]["before"] == {"t": "precious"}


@with_replace
async def test_a_row_that_is_replaced_by_one_with_another_key_is_a_deletion(db):
    writer = Writer(db, schema(db, "REPLACE INTO snap VALUES (3, 'x', 'new')"))
    refusal = await writer.refused(writer.run(UPDATE))
    assert (refusal.code, "deleted 1 row from snap" in refusal.message) == ("not_undoable", True)


PLAIN = "CREATE TABLE snap (id integer PRIMARY KEY, k text, t text)"
REPLACE = "INSERT OR REPLACE INTO snap (id, k, t) VALUES (3, {}, 'new')"
DELETIONS = {
    "or replace": (SNAP, REPLACE.format("'x'")),
    "update": (SNAP, "UPDATE OR REPLACE snap SET k = 'x' WHERE id = 2"),
    "update of the key": (PLAIN, "UPDATE OR REPLACE snap SET id = 1 WHERE id = 2"),
    "constraint": (SNAP.replace("UNIQUE", "UNIQUE ON CONFLICT REPLACE"), "INSERT INTO snap VALUES (3, 'x', 'new')"),
    "without rowid": (f"{SNAP} WITHOUT ROWID", REPLACE.format("'x'")),
    "collation": (f"{PLAIN}; CREATE UNIQUE INDEX u ON snap (k COLLATE NOCASE DESC)", REPLACE.format("'X'")),
    "expression": (f"{PLAIN}; CREATE UNIQUE INDEX u ON snap (lower(k)) WHERE id > 0", REPLACE.format("'X'")),
    "default": (SNAP.replace("UNIQUE", "UNIQUE NOT NULL DEFAULT 'x'"), REPLACE.format("NULL")),
    "generated": (PLAIN.replace("t text", "t text, g AS (lower(k)) UNIQUE"), REPLACE.format("'X'")),
    "odd columns": (SNAP.replace("t text", 't text NOT NULL DEFAULT bare, rowid, "a b"'), REPLACE.format("'x'")),
    "inherited by a nested trigger": (
        f"""{SNAP}; CREATE VIEW relay AS SELECT 1 AS n;
        CREATE TRIGGER relayed INSTEAD OF INSERT ON relay BEGIN INSERT INTO snap VALUES (3, 'x', 'new'); END""",
        "INSERT OR REPLACE INTO relay VALUES (1)",
    ),
}


@pytest.mark.parametrize(("snap", "body"), DELETIONS.values(), ids=DELETIONS)
async def test_every_way_in_which_sqlite_replaces_a_row_is_seen(lite, snap, body):
    writer = Writer(lite, schema(lite, body, snap))
    refusal = await writer.refused(writer.run(UPDATE))
    assert (refusal.code, "deleted 1 row from snap" in refusal.message) == ("not_undoable", True)


async def test_a_row_whose_key_differs_only_in_case_is_overwritten(lite):
    snap = "CREATE TABLE snap (id integer, k text COLLATE NOCASE PRIMARY KEY, t text) WITHOUT ROWID"
    written = await Writer(lite, schema(lite, REPLACE.format("'X'"), snap)).run(UPDATE)
    assert "changed 1 row of snap" in written.result.notice


async def test_a_conflict_that_replaces_nothing_is_no_deletion(lite):
    body = """INSERT OR IGNORE INTO snap VALUES (3, 'x', 'ignored'); REPLACE INTO snap VALUES (4, 'z', 'new');
        INSERT INTO snap VALUES (5, 'y', '') ON CONFLICT (k) DO UPDATE SET t = 'upserted'"""
    assert counts(await Writer(lite, schema(lite, body)).run(UPDATE)) == [(1, 1, 0)]


@pytest.mark.parametrize("key", ["", "PRIMARY KEY"])
async def test_replaced_rows_that_remit_only_counts_are_reported(lite, key):
    writer = Writer(
        lite,
        f"""{CFG} CREATE TABLE snap (id integer {key}, k integer UNIQUE);
        {numbers(1_100)} INSERT INTO snap SELECT i, i FROM n;
        {trigger(lite, "cu", "AFTER UPDATE", "cfg", "REPLACE INTO snap SELECT id, k FROM snap")}""",
    )
    assert counts(await writer.run(UPDATE)) == [(1_100, 0, 1_100)]


@with_replace
@pytest.mark.parametrize("has_own_key", [False, True])
async def test_a_summary_that_triggers_replace_needs_no_second_approval(db, has_own_key):
    keys = f"id {serial(db)}, cfg_id integer UNIQUE" if has_own_key else "cfg_id integer PRIMARY KEY"
    writer = Writer(
        db,
        f"""{CFG} CREATE TABLE summary ({keys}, s text); INSERT INTO summary (cfg_id, s) VALUES (1, 'a');
        {trigger(db, "cu", "AFTER UPDATE", "cfg", "REPLACE INTO summary (cfg_id, s) VALUES (NEW.id, NEW.s)")}""",
    )
    undo = await (await writer.run(UPDATE)).undo()
    assert db.sql("SELECT cfg_id, s FROM summary") == [(1, "a")]
    assert undo.result.notice == ""


async def test_a_rule_does_not_lose_the_deleted_row_and_a_warned_person_can_approve(lite, tmp_path):
    lite.sql(schema(lite, REPLACE.format("'x'")))
    desk = await asyncio.to_thread(home_for, lite, tmp_path)
    assert (await add(desk, "--intent", "shop")).code == 0
    before = dump(lite)
    async with connected(desk, "--allow-rules") as agent:
        first = await agent.propose(TOOL, arguments(UPDATE))
        assert (first.get("error_code"), dump(lite)) == ("not_undoable", before)
        second = await agent.propose(TOOL, arguments(UPDATE))
        assert second["state"] == WAITS
        assert "deleted 1 row from snap" in await agent.page(second)
        assert "deleted 1 row from snap" in (await agent.approve(second))["say_to_user"]
