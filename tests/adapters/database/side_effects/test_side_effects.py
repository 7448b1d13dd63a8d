"""What triggers do is measured before the commit, and an undo removes nothing that its command did not write."""

import asyncio

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.triggers import serial, stamp, trigger
from tests.adapters.database.writing import SHOP, Writer, arguments, dump, hiding
from tests.support.connectors import call, connected, message
from tests.support.database.schemas import nested_deletion
from tests.support.database.writes import TOOL, home_for


def forum(db):
    score = "UPDATE author SET score = score {} 1 WHERE id = (SELECT author_id FROM note WHERE id = {}.note_id)"
    return f"""
        CREATE TABLE author (id integer PRIMARY KEY, score integer);
        CREATE TABLE note (id integer PRIMARY KEY, author_id integer REFERENCES author);
        CREATE TABLE vote (id integer PRIMARY KEY, note_id integer REFERENCES note ON DELETE CASCADE);
        {trigger(db, "voted", "AFTER INSERT", "vote", score.format("+", "NEW"))}
        {trigger(db, "unvoted", "AFTER DELETE", "vote", score.format("-", "OLD"))}
        INSERT INTO author VALUES (1, 0); INSERT INTO note VALUES (1, 1);
        INSERT INTO vote VALUES (1, 1), (2, 1), (3, 1)"""


@pytest.mark.parametrize("is_large", [False, True])
@on_all_databases
async def test_a_total_follows_or_the_approver_has_it_put_back(db, is_large, monkeypatch):
    if is_large:
        monkeypatch.setattr("adapters.database.postgresql.side_effects.SCANNED_BYTES_MAX", 0)
        monkeypatch.setattr("adapters.database.mysql.writing.table_comparison.SCANNED_ROWS_MAX", 0)
    writer = Writer(db, forum(db))
    voted = await writer.run("INSERT INTO vote VALUES (4, 1)")
    assert voted.result.notice == "Triggers also changed 1 row of author (score)."
    row = {"row": "author 1", "action": "update", "before": {"score": 3}, "after": {"score": 4}}
    assert voted.result.output["by_triggers"][0]["first_rows"] == [row]
    db.sql("INSERT INTO vote VALUES (5, 1)")
    undo = await voted.undo()
    assert "In author 1, triggers changed score from 3 to 4." in undo.preview.changes.notes
    assert (undo.result.notice, undo.result.data) == ("", {"rows": 1})

    undo = await (await writer.asked_again(await writer.run("DELETE FROM note"), "author.score")).apply()
    assert db.sql("SELECT score FROM author") == [(4,)]
    assert "stored_differently" not in undo.result.data
    assert await undo.operation.lookup(undo.call) == undo.result


@on_all_databases
async def test_timestamps_counters_and_audit_rows_are_reported_without_a_second_approval(db):
    writer = Writer(
        db,
        f"""CREATE TABLE item (id integer PRIMARY KEY, name text, last_update timestamp, secret text);
        CREATE TABLE audit (id {serial(db)}, what text); CREATE TABLE total (n integer); INSERT INTO total VALUES (0);
        INSERT INTO item VALUES (1, 'a', NULL, 'HASH'); {stamp(db, "item")}
        {trigger(db, "audited", "AFTER UPDATE OF name", "item", "INSERT INTO audit (what) VALUES (NEW.secret)")}
        {trigger(db, "counted", "AFTER UPDATE OF name", "item", "UPDATE total SET n = n + 1")}""",
        **hiding(db, "item.secret", "audit"),
    )
    written = await writer.run("UPDATE item SET name = 'b'")
    assert written.result.notice == (
        "Triggers also inserted 1 row into audit and changed 1 row of total. In the command's own rows, triggers set "
        "item.last_update. An undo does not restore item.last_update, which a trigger sets."
    )
    undo = await written.undo()
    assert "stored_differently" not in undo.result.data
    assert all(text in undo.result.notice for text in ("(last_update)", "2 rows added to audit", "rows of total"))
    assert "HASH" not in repr((written.result, undo.preview, undo.result))


