"""Batches and their undo on each database, beside changes by the application."""

from dataclasses import replace

import psycopg
import pytest

from adapters._database.batches import job, pacing
from adapters._database.batches.pacing import Pace
from remit import Rejected
from tests.adapters.database.batches.running import INCREMENT, items, propose
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.writing import Writer, dump, numbers

FAMILIES = f"""
CREATE TABLE person (id integer PRIMARY KEY, code integer UNIQUE, boss integer REFERENCES person ON DELETE SET NULL);
CREATE TABLE post (id integer PRIMARY KEY, person_id integer REFERENCES person ON DELETE CASCADE);
CREATE TABLE visit (id integer PRIMARY KEY, post_id integer REFERENCES post ON DELETE SET NULL);
{numbers(200)} INSERT INTO person SELECT i, i, NULL FROM n;
{numbers(400)} INSERT INTO post SELECT i, 1 + i % 200 FROM n;
{numbers(400)} INSERT INTO visit SELECT i, i FROM n;
UPDATE person SET boss = 1 WHERE id IN (2, 100, 200);
"""
VALUES = "SELECT n, count(*) FROM item GROUP BY n ORDER BY n"


async def same_as_direct(writer, sql, rows):
    """Require batches to do what the plain statement does, and their undo to restore every table."""
    before = dump(writer.db)
    change = await (await propose(writer, sql, rows)).apply()
    after = dump(writer.db)
    undo = await change.undo()
    assert (dump(writer.db), undo.result.data["left"]) == (before, 0)
    writer.db.sql(sql)
    assert dump(writer.db) == after != before
    assert change.result.data["batches"] > 1
    return change


@on_all_databases
async def test_batches_do_what_the_statement_does(db):
    writer = Writer(
        db, items(400) + "CREATE TABLE rate (id integer PRIMARY KEY, r integer); INSERT INTO rate VALUES (0, 7)"
    )
    joined = "UPDATE item SET n = r FROM rate WHERE rate.id = item.other"
    if db.is_mysql:
        joined = "UPDATE item JOIN rate ON rate.id = item.other SET n = r"
    await same_as_direct(writer, f"{INCREMENT} -- all\n", 400)
    await same_as_direct(writer, "UPDATE item AS i SET note = 'it''s' WHERE i.id < 50 OR i.id > 349;", 100)
    await same_as_direct(writer, joined, 400)
    await same_as_direct(writer, "DELETE FROM item WHERE id % 2 IN (SELECT id FROM rate)", 200)
    assert db.sql(VALUES) == [(7, 200)]


@on_all_databases
async def test_a_key_of_text_and_a_number(db):
    schema = f"""CREATE TABLE item (shop varchar(9), id integer, n integer, PRIMARY KEY (shop, id));
    {numbers(300)} INSERT INTO item
    SELECT CASE i % 4 WHEN 0 THEN 'a' WHEN 1 THEN 'B' WHEN 2 THEN 'ä''"' ELSE 'A' END, i, 0 FROM n"""
    await same_as_direct(Writer(db, schema), INCREMENT, 300)
    assert db.sql(VALUES) == [(1, 300)]


@on_all_databases
async def test_cascades_are_counted_and_come_back(db):
    change = await same_as_direct(Writer(db, FAMILIES), "DELETE FROM person WHERE id <= 150", 150)
    assert ("delete", "post: 300 rows", None, None) in change.shown
    assert change.result.data["deleted"] == 450


@on_all_databases
async def test_a_repeated_or_delayed_request_writes_nothing(db):
    change = await propose(Writer(db, items(400)), INCREMENT, 400)
    first = replace(change.approve(), is_resend=True)
    assert await change.operation.lookup(first) is None
    done = await change.first_batch()
    for repeat in (change.operation.apply, change.operation.lookup):
        assert (await repeat(first)).progress.done == done
    assert db.sql(VALUES) == [(0, 400 - done), (1, done)]
    await change.apply()
    assert await change.operation.apply(first) == change.result
    assert db.sql(VALUES) == [(1, 400)]


