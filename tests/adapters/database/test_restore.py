"""After a restore of the journal, the marker and the rows tell which calls ran, and the others can still be stopped."""

import asyncio

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import arguments, numbers
from tests.server.setup.wrapping.profiled import until
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.wrapping.restores import (
    back_up,
    back_up_before_second_call,
    compared_calls,
    found_not_run,
    operator,
    propose_plan,
    reaches,
    restored,
    review_text,
    reviews,
    rule,
)

pytestmark = pytest.mark.slow
SCHEMA = f"""
CREATE TABLE account (id integer PRIMARY KEY, credit integer);
{numbers(6)} INSERT INTO account SELECT i, 0 FROM n;
"""


def add_credit(account):
    return arguments(f"UPDATE account SET credit = credit + 5 WHERE id = {account}")


async def test_calls_that_did_not_run_can_be_approved_rejected_or_cancelled(db, tmp_path):
    db.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk, "--open", "20") as agent:
        ran, wanted, unwanted, approved, edited = [await agent.propose(TOOL, add_credit(n)) for n in range(1, 6)]
        undo = await agent.propose_undo(await agent.run(TOOL, add_credit(6)))
    await desk.approve(approved)
    back_up(desk)
    await operator(desk, "cancel", approved["command_id"])
    async with connected(desk) as agent:
        assert (await agent.approve(ran))["state"] == "SUCCESS"
    db.sql("UPDATE account SET credit = 70 WHERE id = 5")

    async with restored(desk) as agent:
        await reaches(agent, ran, "SUCCESS")
        await until(lambda: desk.remit("review", "ls").document["reviews"])
        for status in (wanted, unwanted, approved, undo):
            await found_not_run(desk, status)
        assert list(await reviews(desk)) == [edited["command_id"]]
        assert await rule(desk, edited, "abandon") is None
        await operator(desk, "reject", unwanted["command_id"])
        await operator(desk, "cancel", approved["command_id"])
        await operator(desk, "freeze", "off")
        for status in (wanted, undo):
            await desk.approve(status)
            await reaches(agent, status, "SUCCESS")
        for status in (unwanted, approved, edited):
            await reaches(agent, status, "FAILED")
    assert [int(credit) for (credit,) in db.sql("SELECT credit FROM account ORDER BY id")] == [5, 5, 0, 0, 70, 0]


async def test_a_plan_whose_rows_have_changed_cannot_continue(db, tmp_path):
    db.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk, "--open", "20") as agent:
        updated = await propose_plan(agent, (TOOL, add_credit(1)), (TOOL, add_credit(2)))
        deleted = await propose_plan(agent, (TOOL, arguments("DELETE FROM account WHERE id = 3")))
        waiting = await propose_plan(agent, (TOOL, add_credit(4)), (TOOL, add_credit(5)))
        back_up(desk)
        for status in (updated, deleted):
            assert (await agent.approve(status))["state"] == "SUCCESS"

    async with restored(desk) as agent:
        await until(lambda: len(desk.remit("review", "ls").document["reviews"]) == 3)
        for status in (updated, deleted):
            assert await rule(desk, status, "continue") == "refused: state_changed"
            assert await rule(desk, status, "abandon") is None
            assert "calls may have run" in (await reaches(agent, status, "PARTLY_DONE"))["say_to_user"]
        assert await rule(desk, waiting, "continue") is None
        await operator(desk, "freeze", "off")
        await desk.approve(waiting)
        await reaches(agent, waiting, "SUCCESS")
    assert [int(credit) for (credit,) in db.sql("SELECT credit FROM account ORDER BY id")] == [5, 5, 5, 5, 0]


@on_all_databases
async def test_a_transfer_that_was_reversed_after_the_backup_cannot_continue(db, tmp_path, monkeypatch):
    db.sql("CREATE TABLE account (id integer PRIMARY KEY, credit integer); INSERT INTO account VALUES (1, 100), (2, 0)")
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    back_up_before_second_call(desk, monkeypatch)
    debit = arguments("UPDATE account SET credit = credit - 5 WHERE id = 1")
    async with connected(desk) as agent:
        status = await propose_plan(agent, (TOOL, debit), (TOOL, add_credit(2)))
        assert (await agent.approve(status))["state"] == "SUCCESS"
        assert (await agent.undo(status))["state"] == "SUCCESS"

    async with restored(desk) as agent:
        await operator(desk, "freeze", "off")
        await until(lambda: 1 in compared_calls(desk))
        assert "lists call 1 as done" in await review_text(desk, status)
        assert await rule(desk, status, "continue") == "refused: state_changed"
    assert [int(credit) for (credit,) in db.sql("SELECT credit FROM account ORDER BY id")] == [100, 0]
