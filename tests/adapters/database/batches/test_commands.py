"""Changes in batches through the real gateway, journal and worker: stopping them, and what runs beside them."""

import contextlib
import csv

import pytest

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from tests.adapters.database.batches.running import INCREMENT, in_batches, trigger
from tests.adapters.database.killing import AFTER_COMMIT, BEFORE_COMMIT, fault_at
from tests.adapters.database.writing import arguments
from tests.server.console.visitor import Visitor, text
from tests.support.connectors import call, message
from tests.support.database.batches import CHANGE, ROWS, SIZE, during_batch, operator, status_when, stock, total
from tests.support.database.batches import equal_batches as equal_batches
from tests.support.database.writes import TOOL, lose_connection

pytestmark = pytest.mark.slow


async def test_one_approval_covers_all_batches_and_a_retry_is_a_duplicate(db, tmp_path):
    async with stock(db, tmp_path) as agent:
        waiting = await agent.propose(TOOL, CHANGE)
        assert "It can be undone" in waiting["say_to_user"]
        page = " ".join((await agent.page(waiting)).split())
        assert "not atomic" in page
        assert "unless something has changed" not in page
        done = await agent.ended(await agent.approve(waiting))
        assert (done["state"], total(db)) == ("SUCCESS", ROWS)
        assert (await agent.propose(TOOL, CHANGE))["command_id"] == done["command_id"]
        assert ((await agent.ended(await agent.undo(done)))["state"], total(db)) == ("SUCCESS", 0)
        await operator(agent, "verify")


@pytest.mark.parametrize("number", [1, 3])
async def test_a_cancel_stops_a_change_and_its_undo_after_the_current_batch(lite, tmp_path, number):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, number):
            await operator(agent, "cancel", change["command_id"], "--reason", "wrong")
        stopped = await agent.ended(change)
        assert (stopped["state"], stopped["error_code"], total(lite)) == ("PARTLY_DONE", "cancelled", number * SIZE)
        assert f"{number * SIZE} of {ROWS} rows" in stopped["say_to_user"]
        assert (await agent.propose(TOOL, CHANGE))["command_id"] == change["command_id"]

        undo = await agent.propose_undo(stopped)
        async with during_batch(agent, undo, 1):
            await operator(agent, "cancel", undo["command_id"], "--reason", "not now")
        undo = await agent.ended(undo)
        if number > 1:
            assert (undo["state"], total(lite)) == ("PARTLY_DONE", (number - 1) * SIZE)
            original = await agent.ended(change)
            assert (original.get("undone_by"), undo["command_id"] in original["warnings"][0]) == (None, True)
            undo = await agent.ended(await agent.undo(stopped))
        assert (undo["state"], total(lite)) == ("SUCCESS", 0)


async def test_the_rest_of_a_stopped_change_is_proposed_under_the_same_request_id(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE, request_id="T-1")
        async with during_batch(agent, change, 1):
            await operator(agent, "cancel", change["command_id"], "--reason", "not now")
        assert "only the rest" in (await agent.ended(change))["fix"]
        remaining = arguments("UPDATE item SET n = n + 1 WHERE n = 0")
        remaining["statements"][0]["rows"] = ROWS - SIZE
        rest = await agent.propose(TOOL, remaining, request_id="T-1")
        assert "ran in part" in await agent.page(rest)
        assert ((await agent.approve(rest))["state"], total(lite)) == ("SUCCESS", ROWS)


@pytest.mark.parametrize("way", ["hold", "freeze"])
async def test_a_pause_takes_effect_after_the_current_batch(lite, tmp_path, way):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        pause, resume = [("hold", change["command_id"]), ("resume", change["command_id"])]
        if way == "freeze":
            pause, resume = [("freeze", "on"), ("freeze", "off")]
        async with during_batch(agent, change, 2):
            await operator(agent, *pause, "--reason", "busy")
        await status_when(agent, change, lambda now: now["state"] == "HELD" and f"{2 * SIZE} of" in now["say_to_user"])
        assert total(lite) == 2 * SIZE
        await operator(agent, *resume)
        assert ((await agent.ended(change))["state"], total(lite)) == ("SUCCESS", ROWS)


