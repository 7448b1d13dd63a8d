"""A change in batches that skips rows says so first, names the cause, and leaves a way to finish."""

import asyncio
from dataclasses import replace

import pytest

from adapters.database.batches import skipped_names
from adapters.database.batches.choice import storage, watching
from tests.adapters.database.batches.running import in_batches, propose
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import Writer, numbers
from tests.support.conditions import shown_to_people
from tests.support.connectors import connected, message
from tests.support.database.batches import during_batch, operator
from tests.support.database.batches import equal_batches as equal_batches
from tests.support.database.writes import TOOL, home_for

DEVICES = f"""
CREATE TABLE device (id integer PRIMARY KEY, name varchar(20), last_seen integer, is_retired integer);
CREATE TABLE sensor (id integer PRIMARY KEY, device_id integer REFERENCES device ON DELETE CASCADE, reading integer);
{numbers(40)} INSERT INTO device SELECT i, 'old', 0, 1 FROM n;
INSERT INTO sensor SELECT id, id, 0 FROM device;
"""
CLEAN_UP = "DELETE FROM device WHERE is_retired = 1"
HEARTBEAT = "UPDATE device SET last_seen = last_seen + 1"


def devices(db):
    return [key for (key,) in db.sql("SELECT id FROM device ORDER BY id")]


async def devices_home(db, folder):
    db.sql(DEVICES)
    return await asyncio.to_thread(home_for, db, folder)


async def run_despite(agent, db, status, edit):
    """Approve a command, and make the edit just before its first batch."""
    async with during_batch(agent, status, 1):
        db.sql(edit)
    return await agent.ended(status)


@pytest.mark.slow
@on_all_databases
async def test_a_clean_up_that_deletes_nothing_says_so_and_can_be_finished(db, tmp_path):
    desk = await devices_home(db, tmp_path)
    facts = (
        "--fact",
        "statements=delete",
        "--fact",
        "tables=device,sensor",
        "--fact",
        "rows=1..999",
        "--any",
        "columns",
    )
    rule = await desk.asks("rule", "add", "anything", "--system", "shop.sql", "--count", "9", *facts)
    assert rule.code == 0, rule.stdout
    async with connected(desk, "--allow-rules") as agent:
        first = await run_despite(agent, db, await agent.propose(TOOL, in_batches(CLEAN_UP, 40)), HEARTBEAT)
        assert (first["verified"], first["error_code"], len(devices(db))) == (False, "skipped_some", 40)
        assert first["say_to_user"].startswith('"A change" did not delete 40 of the 40 chosen rows.')
        assert "device.last_seen." in first["say_to_user"]
        assert 'ignore_changes_in: ["device.last_seen"]' in first["fix"]
        inbox, alerts, _ = await shown_to_people(desk)
        assert "did not delete 40 of the 40 chosen rows" in alerts["commands.failed"].lines[0]
        assert "A change" in inbox
        assert "skipped" in (await desk.asks("ls", as_json=False)).stdout
        again = await agent.propose(TOOL, in_batches(CLEAN_UP, 40))
        assert again["state"] == "AWAITING_APPROVAL"

        waiting = await agent.propose(TOOL, in_batches(CLEAN_UP, 40) | {"ignore_changes_in": ["device.last_seen"]})
        assert waiting["state"] == "AWAITING_APPROVAL"
        assert "rules do not apply" in waiting["approval"]["why_manual"]
        assert "Changes in device.last_seen do not count" in await agent.page(waiting)
        done = await run_despite(agent, db, waiting, HEARTBEAT)
        assert (done["state"], done["verified"], devices(db)) == ("SUCCESS", True, [])
        await agent.ended(await agent.undo(done))
        assert db.sql("SELECT count(*), min(last_seen) FROM device") == [(40, 2)]
        await operator(agent, "verify")


