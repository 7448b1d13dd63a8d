"""Saved rows last as long as an undo needs them and no longer, and finished calls leave the journal."""

import contextlib
import sqlite3

import pytest

from server.intents.ports import build_adapters
from server.jobs.journal.saved_values import clear_expired_copies
from tests.support.connectors import call
from tests.support.sampling import sampled
from tests.system.integration.expiry.conftest import GROW_SHELF, RAISE_PRICE


async def copies_after_clearing(laptop):
    async with laptop.opened() as at, contextlib.aclosing(build_adapters(at)) as adapters:
        await clear_expired_copies(at, adapters.ports)
    return laptop.sql(f"SELECT count(payload) FROM {laptop.marker_table}")[0][0]


def content_bytes(laptop):
    with contextlib.closing(sqlite3.connect(laptop.desk.home / "remit.db")) as journal:
        return journal.execute("SELECT sum(length(content)) FROM artifacts").fetchone()[0]


@pytest.mark.parametrize("kind", sampled(["plan"], full=["call", "plan"]))
async def test_a_waiting_undo_keeps_its_rows_and_the_others_expire(laptop, kind):
    async with laptop.running() as agent:
        if kind == "plan":
            done = await agent.run_plan(call("shop_sql", **RAISE_PRICE))
        else:
            done = await agent.run("shop_sql", RAISE_PRICE)
        other = await agent.run("shop_sql", GROW_SHELF)
    laptop.pass_days(29.5)
    await laptop.renew_access()
    async with laptop.running() as agent:
        undo = await agent.propose_undo(done)
    laptop.pass_days(2.5)
    async with laptop.running() as agent:
        late = await agent.propose_undo(other)
        assert (late["code"], "30 days" in late["fix"]) == ("not_undoable", True)
        assert await copies_after_clearing(laptop) > 0
        await laptop.remit("archive", "--older-than", "7d")
        assert (await agent.approve(undo))["state"] == "SUCCESS"
    assert laptop.values() == (100, 11)
    laptop.pass_days(32)
    assert await copies_after_clearing(laptop) == 0


async def test_archived_calls_are_recognized_on_a_retry_and_can_be_restored(laptop):
    async with laptop.running() as agent:
        single = await agent.run("shop_sql", RAISE_PRICE)
        plan = await agent.run_plan(call("shop_sql", **GROW_SHELF))
    laptop.pass_days(10)
    async with laptop.running() as agent:
        await agent.propose("shop_sql", {"title": "Newest", "statements": [{"sql": "DELETE FROM none", "rows": 1}]})
        before = content_bytes(laptop)
        assert (await laptop.desk.asks("archive", "--older-than", "7d")).document["commands"] == 3
        assert content_bytes(laptop) < before / 4
        assert (await agent.propose("shop_sql", RAISE_PRICE))["command_id"] == single["command_id"]
        assert (await agent.plan(call("shop_sql", **GROW_SHELF)))["command_id"] == plan["command_id"]
        assert laptop.values() == (101, 11)
        for words in (["verify"], ["audit"], ["ls"], ["status", plan["command_id"]], ["journal", single["command_id"]]):
            await laptop.remit(*words)

        assert "remit archive restore" in (await agent.propose_undo(single))["fix"]
        await laptop.remit("archive", "restore", single["command_id"])
        assert (await agent.undo(single))["state"] == "SUCCESS"
    assert laptop.values() == (100, 11)