async def test_a_revocation_stops_the_change(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, 2):
            await operator(agent, "revoke", "agent", "writer", "--reason", "leaked")
        stopped = await status_when(agent, change, lambda now: now["done"])
        assert (stopped["state"], stopped["error_code"], total(lite)) == ("PARTLY_DONE", "revoked", 2 * SIZE)


@pytest.mark.parametrize(("row", "state", "done"), [(1, "FAILED", 0), (40, "PARTLY_DONE", 2 * SIZE)])
async def test_a_refused_batch_ends_the_command_with_its_cause(lite, tmp_path, row, state, done):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, in_batches("UPDATE item SET n = nullif(1, other)", ROWS))
        lite.sql(f"UPDATE item SET other = 1 WHERE id = {row}")
        ended = await agent.ended(await agent.approve(change))
        assert (ended["state"], ended["error_code"], total(lite)) == (state, "constraint_violated", done)
        assert "item.n" in message(ended)


@pytest.mark.parametrize("point", [BEFORE_COMMIT, AFTER_COMMIT])
async def test_a_cancel_counts_a_batch_whose_response_was_lost(db, tmp_path, point):
    async with stock(db, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        with contextlib.ExitStack() as faults:
            async with during_batch(agent, change, 2):
                await operator(agent, "cancel", change["command_id"], "--reason", "wrong")
                sprung = faults.enter_context(fault_at(point, lose_connection))
            stopped = await agent.ended(change)
        assert (sprung, stopped["state"], total(db)) == ([point], "PARTLY_DONE", 2 * SIZE)
        assert f"{2 * SIZE} of {ROWS} rows" in stopped["say_to_user"]


async def test_small_changes_pass_a_running_one_and_large_ones_keep_their_order(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, 2):
            doubling = await agent.propose(TOOL, in_batches("UPDATE item SET n = n * 2", ROWS))
            await agent.desk.approve(doubling)
            await status_when(agent, doubling, lambda now: now["state"] == "AWAITING_TURN")
            small = await agent.run(TOOL, arguments("UPDATE item SET note = 'x' WHERE id = 70"))
            assert (small["state"], total(lite)) == ("SUCCESS", SIZE)
        assert (await agent.ended(doubling))["state"] == "SUCCESS"
        assert lite.sql("SELECT DISTINCT n FROM item") == [(2,)]


async def test_a_plan_cannot_hold_it_and_its_agent_cannot_keep_a_part(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        plan = await agent.plan(call(TOOL, **CHANGE), call(TOOL, **arguments("DELETE FROM item WHERE id = 1")))
        assert (plan["state"], "batches_in_plan" in str(plan), total(lite)) == ("FAILED", True, 0)
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, 2):
            assert "A person can pause or cancel it" in str(await agent.propose_undo(change))
        assert ((await agent.ended(change))["state"], total(lite)) == ("SUCCESS", ROWS)


async def test_the_agent_the_terminal_and_the_console_show_progress_and_the_console_cancels(lite, tmp_path):
    async with stock(lite, tmp_path) as agent, open_installation(load_config(agent.desk.home)) as at:
        console = Visitor(console_app(at), f"http://remit.localhost:{at.config.settings.console.port}")
        await console.logs_in(key=load_operator_key(next(agent.desk.home.glob("operators/*.pem"))))
        change = await agent.propose(TOOL, CHANGE)
        path = f"/commands/{change['command_id']}"
        async with during_batch(agent, change, 3):
            status = await agent.send("query_command_status", {"command_id": change["command_id"]})
            assert status["progress"].pop("seconds_left") >= 0
            assert status["progress"] == {"done": 2 * SIZE, "total": ROWS, "unit": "rows"}
            page = await console.get(path)
            terminal = (await agent.desk.asks("status", change["command_id"], as_json=False)).stdout
            for shown in (status["say_to_user"], text(page), " ".join(terminal.split())):
                assert f"{2 * SIZE} of {ROWS} rows. About" in shown
            await console.does(page, "cancel", reason="wrong table")
        await agent.ended(change)
        assert total(lite) == 3 * SIZE
        page = text(await console.get(path))
        assert all(each in page for each in ("partly done", "Undo what ran", "wrong table", f"item {3 * SIZE}"))
        await console.leaves()


async def test_an_export_says_how_far_a_running_or_stopped_change_has_come(lite, tmp_path):
    async def exported():
        lines = (await agent.desk.asks("history", "--csv", as_json=False)).stdout.splitlines()
        return [row for row in csv.DictReader(lines) if row["event"] == "changed"][-1]

    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, 2):
            assert f"so far has changed {SIZE} of {ROWS} rows" in (await exported())["remark"]
            await operator(agent, "cancel", change["command_id"], "--reason", "wrong")
        await agent.ended(change)
        row = await exported()
        (approval,) = (await operator(agent, "approvals"))["approvals"]
    assert (row["outcome"], row["match"]) == (f"PARTLY_DONE: cancelled, after {total(lite)} of {ROWS} rows", "possible")
    assert (approval["decision"], approval["command_state"]) == ("approved", "PARTLY_DONE")