@pytest.mark.slow
async def test_an_update_that_skipped_rows_is_never_to_be_sent_again(lite, tmp_path):
    update = in_batches(f"{HEARTBEAT} WHERE is_retired = 1", 40)
    async with connected(await devices_home(lite, tmp_path), "--repeat") as agent:
        waiting = await agent.propose(TOOL, update)
        done = await run_despite(agent, lite, waiting, "UPDATE device SET is_retired = 0 WHERE id > 37")
        for status in (done, await agent.propose(TOOL, update)):
            assert (status["command_id"], status["verified"]) == (done["command_id"], False)
            assert "did not update 3 of the 40 chosen rows." in status["say_to_user"]
            assert "device.is_retired" in status["say_to_user"]
            assert ("to_repeat" in status, status["fix"][:32]) == (False, "Do not send this statement again")
        assert lite.sql("SELECT sum(last_seen) FROM device") == [(37,)]
        await agent.ended(await agent.undo(done))
        assert (await agent.propose(TOOL, in_batches(f"{HEARTBEAT} WHERE is_retired = 1", 37)))["done"] is False


@pytest.mark.slow
@on_all_databases
async def test_the_undo_of_an_insert_names_the_edits_that_keep_its_rows(db, tmp_path):
    copy = in_batches("INSERT INTO device SELECT id + 100, name, 0, 0 FROM device", 40)
    async with connected(await devices_home(db, tmp_path)) as agent:
        inserted = await agent.ended(await agent.approve(await agent.propose(TOOL, copy)))
        db.sql(f"{HEARTBEAT} WHERE id > 110")
        waiting = await agent.propose_undo(inserted)
        assert "device.last_seen" in await agent.page(waiting)
        undo = await agent.ended(await agent.approve(waiting))
        assert (undo["verified"], undo["error_code"], len(devices(db))) == (False, "skipped_some", 70)
        assert undo["say_to_user"].partition(". ")[0].endswith("did not reverse 30 of the 40 rows")
        assert "device.last_seen" in undo["say_to_user"]
        assert 'ignore_changes_in: ["device.last_seen"]' in undo["fix"]

        refused = await agent.ended(await agent.undo(inserted))
        assert refused["error_code"] == "changed_since"
        assert 'ignore_changes_in: ["device.last_seen"]' in message(refused)


@on_all_databases
async def test_each_kind_of_change_is_named_and_only_ignored_columns_do_not_count(db):
    change = await propose(Writer(db, DEVICES), CLEAN_UP, 40, ignore_changes_in=["last_seen", "is_retired"])
    await change.choose()
    db.sql(f"""{HEARTBEAT}; UPDATE device SET name = 'new' WHERE id = 3; UPDATE sensor SET reading = 1 WHERE id = 20;
    INSERT INTO sensor VALUES (99, 21, 0); UPDATE device SET is_retired = 0 WHERE id = 22;
    DELETE FROM device WHERE id = 23""")
    result = (await change.apply()).result
    assert (devices(db), result.data["skipped"]) == ([3, 20, 21, 22], 5)
    assert result.data["remit_shortfall"]["outcome"] == "did not delete 4 of the 40 chosen rows"
    assert result.notice.endswith(
        "The edits were in device.name and sensor.reading. Some gained rows in sensor. "
        "1 row no longer matched the statement. 1 row no longer existed. "
        "`skipped_rows` lists each one that still exists."
    )
    assert result.output["skipped_rows"] == ["device 3", "device 20", "device 21", "device 22"]


@on_all_databases
@pytest.mark.parametrize("key", ["integer", "varchar(9)"])
async def test_an_update_names_the_first_rows_that_it_skipped_in_the_encrypted_part(db, monkeypatch, key):
    monkeypatch.setattr(skipped_names, "NAMES_MAX", 2)
    jobs = f"CREATE TABLE job (id {key} PRIMARY KEY, runs integer, due integer);"
    rows = ", ".join(f"('{number}', 0, 1)" for number in range(7_001, 7_041))
    writer = Writer(db, f"{jobs} INSERT INTO job VALUES {rows}")
    change = await propose(writer, "UPDATE job SET runs = runs + 1 WHERE due = 1", 40)
    await change.choose()
    db.sql("UPDATE job SET due = 0 WHERE id IN ('7003', '7022', '7039')")
    result = (await change.apply()).result
    assert result.output["skipped_rows"] == ["job 7003", "job 7022"]
    assert "`skipped_rows` lists the first 2." in result.notice
    assert "`skipped_rows`" in result.data["remit_shortfall"]["advice"]
    assert "7003" not in str(result.data)


