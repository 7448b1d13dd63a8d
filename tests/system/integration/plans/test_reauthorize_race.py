"""`remit reauthorize` reports success although the plan moves on while it runs."""

import asyncio

from server.operations.history.lookup import saga_of
from server.operations.repair import reauthorize
from tests.system.integration.plans.conftest import items, planning


async def test_the_current_call_may_end_while_the_plan_is_reauthorized(shelf, monkeypatch):
    async def read_and_let_the_call_end(at, command_id):
        saga = await saga_of(at, command_id)
        if saga.root.object_id == "a":
            held.unlink()
            async with asyncio.timeout(60):
                while not (await saga_of(at, command_id)).root.is_terminal:  # noqa: ASYNC110 (waits for the worker)
                    await asyncio.sleep(0.02)
        return saga

    monkeypatch.setattr(reauthorize, "saga_of", read_and_let_the_call_end)
    async with planning(shelf.desk) as agent:
        held, status = shelf.fault("hold-add-a"), await agent.plan(*items("ab"))
        await shelf.desk.approve(status)
        await shelf.until(lambda: "add a" in shelf.effects())
        assert (await shelf.operator("reauthorize", status["command_id"]))["steps"] == ["call 2"]
        assert (await shelf.ended(status))["state"] == "SUCCESS"
