"""An undo on a shared server needs two people: one who asks for it, and another who approves it."""

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import running_team
from tests.support.access.people import due_alerts, finished_change


async def ask_for_undo(console, agent, status):
    asked = await console.undoes(await console.command(status), status["command_id"])
    return await agent.settled({"command_id": asked.json()["go"].rpartition("/")[2]})


@pytest.mark.parametrize("as_plan", [False, True])
async def test_whoever_asks_for_an_undo_can_withdraw_it_but_not_approve_it(team, as_plan):
    agent, status = await finished_change(team, as_plan=as_plan)
    ann, ben = await team.console("ann"), await team.console("ben")
    assert "Person ann" in text(await ben.command(status))
    undo = await ask_for_undo(ben, agent, status)
    assert await team.approve("ben", undo) == "own_undo"
    (alert,) = await due_alerts(team, "questions.open")
    assert "for ann.codex, requested by ben" in alert.lines[0]
    page = await ben.proposal(undo)
    assert "Undo requested by ben (you) Original change by ann" in text(page)
    assert "You asked for this undo, so someone else must approve it. Ask ann or olivia." in text(page)
    assert "wait for a colleague" in text(await ben.get("/"))
    await ben.submit(page, f"/withdrawals/{undo['command_id']}")
    await agent.ended(undo)
    assert team.names()[0] == "x"

    undo = await ask_for_undo(ben, agent, status)
    assert "ben for ann.codex" in text(await ann.get("/"))
    await ann.approves(undo)
    assert (await agent.ended(undo))["state"] == "SUCCESS"
    assert (team.names()[0], team.names("crm")[0]) == ("a", "a")
    rows = (await team.run("approvals")).document["approvals"]
    assert {(row["by"], row["person"]) for row in rows} == {("operator:ben", "ann"), ("operator:ann", "ben")}


async def test_the_command_line_names_the_approvers_until_self_approval_is_allowed(team):
    agent, status = await finished_change(team)
    command = ("undo", status["command_id"], "--operator", "olivia")
    undo = await agent.settled((await team.run(*command)).document)
    assert "Ask ann or ben" in (await team.run(*command, as_json=False)).stdout
    _, request = await team.at.operations().pending(undo["command_id"])
    key = str(team.desk.home / "operators/olivia.pem")
    refused = await team.desk.asks("approve", undo["command_id"], "--hash", request.content_hash, "--operator-key", key)
    assert (refused.error, "Ask ann or ben" in refused.stdout) == ("own_undo", True)
    await team.run("people", "self-approval", "shop")
    assert "To approve it" in (await team.run(*command, as_json=False)).stdout
    assert await team.approve("olivia", undo) is None
    await agent.ended(undo)
    assert team.names()[0] == "a"


async def test_one_person_asks_and_approves_in_an_unshared_home(tmp_path):
    async with running_team(tmp_path, shared=False) as team:
        agent, status = await finished_change(team)
        undo = await agent.settled((await team.run("undo", status["command_id"], "--operator", "olivia")).document)
        assert await team.approve("olivia", undo) is None
        await agent.ended(undo)
        assert team.names()[0] == "a"
