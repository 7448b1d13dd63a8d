"""Undos of some rows through a whole installation."""

import json
import sqlite3
from contextlib import closing
from functools import partial

import pytest

from execution.outcome_events.events import outcome_of
from execution.views.ending import ending_of
from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.killing import AFTER_COMMIT, BEFORE_COMMIT, fault_at
from tests.adapters.database.wrapping import change, wrapped
from tests.support.agent_work import reasons, sql_call, working
from tests.support.audits import audited
from tests.support.connectors import message

ORDERS = """
CREATE TABLE orders (id integer PRIMARY KEY, total integer);
INSERT INTO orders VALUES (1, 10), (2, 20), (3, 30), (4, 40);
"""
RAISE = change("UPDATE orders SET total = total + 1 WHERE id > 0", 4)


@pytest.fixture
async def bot(desk, lite):
    lite.sql(ORDERS)
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


def totals(db):
    return [total for (total,) in db.read("SELECT total FROM orders ORDER BY id")]


async def asks(bot, done, *keys):
    rows = {"rows": [f"orders {key}" for key in keys]} if keys else {}
    undo = await bot.send("propose_undo", {"command_id": done["command_id"], "wait_seconds": 20, **rows})
    return await bot.settled(undo) if undo.get("next_action") == "wait" else undo


async def undoes(bot, done, *keys):
    undo = await bot.approve(await asks(bot, done, *keys))
    assert undo["state"] == "SUCCESS", undo
    return undo


async def event_of(bot, status):
    return outcome_of(await bot.installation.status.view(status["command_id"]))


def lose_connection(_):
    raise ConnectionResetError


@on_all_databases
async def test_parts_run_once_after_a_lost_response_and_the_last_one_undoes_the_command(desk, db):
    db.sql(ORDERS)
    await wrapped(desk, db)
    async with working(desk) as bot:
        done = await bot.run("shop_sql", RAISE)
        parts = []
        for point, keys in ((AFTER_COMMIT, (1, 2)), (BEFORE_COMMIT, (3,))):
            waiting = await asks(bot, done, *keys)
            with fault_at(point, lose_connection) as sprung:
                parts.append(await bot.approve(waiting))
            assert sprung
            assert parts[-1]["state"] == "SUCCESS"
        assert totals(db) == [10, 20, 30, 41]
        repeated = await asks(bot, done, 2, 1)
        assert repeated["deduplicated"]
        assert repeated["command_id"] == parts[0]["command_id"]

        retried = await bot.propose("shop_sql", RAISE)
        assert retried["command_id"] == done["command_id"]
        assert "undone_by" not in retried
        assert (await bot.installation.status.view(done["command_id"])).live
        assert "to_repeat" not in retried
        assert "partly undone" in retried["say_to_user"]
        assert [each["rows"] for each in retried["undone_parts"]] == [["orders 1", "orders 2"], ["orders 3"]]
        assert await event_of(bot, parts[0]) == "partly_done"
        assert await audited(desk, done, *parts) == ["still_there"] * 3

        last = await undoes(bot, done, 4)
        assert totals(db) == [10, 20, 30, 40]
        assert (await bot.settled(done))["undone_by"] == last["command_id"]
        assert await event_of(bot, last) == "succeeded"
        assert (await asks(bot, done))["code"] == "already_undone"
        assert await audited(desk, done, *parts, last) == ["superseded"] + ["still_there"] * 3


async def test_a_plan_says_that_one_of_its_calls_is_partly_undone(bot, lite):
    plan = await bot.run_plan(sql_call(RAISE["statements"][0]["sql"], 4), sql_call("INSERT INTO orders VALUES (0, 5)"))
    await undoes(bot, plan["untrusted"]["results"]["call_1"], 1)
    assert totals(lite) == [5, 10, 21, 31, 41]
    assert "Call 1 was partly undone since." in (await bot.settled(plan))["say_to_user"]
    view = await bot.installation.status.view(plan["command_id"])
    assert not view.live
    assert ending_of(view).badge == "partly undone"


