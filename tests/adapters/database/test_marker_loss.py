"""The audit names the changes that a restore lost, and a dropped marker table is never taken for that."""

import asyncio

import pytest

from adapters.database.markers import Marker
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.migrating import audit, running
from tests.adapters.database.wrapping import change, section, wrapped

pytestmark = pytest.mark.slow
NOTES = "CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'a'), (2, 'b');"


def marker_table(desk, db):
    if db.is_sqlite:
        return "remit_writes"
    return section(desk)["marker_schema"] + ("_writes" if db.is_mysql else ".remit_writes")


async def test_the_audit_names_each_change_and_undo_that_a_restore_lost(lite, desk):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    async with running(desk) as agent:
        kept = await agent.change("UPDATE note SET body = 'kept' WHERE id = 1")
        backup = lite.path.read_bytes()
        lost = [await agent.take_back(kept), await agent.change("UPDATE note SET body = 'lost' WHERE id = 2")]
        lost.append(await agent.run("shop_sql", change("DELETE FROM note WHERE id > 0", 2) | {"in_batches": True}))
        lost.append(await agent.take_back(lost[-1]))
    lite.sql("UPDATE note SET body = 'edited later'; UPDATE remit_writes SET payload = NULL")
    assert await audit(desk) == {}
    lite.sql("UPDATE remit_writes SET summary = json_replace(summary, '$.batches', 0)")
    assert set(await audit(desk)) == {status["command_id"] for status in lost[2:]}
    lite.path.write_bytes(backup)
    assert await audit(desk) == {status["command_id"]: "effect_vanished" for status in lost}


@on_all_databases
async def test_a_dropped_marker_table_is_named_and_proves_no_loss(db, desk):
    db.sql(NOTES + "CREATE TABLE alembic_version (version_num text)")
    notes = "\n".join((await wrapped(desk, db))["notes"])
    table = marker_table(desk, db)
    assert (f"name != '{table}'" in notes) != db.is_postgresql
    async with running(desk) as agent:
        earlier = await agent.change("UPDATE note SET body = 'c' WHERE id = 1")
        db.sql(f"DROP TABLE {table}")
        problem = await agent.follow()
        assert f"{table.rpartition('.')[2]} is missing" in problem
        assert "`remit wrap shop" in problem
        assert await audit(desk) == {earlier["command_id"]: "marker_missing"}
        await wrapped(desk, db)
        assert await agent.follow() == ""
        later = await agent.change("UPDATE note SET body = 'd' WHERE id = 2")
    db.sql(f"DELETE FROM {table} WHERE payload IS NOT NULL")
    assert await audit(desk) == {earlier["command_id"]: "marker_missing", later["command_id"]: "effect_vanished"}


async def test_a_write_whose_marker_was_dropped_is_not_sent_again(lite, desk, monkeypatch):
    commit = Marker.commit
    replaced = asyncio.Event()

    async def lose_response_and_table(*arguments):
        await commit(*arguments)
        if not replaced.is_set():
            lite.sql("DROP TABLE remit_writes")
            await wrapped(desk, lite)
            replaced.set()
        raise ConnectionError

    lite.sql(NOTES)
    await wrapped(desk, lite)
    monkeypatch.setattr(Marker, "commit", lose_response_and_table)
    async with running(desk) as agent:
        status = await agent.run("shop_sql", change("INSERT INTO note (body) VALUES ('once')"))
    assert status["state"] == "NEEDS_REVIEW", status
    assert len((await desk.asks("review", "ls")).document["reviews"]) == 1
    assert lite.sql("SELECT count(*) FROM note WHERE body = 'once'") == [(1,)]


@pytest.mark.parametrize("named", [{"request_id": "T-1"}, {}], ids=["with an ID", "without"])
async def test_a_retry_learns_that_a_restore_lost_its_change(lite, desk, named):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    append = change("UPDATE note SET body = body || '!' WHERE id = 1", 1)
    async with running(desk) as agent:
        backup = lite.path.read_bytes()
        first = await agent.approve(await agent.propose("shop_sql", append, **named))
        lite.sql("UPDATE note SET body = 'edited later'")
        assert (await agent.propose("shop_sql", append, **named))["next_action"] != "fix_input"
        lite.path.write_bytes(backup)
        retry = await agent.propose("shop_sql", append, **named)
        if named:
            assert "no longer in effect" in retry["say_to_user"]
            assert retry["next_action"] == "fix_input"
            assert first["command_id"] in retry["to_repeat"]
            retry = await agent.propose("shop_sql", append, repeat_of=first["command_id"], **named)
        assert (
            "has lost it"
            in (await agent.send("query_command_status", {"command_id": first["command_id"]}))["say_to_user"]
        )
        await agent.approve(retry)
    assert lite.sql("SELECT body FROM note WHERE id = 1") == [("a!",)]


async def test_an_agent_can_ask_again_for_an_undo_that_a_restore_lost(lite, desk):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    async with running(desk) as agent:
        changed = await agent.change("UPDATE note SET body = 'wrong' WHERE id = 1")
        backup = lite.path.read_bytes()
        undo = await agent.take_back(changed)
        retry = await agent.send("propose_undo", {"command_id": changed["command_id"]})
        assert retry["command_id"] == undo["command_id"]
        lite.path.write_bytes(backup)
        assert (await agent.take_back(changed))["command_id"] != undo["command_id"]
    assert lite.sql("SELECT body FROM note WHERE id = 1") == [("a",)]


async def test_a_retry_does_not_repeat_a_change_whose_undo_was_lost(lite, desk):
    lite.sql(NOTES)
    await wrapped(desk, lite)
    append = "UPDATE note SET body = body || '!' WHERE id = 1"
    async with running(desk) as agent:
        changed = await agent.change(append)
        backup = lite.path.read_bytes()
        await agent.take_back(changed)
        lite.path.write_bytes(backup)
        retry = await agent.propose("shop_sql", change(append, 1))
    assert (retry["command_id"], retry.get("undone_by")) == (changed["command_id"], None), retry
    assert "was undone" not in retry["say_to_user"]
