"""Pages name what an undo's triggers overwrite, and a trial of the undo fires only triggers that they name."""

import asyncio
from dataclasses import replace

import pytest

from adapters.database.undo import rehearsal
from remit import Rejected
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import Writer, arguments
from tests.support.connectors import connected
from tests.support.database.schemas import nested_deletion
from tests.support.database.writes import TOOL, home_for

POSTS = """
CREATE TABLE post (id integer PRIMARY KEY, title text, created_at timestamp NULL);
INSERT INTO post VALUES (1, 'Old', '2020-05-05 12:00:00');
"""
DELETE = "DELETE FROM item WHERE id = 1"


def creation_time(db, *, is_protected=True):
    """Triggers that set `created_at` in a new row, and keep an UPDATE from changing it."""
    if db.is_postgresql and is_protected:
        value = "(CASE WHEN TG_OP = 'INSERT' THEN now() ELSE OLD.created_at END)"
        return trigger(db, "kept", "BEFORE INSERT OR UPDATE", "post", f"NEW.created_at = {value}")
    timing, assign = "BEFORE", "SET " * db.is_mysql + "NEW.created_at = {}"
    if db.is_sqlite:
        timing, assign = "AFTER", "UPDATE post SET created_at = {} WHERE id = NEW.id"
    created = trigger(db, "created", f"{timing} INSERT", "post", assign.format("CURRENT_TIMESTAMP"))
    value = "max(OLD.created_at, NEW.created_at)" if db.is_sqlite else "OLD.created_at"
    return created + trigger(db, "kept", f"{timing} UPDATE", "post", assign.format(value)) * is_protected


def search_index(db, on_index="INSERT INTO log VALUES (NEW.id)"):
    """Deleting an item deletes its entry. Only the undo fires `indexed`, and through it `logged`."""
    return f"""
        CREATE TABLE item (id integer PRIMARY KEY); CREATE TABLE search (id integer PRIMARY KEY);
        CREATE TABLE log (id integer); INSERT INTO item VALUES (1); INSERT INTO search VALUES (1);
        {trigger(db, "dropped", "AFTER DELETE", "item", "DELETE FROM search WHERE id = OLD.id")}
        {trigger(db, "indexed", "AFTER INSERT", "item", "INSERT INTO search VALUES (NEW.id)")}
        {trigger(db, "logged", "AFTER INSERT", "search", on_index)}"""


def notes(proposed):
    return " ".join(proposed.preview.changes.notes)


@on_all_databases
async def test_both_pages_and_the_result_name_a_column_that_a_trigger_overwrites(db):
    deleted = await Writer(db, POSTS + creation_time(db)).run("DELETE FROM post")
    undo = await deleted.undo()
    sentence = f"An undo {'will' if db.is_postgresql else 'may'} not bring back post.created_at"
    assert sentence in notes(deleted)
    assert sentence in notes(undo)
    assert "can set post.created_at" in undo.preview.changes.summary[-1]
    assert ("2020" in str(undo.shown)) != db.is_postgresql
    assert db.sql("SELECT title FROM post WHERE created_at > '2021-01-01'") == [("Old",)]
    assert undo.result.data["stored_differently"] == ["post.created_at"]


@on_all_databases
async def test_a_column_that_only_an_insert_trigger_sets_comes_back(db):
    deleted = await Writer(db, POSTS + creation_time(db, is_protected=False)).round_trip("DELETE FROM post")
    assert "bring back" not in notes(deleted)


async def test_an_undo_that_loses_a_creation_time_is_not_verified(lite, tmp_path):
    lite.sql(POSTS + creation_time(lite))
    async with connected(await asyncio.to_thread(home_for, lite, tmp_path)) as agent:
        waiting = await agent.propose(TOOL, arguments("DELETE FROM post"))
        assert "not bring back post.created_at" in await agent.page(waiting)
        undo = await agent.undo(await agent.approve(waiting))
    assert (undo["state"], undo["verified"]) == ("SUCCESS", False)


