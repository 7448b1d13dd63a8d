"""A proposal carries its agent's reason to the approver and to the exports."""

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import in_both, rename

REASON = "<b>Zoë</b> asked in https://tickets.example/4711"
CALLS = {"propose_shop_sql": {"arguments": rename("x")}, "propose_plan": {"title": "Rename", "calls": in_both("x")}}


@pytest.mark.parametrize("tool", CALLS)
async def test_it_is_shown_signed_exported_and_erased_and_a_retry_may_reword_it(team, tool):
    agent = await team.agent("ann.codex")
    status = await agent.settled(await agent.send(tool, CALLS[tool] | {"reason": REASON}))
    command_id = status["command_id"]
    for reworded in ({}, {"reason": "Other words"}, {"reason": None}):
        assert (await agent.send(tool, CALLS[tool] | reworded))["command_id"] == command_id

    page = await (await team.console("ben")).proposal(status)
    assert REASON in text(page)
    assert "<b>Zo" not in page.text
    assert (await team.run("approve", command_id, "--show")).document["subject"]["agent_reason"] == REASON
    assert REASON in (await team.run("approve", command_id, "--show", as_json=False)).stdout

    assert await team.approve("ben", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"
    assert (await team.run("approvals")).document["approvals"][0]["reason"] == REASON
    assert REASON in (await team.run("history", "--csv", as_json=False)).stdout

    await team.run("artifact", "erase", command_id, "--reason", "asked", "--yes", "--operator", "olivia")
    assert (await team.run("approvals")).document["approvals"][0]["reason"] is None
    assert "tickets.example" not in repr(await team.at.status.saga(command_id))


async def test_a_reason_that_is_no_short_text_is_refused(team):
    agent = await team.agent("ann.codex")
    for reason in ("x" * 501, ["why"], 7):
        refusal = await agent.send("propose_shop_sql", {"arguments": rename("x"), "reason": reason})
        assert (refusal["code"], refusal["field"]) == ("invalid_argument", "reason")
