"""An agent withdraws its own proposal or plan before it is approved."""

import pytest

from execution.admission._withdrawals import Withdrawals
from execution.proposal import IntakeRefused
from server.app import open_installation
from server.configuration.loader import load_config
from tests.integration.plans.conftest import items, planning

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


async def test_an_approval_that_commits_during_the_withdrawal_wins(shelf):
    async with planning(shelf.desk) as agent, open_installation(load_config(shelf.desk.home)) as at:
        waiting = await propose_item(agent, "a")
        held = shelf.fault("hold-add-a")

        class ApprovingFirst:
            read = at.store.read

            async def commit(self, unit):
                await shelf.desk.approve(waiting)
                await at.store.commit(unit)

        owner = (await at.status.view(waiting["command_id"])).principal
        with pytest.raises(IntakeRefused, match="not_undoable_yet"):
            await Withdrawals(ApprovingFirst(), at.clock).withdraw(waiting["command_id"], owner)
        held.unlink()
        assert (await agent.ended(waiting))["state"] == "SUCCESS"
    assert shelf.effects() == ["add a"]


async def test_a_running_plan_is_not_withdrawn_even_after_its_approval_was(shelf):
    async with planning(shelf.desk) as agent, shelf.holding(agent, *items("ab"), at="a") as running:
        assert (await withdraw(agent, running))["code"] == "not_undoable_yet"
        await shelf.operator("unapprove", running["command_id"], "--reason", "Wait")
        assert (await withdraw(agent, running))["code"] == "not_undoable_yet"