async def test_a_column_of_a_cascade_can_be_ignored(db):
    change = await propose(Writer(db, DEVICES), CLEAN_UP, 40, ignore_changes_in=["sensor.reading"])
    await change.choose()
    db.sql("UPDATE sensor SET reading = 1")
    assert "remit_shortfall" not in (await change.apply()).result.data
    assert devices(db) == []


@pytest.mark.parametrize(
    ("sql", "column", "code"),
    [
        (CLEAN_UP, "lastseen", "invalid_sql"),
        (CLEAN_UP, "reading", "invalid_sql"),
        (CLEAN_UP, "id", "unsupported_statement"),
        (HEARTBEAT, "name", "unsupported_statement"),
    ],
)
async def test_only_a_delete_can_ignore_columns_and_only_its_own(lite, sql, column, code):
    writer = Writer(lite, DEVICES)
    assert (await writer.refused(propose(writer, sql, 40, ignore_changes_in=[column]))).code == code


async def test_skipped_rows_are_counted_in_a_table_that_cascades_to_itself(db):
    parents = "ALTER TABLE device ADD hub integer REFERENCES device ON DELETE CASCADE;"
    change = await propose(Writer(db, f"{DEVICES} {parents} UPDATE device SET hub = 1 WHERE id = 40"), CLEAN_UP, 40)
    await change.choose()
    db.sql(f"{HEARTBEAT} WHERE id IN (7, 30)")
    assert ((await change.apply()).result.data["skipped"], devices(db)) == (2, [7, 30])


async def test_a_change_for_which_no_row_is_left_does_not_claim_to_be_stored(lite):
    change = await propose(Writer(lite, DEVICES), CLEAN_UP, 40)
    lite.sql("UPDATE device SET is_retired = 0")
    assert (await change.apply()).result.data["remit_shortfall"]["is_total"]


@on_all_databases
async def test_a_new_column_is_an_edit_only_where_it_was_set(db):
    change = await propose(Writer(db, DEVICES), CLEAN_UP, 40)
    await change.first_batch()
    db.sql("""ALTER TABLE device ADD hold varchar(9); ALTER TABLE device ADD tier varchar(9) NOT NULL DEFAULT 'free';
    ALTER TABLE device ADD price decimal(6, 2) DEFAULT 1.5; ALTER TABLE sensor ADD is_faulty boolean DEFAULT false""")
    if db.is_mysql:
        db.sql("ALTER TABLE device ADD rank_ integer NOT NULL, ADD tag text NOT NULL, ADD kind enum('a', 'b') NOT NULL")
    elif not db.is_sqlite:
        db.sql("""ALTER TABLE device ADD rank integer NOT NULL DEFAULT 0, ADD made timestamptz DEFAULT now(),
        ADD extra json DEFAULT '{}'; ALTER TABLE device ALTER rank DROP DEFAULT""")
    db.sql("""UPDATE device SET hold = 'legal' WHERE id = 30; UPDATE device SET tier = 'FREE' WHERE id = 31;
    UPDATE sensor SET is_faulty = true WHERE id = 32""")
    await change.apply()
    assert devices(db) == [30, 31, 32]
    assert "The edits were in device.hold, device.tier and sensor.is_faulty." in change.result.notice


async def test_a_choice_without_single_columns_finishes_and_notices_a_new_column(lite, monkeypatch):
    """Release 0.8.0 stored its choice in this form."""
    change = await propose(Writer(lite, DEVICES), CLEAN_UP, 40)
    add = storage.Spool.add
    with monkeypatch.context() as released:
        released.setattr(watching, "Watched", lambda known, **fields: fields)
        released.setattr(storage.Spool, "add", lambda spool, rows: add(spool, replace(rows, columns=[])))
        await change.choose()
    lite.sql(f"ALTER TABLE device ADD hold text; UPDATE device SET hold = 'x' WHERE id = 5; {HEARTBEAT} WHERE id = 30")
    assert ((await change.apply()).result.data["skipped"], devices(lite)) == (2, [5, 30])