@on_all_databases
async def test_the_triggers_of_a_trial_are_named_and_signed(db):
    writer = Writer(db, search_index(db))
    proposed = await writer.propose(DELETE)
    assert "trigger indexed on item; trigger logged on search" in notes(proposed)
    db.sql(trigger(db, "added", "BEFORE INSERT", "search", "DELETE FROM log WHERE id = 0"))
    assert (await writer.refused(proposed.apply())).code == "current_value_changed"
    await (await writer.run(DELETE)).undo()
    assert db.sql("SELECT (SELECT count(*) FROM search), count(*) FROM log") == [(1, 1)]


async def test_an_approval_of_an_earlier_release_still_runs(lite):
    proposed = await Writer(lite, search_index(lite)).propose(DELETE)
    assert proposed.preview.former_state not in (None, proposed.preview.state)
    proposed.preview = replace(proposed.preview, state=proposed.preview.former_state)
    await (await proposed.apply()).undo()
    assert lite.sql("SELECT id FROM search") == [(1,)]


@pytest.mark.services
@pytest.mark.parametrize("is_deletion_nested", [False, True])
async def test_no_undo_is_tried_or_offered_if_its_trigger_writes_through_another_connection(pg, is_deletion_nested):
    pg.sql("CREATE EXTENSION dblink", as_superuser=True)
    tell = f"PERFORM dblink_exec($url${pg.superuser_url}$url$, 'INSERT INTO log VALUES (1)')"
    pg.sql(search_index(pg, tell))
    pg.sql("ALTER FUNCTION logged OWNER TO CURRENT_USER; ALTER FUNCTION logged SECURITY DEFINER", as_superuser=True)
    if is_deletion_nested:
        pg.sql(f"""DROP FUNCTION dropped CASCADE; CREATE TABLE gone (id integer);
            {trigger(pg, "noted", "AFTER DELETE", "item", "INSERT INTO gone VALUES (OLD.id)")}
            {trigger(pg, "dropped", "AFTER INSERT", "gone", "DELETE FROM search WHERE id = NEW.id")}""")
    writer = Writer(pg)
    if is_deletion_nested:
        assert (await writer.refused(writer.run(DELETE))).code == "not_undoable"
    deleted = await writer.run(DELETE)
    assert "the trigger logged on search may act outside the transaction" in deleted.irreversible
    assert pg.sql("SELECT (SELECT count(*) FROM item), count(*) FROM log") == [(0, 0)]


async def test_a_loss_is_remembered_only_for_its_rows(lite):
    writer = Writer(lite, f"{nested_deletion(lite)}; INSERT INTO team VALUES (3, 'open')")
    close = "UPDATE team SET state = 'closed' WHERE id = {}".format
    assert (await writer.refused(writer.run(close(1)))).code == "not_undoable"
    assert "deleted 2 rows from tag" in (await writer.propose(close(1))).irreversible
    await (await writer.run(close(3))).undo()
    assert lite.sql("SELECT state FROM team WHERE id = 3") == [("open",)]


async def test_a_trial_that_runs_out_of_time_is_not_remembered(lite, monkeypatch):
    async def timing_out(*_):
        raise Rejected("timeout", "The statement took too long.")

    writer = Writer(lite, search_index(lite))
    with monkeypatch.context() as patch:
        patch.setattr(rehearsal, "restore", timing_out)
        assert (await writer.refused(writer.run(DELETE))).code == "timeout"
    await (await writer.run(DELETE)).undo()
    assert lite.sql("SELECT id FROM search") == [(1,)]


async def test_no_undo_is_offered_if_correcting_a_restored_row_would_write_outside_innodb(my):
    writer = Writer(
        my,
        f"""{POSTS} CREATE TABLE log (id integer) ENGINE = MyISAM; {creation_time(my, is_protected=False)}
        {trigger(my, "logged", "AFTER UPDATE", "post", "INSERT INTO log VALUES (NEW.id)")}""",
    )
    assert "MyISAM" in (await writer.propose("DELETE FROM post")).irreversible