@on_all_databases
async def test_rows_are_judged_at_their_batch_and_only_inside_the_range(db):
    change = await propose(Writer(db, items(400)), f"{INCREMENT} WHERE other = 0", 400)
    db.sql("UPDATE item SET other = 1 WHERE id = 7; UPDATE item SET n = 10 WHERE id = 8")
    db.sql("INSERT INTO item VALUES (0, 0, 0, NULL), (401, 0, 0, NULL)")
    await change.apply()
    assert db.sql("SELECT id, n FROM item WHERE n <> 1 ORDER BY id") == [(0, 0), (7, 0), (8, 11), (401, 0)]
    assert change.result.data["updated"] == 399


async def test_no_more_than_the_approved_rows_change(db):
    writer = Writer(db, items(400) + FAMILIES + "UPDATE item SET other = 1 WHERE id BETWEEN 51 AND 350")
    update = await propose(writer, f"{INCREMENT} WHERE other = 0", 100)
    delete = await propose(writer, "DELETE FROM person", 200)
    db.sql(f"UPDATE item SET other = 0; {numbers(500)} INSERT INTO post SELECT i + 400, 100 FROM n")
    for change in (update, delete):
        with pytest.raises(Rejected, match="row_limit_reached"):
            await change.apply()
    assert db.sql("SELECT sum(n) FROM item")[0][0] == update.result.data["updated"] <= 101
    assert db.sql("SELECT count(*) FROM post WHERE person_id = 100") == [(502,)]


async def test_a_new_cascade_stops_the_change(db):
    writer = Writer(db, items(400))
    change = await propose(writer, "DELETE FROM item", 400)
    await change.first_batch()
    db.sql("CREATE TABLE tag (id integer PRIMARY KEY REFERENCES item ON DELETE CASCADE); INSERT INTO tag VALUES (400)")
    assert (await writer.refused(change.apply())).code == "schema_changed"


async def test_a_database_that_has_lost_batches_stops_the_change(lite):
    writer = Writer(lite, items(400))
    change = await propose(writer, INCREMENT, 400)
    await change.first_batch()
    lite.sql("DELETE FROM remit_writes")
    assert (await writer.refused(change.apply())).code == "marker_missing"


async def test_the_page_names_a_run_that_the_journal_has_lost(lite):
    writer = Writer(lite, items(400))
    lost = await propose(writer, INCREMENT, 400)
    unaware = await propose(writer, INCREMENT, 400, key=lost.call.key)
    done = await lost.first_batch()
    assert (await writer.refused(unaware.apply())).code == "current_value_changed"
    assert f"already changed {done} row" in (await propose(writer, INCREMENT, 400, key=lost.call.key)).text


@on_all_databases
async def test_the_cutoff_stays_at_the_preview(db):
    now = "strftime('%Y-%m-%d %H:%M:%f', 'now')" if db.is_sqlite else "now(6)" if db.is_mysql else "now()"
    schema = f"""CREATE TABLE log (id integer PRIMARY KEY, created_at {"datetime" if db.is_mysql else "timestamp"}(6));
    {numbers(300)} INSERT INTO log SELECT i, '2020-01-01 00:00:00' FROM n"""
    change = await propose(Writer(db, schema), f"DELETE FROM log WHERE created_at < {now}", 300)
    assert "the current time is fixed" in change.text
    assert "created_at is 2020-01-01" in change.text
    db.sql(f"UPDATE log SET created_at = {now} WHERE id = 150")
    await change.apply()
    assert db.sql("SELECT id FROM log") == [(150,)]


@on_all_databases
async def test_an_undo_leaves_and_lists_edited_rows_and_keeps_newer_times(db):
    schema = items(300) + "ALTER TABLE item ADD updated_at timestamp NULL; UPDATE item SET updated_at = '2020-01-01'"
    change = await (await propose(Writer(db, schema), f"{INCREMENT}, updated_at = CURRENT_TIMESTAMP", 300)).apply()
    db.sql("UPDATE item SET n = 50 WHERE id = 5; DELETE FROM item WHERE id = 6")
    db.sql("UPDATE item SET other = 1, updated_at = '2036-01-01 00:00:00' WHERE id = 7")
    result = (await change.undo()).result
    assert db.sql(VALUES) == [(0, 298), (50, 1)]
    assert db.sql("SELECT id, other FROM item WHERE updated_at > '2021-01-01' ORDER BY id") == [(5, 0), (7, 1)]
    assert (result.data["rows"], result.data["left"]) == (298, 2)
    assert result.output == {"left_rows": {"edited": ["item 5"], "deleted": ["item 6"]}}