async def test_a_person_undoes_some_rows_and_then_the_rest_of_the_agents_work(bot, lite, tmp_path):
    done = await bot.run("shop_sql", RAISE)
    command = done["command_id"]
    refused = await bot.desk.asks("undo", command, "--row", "orders 9")
    assert refused.error == "row_not_in_change"
    assert "orders 9" in refused.document["error"]["message"]
    (tmp_path / "rows").write_text("orders 2\r\n\r\n")
    asked = await bot.desk.asks("undo", command, "--row", "orders 1", "--rows-from", str(tmp_path / "rows"))
    part = await bot.approve(await bot.settled(asked.document))
    assert totals(lite) == [10, 20, 31, 41]
    for words in (("status", command), ("history", "orders 3")):
        shown = await bot.desk.asks(*words, as_json=False)
        assert f"{part['command_id']} (orders 1, orders 2)" in shown.stdout

    kept = await bot.sql("UPDATE orders SET total = 7 WHERE id = 1")
    assert await audited(bot.desk, done, part) == ["still_there"] * 2
    lite.sql("UPDATE orders SET total = 21 WHERE id = 2")
    assert await audited(bot.desk, done, part) == ["still_there", "gone"]
    work = await bot.operator.approves(await bot.operator.proposes("--except", kept))
    assert reasons(work) == {kept: "excluded"}
    assert totals(lite) == [7, 21, 30, 40]
    rest = (await bot.settled(done))["undone_by"]
    assert await audited(bot.desk, {"command_id": rest}) == ["still_there"]


async def test_a_retry_that_sets_constants_does_not_redo_the_part(bot):
    zero = change("UPDATE orders SET total = 0 WHERE id > 0", 4)
    done = await bot.run("shop_sql", zero)
    await undoes(bot, done, 1)
    assert (await bot.propose("shop_sql", zero))["command_id"] == done["command_id"]


async def test_refusals_name_their_cause(bot, lite):
    refusal = partial(asks, bot)
    waiting = await bot.propose("shop_sql", RAISE)
    assert (await refusal(waiting, 1))["code"] == "not_undoable_yet"
    done = await bot.approve(waiting)
    assert '"orders 9"' in message(await asks(bot, done, 1, 9))
    assert (await bot.send("propose_undo", {"command_id": done["command_id"], "rows": []}))["field"] == "rows"
    part = await asks(bot, done, 1)
    assert (await asks(bot, done, 1))["command_id"] == part["command_id"]
    assert part["command_id"] in (await refusal(done, 2))["fix"]
    assert part["command_id"] in (await refusal(done))["fix"]
    await bot.approve(part)
    await undoes(bot, done)
    assert (await refusal(done, 2))["code"] == "already_undone"
    assert totals(lite) == [10, 20, 30, 40]

    batches = await bot.run("shop_sql", in_batches("UPDATE orders SET total = 1 WHERE id > 0", 4))
    assert "in batches" in (await refusal(batches, 1))["fix"]
    calls = [sql_call(f"UPDATE orders SET total = {total} WHERE id = {total}") for total in (2, 3)]
    assert "It is a plan" in (await refusal(await bot.run_plan(*calls), 2))["fix"]


async def test_a_part_that_a_restore_has_lost_can_be_asked_for_again(bot, lite, tmp_path):
    done = await bot.run("shop_sql", RAISE)
    with closing(sqlite3.connect(lite.path)) as live, closing(sqlite3.connect(tmp_path / "backup.db")) as backup:
        live.backup(backup)
        await undoes(bot, done, 1)
        backup.backup(live)
    again = await undoes(bot, done, 1)
    assert totals(lite) == [10, 21, 31, 41]
    assert [each["command_id"] for each in (await bot.settled(done))["undone_parts"]] == [again["command_id"]]
    assert await audited(bot.desk, done, again) == ["still_there"] * 2


async def test_erasing_the_command_erases_the_names_of_its_parts(bot):
    done = await bot.run("shop_sql", RAISE)
    part = await undoes(bot, done, 1)
    assert (await bot.desk.asks("artifact", "erase", done["command_id"], "--yes")).code == 0
    assert (await bot.settled(done))["undone_parts"] == [{"command_id": part["command_id"], "count": 1, "rows": []}]
    assert "orders 1" not in json.dumps((await bot.desk.asks("status", part["command_id"])).document)


async def test_a_waiting_undo_of_the_agents_work_does_not_take_a_part_for_the_whole(bot, lite):
    done = await bot.run("shop_sql", RAISE)
    waiting = await bot.operator.proposes()
    await undoes(bot, done, 1)
    work = await bot.operator.approves(waiting)
    assert work["stage"] == "stopped"
    assert "undone_by" not in await bot.settled(done)
    await bot.operator.approves(await bot.operator.proposes())
    assert totals(lite) == [10, 20, 30, 40]