async def test_an_undo_is_repeated_until_every_row_is_back(lite, tmp_path):
    async with stock(lite, tmp_path) as agent, open_installation(load_config(agent.desk.home)) as at:
        console = Visitor(console_app(at), f"http://remit.localhost:{at.config.settings.console.port}")
        await console.logs_in(key=load_operator_key(next(agent.desk.home.glob("operators/*.pem"))))
        change = await agent.ended(await agent.approve(await agent.propose(TOOL, CHANGE)))
        for edited, state in ((ROWS, "FAILED"), (30, "SUCCESS"), (30, "FAILED"), (10, "SUCCESS"), (0, "SUCCESS")):
            lite.sql(f"UPDATE item SET n = CASE WHEN id <= {edited} THEN 2 ELSE 1 END WHERE n > 0")
            undo = await agent.ended(await agent.undo(change))
            assert (undo["state"], total(lite)) == (state, 2 * edited)
            assert ("partly undone" in (await agent.ended(change))["say_to_user"]) == (0 < edited < ROWS)
            page = await console.get(f"/commands/{change['command_id']}")
            assert (f"/undo/{change['command_id']}" in page.text) == (edited > 0)
        await console.leaves()
        assert (await agent.propose_undo(change))["command_id"] == undo["command_id"]
        await operator(agent, "verify")
        await operator(agent, "audit")


async def test_the_agent_and_the_approver_learn_of_a_retry_with_another_count(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        first = await agent.ended(await agent.approve(await agent.propose(TOOL, CHANGE)))
        lite.sql("INSERT INTO item VALUES (1000, 0, 0, NULL)")
        retry = await agent.propose(TOOL, in_batches(INCREMENT, ROWS + 1) | {"title": "Once more"})
        for shown in (" ".join(retry["warnings"]), await agent.page(retry)):
            assert "already run" in shown
            assert first["command_id"] in shown
        assert total(lite) == ROWS


async def test_an_undo_that_a_new_trigger_has_stopped_can_be_approved_with_it(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        done = await agent.ended(await agent.approve(await agent.propose(TOOL, CHANGE)))
        unaware = await agent.propose_undo(done)
        lite.sql(trigger(lite, "noted", "UPDATE OF n ON item", "UPDATE item SET other = 1 WHERE id = 1"))
        stopped = await agent.ended(await agent.approve(unaware))
        assert (stopped["state"], total(lite)) == ("FAILED", ROWS)
        again = await agent.propose_undo(done)
        assert "noted" in await agent.page(again)
        assert ((await agent.ended(await agent.approve(again)))["state"], total(lite)) == ("SUCCESS", 0)