@on_all_databases
async def test_an_undo_leaves_whole_families_that_conflict(db):
    change = await (await propose(Writer(db, FAMILIES), "DELETE FROM person", 200)).apply()
    db.sql("INSERT INTO person VALUES (50, 5000, NULL), (6000, 60, NULL)")
    result = (await change.undo()).result
    assert db.sql("SELECT count(*), count(CASE WHEN person_id IN (50, 60) THEN 1 END) FROM post") == [(396, 0)]
    assert result.data["left"] == 10
    assert result.output["left_rows"]["created again"] == ["person 50"]
    assert "person 60" in result.output["left_rows"]["in conflict with a constraint"]


async def test_a_second_undo_continues_the_first_after_a_rename(db):
    writer = Writer(db, items(400))
    change = await (await propose(writer, INCREMENT, 400)).apply()
    done = await (await change.propose_undo()).first_batch()
    db.sql("ALTER TABLE item RENAME n TO amount")
    rest = await change.undo()
    assert rest.preview.facts["rows"] == rest.result.data["rows"] == 400 - done
    assert db.sql("SELECT DISTINCT amount FROM item") == [(0,)]
    assert (await writer.refused(change.propose_undo())).code == "nothing_to_undo"


async def test_a_trigger_that_refuses_every_row_does_not_use_the_undo_up(lite):
    writer = Writer(lite, items(100))
    change = await (await propose(writer, "DELETE FROM item", 100)).apply()
    lite.sql("CREATE TRIGGER closed BEFORE INSERT ON item BEGIN SELECT RAISE(ABORT, 'closed'); END")
    assert (await writer.refused(change.undo())).code == "refused_by_trigger"
    lite.sql("DROP TRIGGER closed")
    await change.undo()
    assert lite.sql(VALUES) == [(0, 100)]


@on_servers
async def test_a_batch_gives_way_to_a_lock_and_shrinks(db):
    change = await propose(Writer(db, items(100)), INCREMENT, 100)
    with db.session() if db.is_mysql else psycopg.connect(db.owner_url, autocommit=True) as application:
        cursor = application.cursor()
        cursor.execute("BEGIN")
        cursor.execute("UPDATE item SET n = 10 WHERE id = 9")
        progress = (await change.send()).progress
        assert (progress.batches, progress.pace["rows"] < pacing.FIRST_ROWS) == (0, True)
        cursor.execute("UPDATE item SET n = 10 WHERE id = 1")
        cursor.execute("COMMIT")
    await change.apply()
    assert db.sql(VALUES) == [(1, 98), (11, 2)]


async def test_batches_wait_for_a_replica_but_not_forever(lite, monkeypatch):
    async def far_behind(_):
        return 3600.0

    monkeypatch.setattr(job, "replica_lag_s", far_behind)
    change = await propose(Writer(lite, items(100)), INCREMENT, 100)
    for _ in range(pacing.LAG_POLLS_MAX):
        assert "replica" in (await change.send()).progress.waiting_for
    assert lite.sql(VALUES) == [(0, 100)]
    await change.first_batch()
    assert "replica" in (await change.send()).progress.waiting_for


@pytest.mark.parametrize(("fixed_s", "row_s"), [(0.005, 1e-5), (0.005, 1e-3), (0.5, 1e-4), (2.0, 1e-4)])
def test_the_size_settles_where_a_batch_is_short_but_worth_its_overhead(fixed_s, row_s):
    pace = Pace()
    for _ in range(80):
        elapsed_s = fixed_s + pace.rows * row_s
        is_late = pace.limit_s is not None and elapsed_s > pace.limit_s
        pace = pace.after_setback() if is_late else pace.after_batch(pace.rows, elapsed_s)
    assert elapsed_s == pytest.approx(max(pacing.TARGET_S, 1.5 * fixed_s), rel=0.1)