@on_all_databases
async def test_rows_that_the_undos_triggers_bring_back_need_no_second_approval(db):
    indexed = "INSERT INTO search (word) VALUES (NEW.name)"
    writer = Writer(
        db,
        f"""CREATE TABLE item (id integer PRIMARY KEY, name text);
        CREATE TABLE search (id {serial(db)}, word text, score integer DEFAULT 0);
        {trigger(db, "indexed", "AFTER INSERT", "item", indexed)}
        {trigger(db, "dropped", "AFTER DELETE", "item", "DELETE FROM search WHERE word = OLD.name")}
        INSERT INTO item VALUES (1, 'a'), (2, 'b'); UPDATE search SET score = 5 WHERE word = 'b'""",
    )
    deleted = await writer.run("DELETE FROM item WHERE id = 1")
    assert db.sql("SELECT word FROM search") == [("b",)]
    await deleted.undo()
    assert db.sql("SELECT word, score FROM search ORDER BY word") == [("a", 0), ("b", 5)]
    await writer.round_trip("INSERT INTO item VALUES (3, 'c')")

    inserted = await writer.run("INSERT INTO item VALUES (4, 'd')")
    db.sql("INSERT INTO search (word, score) VALUES ('d', 1)")
    assert (await writer.refused(inserted.undo())).code == "changed_since"
    assert (await writer.refused(writer.run("DELETE FROM item WHERE id = 2"))).code == "not_undoable"


@on_all_databases
async def test_a_deletion_by_a_nested_trigger_is_rolled_back_and_asked_again(db, tmp_path):
    db.sql(nested_deletion(db))
    close = arguments("UPDATE team SET state = 'closed' WHERE id = 1")
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk) as agent:
        before = dump(db)
        first = await agent.run(TOOL, close)
        assert (first["state"], first["error_code"]) == ("FAILED", "not_undoable")
        assert "deleted 2 rows from tag" in message(first)
        assert dump(db) == before
        assert (await agent.undo(await agent.run(TOOL, arguments("UPDATE team SET state = 'x'"))))["state"] == "SUCCESS"

        second = await agent.propose(TOOL, close)
        assert "deleted 2 rows from tag" in await agent.page(second)
        done = await agent.approve(second)
        assert "inserted 1 row into event and deleted 2 rows from tag" in done["say_to_user"]
        assert "cannot be undone" in str(await agent.propose_undo(done))
    assert db.sql("SELECT id FROM tag") == [(3,)]


async def test_the_status_of_an_undo_and_of_a_rollback_says_what_is_still_different(db, tmp_path):
    refuse = "SELECT RAISE(ABORT, 'no')" if db.is_sqlite else "RAISE 'no'"
    drop = "DROP TRIGGER unvoted" if db.is_sqlite else "DROP TRIGGER unvoted ON vote"
    db.sql(f"{forum(db)}; {drop}; CREATE TABLE locked (id integer PRIMARY KEY)")
    db.sql(trigger(db, "refused", "BEFORE INSERT", "locked", refuse))
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk) as agent:
        undo = await agent.undo(await agent.run(TOOL, arguments("INSERT INTO vote VALUES (4, 1)")))
        assert "1 row of author with other values (score)" in undo["say_to_user"]
        assert undo["verified"] is False

        vote = call(TOOL, **arguments("INSERT INTO vote VALUES (5, 1)"))
        waiting = await agent.plan(vote, call(TOOL, **arguments("INSERT INTO author VALUES (2, 0)")))
        undo = await agent.undo(await agent.approve(waiting))
        assert "1 row of author with other values (score)" in undo["say_to_user"]

        vote = call(TOOL, **arguments("INSERT INTO vote VALUES (6, 1)"))
        failed = await agent.approve(await agent.plan(vote, call(TOOL, **arguments("INSERT INTO locked VALUES (1)"))))
        assert "Undo of call 1: Compared with before the command" in failed["say_to_user"]


