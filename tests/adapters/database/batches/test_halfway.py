"""What operators' other commands do with a change that has made only some of its batches."""

import pytest

from tests.support.conditions import shown_to_people
from tests.support.database.batches import CHANGE, ROWS, SIZE, during_batch, operator, status_when, stock, total
from tests.support.database.batches import equal_batches as equal_batches
from tests.support.database.writes import TOOL

pytestmark = pytest.mark.slow
DONE = 2 * SIZE


async def held_halfway(agent):
    change = await agent.propose(TOOL, CHANGE)
    async with during_batch(agent, change, 2):
        await operator(agent, "hold", change["command_id"], "--reason", "busy")
    await status_when(agent, change, lambda now: now["progress"]["done"] == DONE)
    return change


async def test_reject_and_unwrap_do_not_take_it_for_a_command_that_has_not_run(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await held_halfway(agent)
        rejected = await agent.desk.asks("reject", change["command_id"], "--reason", "no")
        assert "too_late" in rejected.stdout
        assert "remit cancel" in rejected.stdout
        assert "commands_unfinished" in (await agent.desk.asks("unwrap", "shop", "--yes")).stdout
        await operator(agent, "resume", change["command_id"])
        assert ((await agent.ended(change))["state"], total(lite)) == ("SUCCESS", ROWS)


@pytest.mark.parametrize("approves", [True, False])
async def test_a_new_approval_request_says_what_has_already_run(lite, tmp_path, approves):
    async with stock(lite, tmp_path) as agent:
        change = await held_halfway(agent)
        await operator(agent, "unapprove", change["command_id"])
        await operator(agent, "resume", change["command_id"])
        waiting = await status_when(agent, change, lambda now: now["state"] == "AWAITING_APPROVAL" and now["approval"])
        assert f"already done {DONE} of {ROWS} rows" in await agent.page(waiting)
        if approves:
            await agent.desk.approve(waiting)
        else:
            await operator(agent, "reject", change["command_id"], "--reason", "no")
        expected = ("SUCCESS", ROWS) if approves else ("PARTLY_DONE", DONE)
        assert ((await agent.ended(change))["state"], total(lite)) == expected
        await operator(agent, "verify")
        await operator(agent, "audit")


@pytest.mark.parametrize("number", [2, ROWS // SIZE])
async def test_an_approval_that_is_withdrawn_during_a_batch_opens_no_review(lite, tmp_path, number):
    async with stock(lite, tmp_path) as agent:
        change = await agent.propose(TOOL, CHANGE)
        async with during_batch(agent, change, number):
            assert (await operator(agent, "unapprove", change["command_id"]))["asked_anew"]
        stopped = await status_when(agent, change, lambda now: now["done"] or now["state"] == "AWAITING_APPROVAL")
        assert total(lite) == number * SIZE
        if not stopped["done"]:
            await status_when(agent, change, lambda now: now["approval"]["state"] == "PENDING")
            await agent.desk.approve(stopped)
        assert ((await agent.ended(change))["state"], total(lite)) == ("SUCCESS", ROWS)
        assert (await operator(agent, "review", "ls"))["reviews"] == []
        await operator(agent, "verify")
        await operator(agent, "audit")


async def test_a_revocation_does_not_promise_a_rollback(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await held_halfway(agent)
        revoked = await agent.desk.asks("revoke", "agent", "writer", "--reason", "leaked", as_json=False)
        assert "1 command will stop after the current batch" in " ".join(revoked.stdout.split())
        stopped = await status_when(agent, change, lambda now: now["done"])
        assert (stopped["state"], total(lite)) == ("PARTLY_DONE", DONE)


async def test_batches_that_fail_halfway_are_announced_with_their_status(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await held_halfway(agent)
        lite.sql("CREATE TRIGGER closed BEFORE UPDATE ON item BEGIN SELECT RAISE(ABORT, 'closed'); END")
        await operator(agent, "resume", change["command_id"])
        assert ((await agent.ended(change))["state"], total(lite)) == ("PARTLY_DONE", DONE)
        _, alerts, _ = await shown_to_people(agent.desk)
    (line,) = alerts["commands.failed"].lines
    assert f"{change['command_id']} stopped after {DONE} of {ROWS} rows" in line


async def test_batches_that_skip_rows_are_announced_with_their_status(lite, tmp_path):
    async with stock(lite, tmp_path) as agent:
        change = await held_halfway(agent)
        lite.sql(f"DELETE FROM item WHERE id > {ROWS - 3}")
        await operator(agent, "resume", change["command_id"])
        status = await agent.ended(change)
        _, alerts, _ = await shown_to_people(agent.desk)
    assert total(lite) == ROWS - 3
    (line,) = alerts["commands.failed"].lines
    shortfall = f"did not update 3 of the {ROWS} chosen rows"
    assert shortfall in status["say_to_user"]
    assert f"{change['command_id']} {shortfall}" in line
