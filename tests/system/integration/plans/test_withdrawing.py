"""An agent withdraws its own proposal before it has begun, or stops its own plan between calls."""

import pytest

from execution.admission.withdrawals import Withdrawals
from execution.proposal import IntakeRefused
from server.app import open_installation
from server.configuration.loader import load_config
from tests.system.integration.plans.conftest import call, items, planning

pytestmark = pytest.mark.slow


async def propose_item(agent, name):
    return await agent.settled(await agent.send("propose_item", {"name": name, "wait_seconds": 20}))


async def withdraw(agent, status):
    return await agent.send("propose_undo", {"command_id": status["command_id"], "wait_seconds": 20})


async def test_a_waiting_call_plan_or_undo_is_withdrawn_and_can_no_longer_be_approved(shelf):
    async with planning(shelf.desk) as agent:
        done = await agent.run_plan(*items("d"))
        undo = await agent.settled(await withdraw(agent, done))
        for waiting in (await propose_item(agent, "a"), await agent.plan(*items("bc")), undo):
            assert waiting["state"] == "AWAITING_APPROVAL"
            for _ in range(2):
                status = await withdraw(agent, waiting)
                assert (status["command_id"], status["error_code"]) == (waiting["command_id"], "withdrawn_by_agent")
                assert (status["done"], status["next_action"]) == (True, "stop")
                assert "withdrawn by the agent" in status["say_to_user"]
            assert (await shelf.desk.asks("approve", waiting["command_id"], "--show")).code != 0
        assert (await agent.settled(await withdraw(agent, done)))["state"] == "AWAITING_APPROVAL"
    assert shelf.effects() == ["add d"]


async def test_a_withdrawn_call_can_be_proposed_again_unless_it_had_run_before(shelf):
    async with planning(shelf.desk) as agent:
        await withdraw(agent, await propose_item(agent, "a"))
        await shelf.desk.approve(again := await propose_item(agent, "a"))
        await agent.settled(again)
        repeat = await agent.settled(await agent.send("propose_item", {"name": "a", "repeat_of": again["command_id"]}))
        await withdraw(agent, repeat)
        assert (await propose_item(agent, "a"))["command_id"] == repeat["command_id"]

        await withdraw(agent, await agent.plan(*items("bc")))
        await agent.run_plan(*items("bc"))
    assert shelf.effects() == ["add a", "add b", "add c"]


async def test_another_agent_cannot_withdraw_it(shelf):
    async with planning(shelf.desk) as agent, open_installation(load_config(shelf.desk.home)) as at:
        waiting = await propose_item(agent, "a")
        with pytest.raises(IntakeRefused, match="not_undoable_yet"):
            await Withdrawals(at.store, at.clock).withdraw(waiting["command_id"], "agent:other")
        await shelf.desk.approve(waiting)
        assert (await agent.settled(waiting))["state"] == "SUCCESS"


async def test_a_write_that_begins_during_the_withdrawal_wins(shelf):
    async with planning(shelf.desk) as agent, open_installation(load_config(shelf.desk.home)) as at:
        waiting = await propose_item(agent, "a")
        held = shelf.fault("hold-add-a")

        class WritingFirst:
            read = at.store.read

            async def commit(self, unit):
                await shelf.desk.approve(waiting)
                await shelf.until(shelf.effects)
                await at.store.commit(unit)

        owner = (await at.status.view(waiting["command_id"])).principal
        with pytest.raises(IntakeRefused, match="not_undoable_yet"):
            await Withdrawals(WritingFirst(), at.clock).withdraw(waiting["command_id"], owner)
        held.unlink()
        assert (await agent.ended(waiting))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a"]


async def stop(agent, status, **options):
    return await agent.send("propose_undo", {"command_id": status["command_id"], "wait_seconds": 0, **options})


async def test_a_stopped_plan_finishes_its_running_call_and_is_rolled_back(shelf):
    async with planning(shelf.desk) as agent, open_installation(load_config(shelf.desk.home)) as at:
        async with shelf.holding(agent, *items("abc"), at="b") as running:
            with pytest.raises(IntakeRefused, match="not_undoable_yet"):
                await Withdrawals(at.store, at.clock).withdraw(running["command_id"], "agent:other")
            stopping = await stop(agent, running)
            assert (stopping["done"], stopping["calls"]) == (False, {"DONE": "1", "RUNNING": "2", "NOT_RUN": "3"})
            assert "still finishes" in stopping["note"]
        ended = await agent.ended(running)
        assert (ended["error_code"], ended["calls"]) == ("withdrawn_by_agent", {"UNDONE": "1-2", "NOT_RUN": "3"})
        assert "The agent stopped it. Calls 1-2 were undone. Call 3 did not run." in ended["say_to_user"]
        assert (await stop(agent, running))["calls"] == ended["calls"]
    assert shelf.effects() == ["add a", "add b", "remove b", "remove a"]


async def test_a_plan_whose_last_call_was_sent_completes(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, *items("ab"), at="b") as running:
            await stop(agent, running)
        ended = await agent.ended(running)
        assert (ended["state"], ended["calls"], "error_code" in ended) == ("SUCCESS", {"DONE": "1-2"}, False)
    assert shelf.effects() == ["add a", "add b"]


async def test_a_plan_that_asks_again_says_why_and_can_be_stopped_after_its_point_of_no_return(shelf):
    async with planning(shelf.desk) as agent:
        async with shelf.holding(agent, call("mail", name="m"), *items("abc"), at="a") as running:
            await shelf.operator("unapprove", running["command_id"], "--reason", "Wait")
        paused = await agent.ended(running, or_state="AWAITING_APPROVAL")
        assert "does not cover this call: the plan's approval was withdrawn" in paused["say_to_user"]
        ended = await withdraw(agent, running)
        assert (ended["state"], ended["calls"]) == ("PARTLY_DONE", {"DONE": "1-2", "NOT_RUN": "3-4"})
        assert "The agent stopped it. Calls 1-2 ran and stay." in ended["say_to_user"]
    assert shelf.effects() == ["send m", "add a"]