@pytest.mark.services
async def test_a_deferred_trigger_an_exception_block_and_a_truncation_are_seen(pg):
    writer = Writer(
        pg,
        """CREATE TABLE job (id int PRIMARY KEY, state text); INSERT INTO job VALUES (1, 'a');
        CREATE TABLE log (id serial PRIMARY KEY); CREATE TABLE cache (id int); INSERT INTO cache VALUES (1);
        CREATE FUNCTION late() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$ BEGIN
          BEGIN INSERT INTO log DEFAULT VALUES; EXCEPTION WHEN unique_violation THEN NULL; END;
          IF NEW.state = 'clear' THEN EXECUTE 'TRUN' || 'CATE cache'; END IF; RETURN NULL; END $$;
        CREATE CONSTRAINT TRIGGER late AFTER UPDATE ON job INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION late()""",
    )
    written = await writer.run("UPDATE job SET state = 'b'")
    assert written.result.output["by_triggers"][0]["first_rows"] == [{"row": "log 1", "action": "insert"}]
    refusal = await writer.refused(writer.run("UPDATE job SET state = 'clear'"))
    assert (refusal.code, "all rows from cache" in refusal.message) == ("not_undoable", True)


@on_all_databases
async def test_an_undo_keeps_a_row_whose_added_column_was_filled(db):
    writer = Writer(db, SHOP)
    untouched, filled = [await writer.run(f"INSERT INTO account VALUES ({n}, 0)") for n in (3, 4)]
    db.sql("ALTER TABLE account ADD memo text; ALTER TABLE account ADD kind text DEFAULT 'plain'")
    db.sql("UPDATE account SET memo = 'by hand' WHERE id = 4")
    await untouched.undo()
    refusal = await writer.refused(filled.undo())
    assert (refusal.code, "(memo)" in refusal.message) == ("changed_since", True)


async def test_an_undo_keeps_a_correction_of_a_column_that_looks_like_a_timestamp(db):
    fill = "IF NEW.state = 'paid' AND NEW.paid_at IS NULL THEN NEW.paid_at := now(); END IF"
    event = "BEFORE UPDATE"
    if db.is_sqlite:
        fill = "UPDATE bill SET paid_at = datetime('now') WHERE id = NEW.id AND state = 'paid' AND paid_at IS NULL"
        event = "AFTER UPDATE"
    writer = Writer(
        db,
        f"""CREATE TABLE bill (id integer PRIMARY KEY, state text, paid_at timestamp);
        INSERT INTO bill VALUES (1, 'open', NULL); {trigger(db, "paid", event, "bill", fill)}""",
    )
    updated = await writer.run("UPDATE bill SET state = 'paid', paid_at = '2026-01-01 00:00:00' WHERE id = 1")
    inserted = await writer.run("INSERT INTO bill (id, state) VALUES (2, 'open')")
    db.sql("UPDATE bill SET paid_at = '2026-01-02 00:00:00'")
    for written in (updated, inserted):
        assert (await writer.refused(written.undo())).code == "changed_since"


@on_all_databases
async def test_a_timestamp_that_an_undone_command_has_moved_is_nobodys_edit(db):
    writer = Writer(
        db, f"CREATE TABLE item (id integer PRIMARY KEY, name text, last_update timestamp); {stamp(db, 'item')}"
    )
    inserted = await writer.run("INSERT INTO item (id) VALUES (1)")
    updates = [await writer.run(f"UPDATE item SET name = '{name}'") for name in "ab"]
    for written in (*reversed(updates), inserted):
        await written.undo()
    assert db.sql("SELECT count(*) FROM item") == [(0,)]


async def test_a_key_that_changes_only_its_case_is_restored(lite):
    writer = Writer(lite, "CREATE TABLE login (name text PRIMARY KEY COLLATE NOCASE); INSERT INTO login VALUES ('Bob')")
    await writer.round_trip("UPDATE login SET name = lower(name)")
    assert lite.sql("SELECT name FROM login") == [("Bob",)]


async def test_an_update_trigger_that_fires_for_a_row_about_to_be_deleted_is_named_and_measured(db):
    writer = Writer(
        db,
        f"""CREATE TABLE node (id integer PRIMARY KEY, parent integer REFERENCES node ON DELETE SET NULL);
        CREATE TABLE log (node integer); INSERT INTO node VALUES (1, NULL), (2, 1);
        {trigger(db, "logged", "AFTER UPDATE", "node", "INSERT INTO log VALUES (NEW.id)")}""",
    )
    deleted = await writer.run(("DELETE FROM node", 2))
    assert "trigger logged on node" in deleted.preview.changes.notes[0]
    reported = sum(each["inserted"] for each in deleted.result.output.get("by_triggers", ()))
    assert db.sql("SELECT count(*) FROM log") == [(reported,)]
