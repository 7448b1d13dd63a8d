"""A person's undo runs although the agent is revoked, and the agent stays locked out."""

import pytest

from execution.core.states import Blocker
from execution.store.access.authority import find_grant
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename
from tests.support.access.people import ask_for_undo, ended, enroll, finished_change, previewed, revoke, saga_when


async def revoke_all_access(team, status):
    grant = await team.at.store.read(lambda conn: find_grant(conn, status["command_id"]))
    names = {"agent": grant.sub, "client": grant.client_id, "decision": grant.decision_id, "token": grant.jti}
    for kind, name in names.items():
        await revoke(team, kind, name)


@pytest.mark.parametrize("as_plan", [False, True])
async def test_a_person_undoes_the_work_of_an_agent_that_stays_locked_out(team, as_plan):
    agent, change = await finished_change(team, as_plan=as_plan)
    await revoke_all_access(team, change)

    undo = await ask_for_undo(team, change, "ben")
    assert "revoked" not in text(await (await team.console("ann")).proposal(undo))
    assert await team.approve("ben", undo) == "own_undo"
    assert await team.approve("ann", undo) is None
    assert (await ended(team, undo)).ending == "completed"

    calls = {
        "propose_shop_sql": {"arguments": rename("y")},
        "query_command_status": undo,
        "propose_undo": {"command_id": change["command_id"]},
    }
    for tool, arguments in calls.items():
        assert (await agent.send(tool, arguments))["code"] == "revoked"
    repeat = await team.desk.asks("repeat", change["command_id"], "--operator", "olivia", "--reason", "again")
    assert repeat.code != 0
    assert (team.names()[0], team.names("crm")[0]) == ("a", "a")


async def test_a_revocation_stops_the_agents_own_undo_but_not_a_persons(team):
    agent, first = await finished_change(team)
    await team.add_rule("ben", "renames")
    second = await agent.propose("shop_sql", rename("y", row=2))
    await ended(team, second)
    own_undo = await agent.propose_undo(first)
    persons_undo = await ask_for_undo(team, second)

    assert (await revoke(team, "agent", "ann.codex"))["stopped"] == [own_undo["command_id"]]
    assert (await ended(team, own_undo)).ending == "revoked"
    assert team.names() == ["x", "y", "c"], "the rule approves no undo"

    for undo in (persons_undo, await ask_for_undo(team, first)):
        assert await team.approve("ben", undo) is None
        await ended(team, undo)
    assert team.names() == ["a", "b", "c"]


async def test_a_passkey_signs_the_request_in_the_console(team):
    _, change = await finished_change(team)
    await revoke(team, "agent", "ann.codex")
    phone = await enroll(team, "ben", "--add-device")
    await phone.logs_in()

    asked = await phone.undoes(await phone.get(f"/commands/{change['command_id']}"), change["command_id"])
    undo = await previewed(team, asked.json()["go"].rpartition("/")[2])
    assert await team.approve("ann", undo) is None
    await ended(team, undo)
    assert team.names()[0] == "a"


async def test_the_console_proposes_nothing_without_the_signature(team):
    _, change = await finished_change(team)
    ben = await team.console("ben")
    page = await ben.command(change)
    ben.key = None
    assert (await ben.undoes(page, change["command_id"])).json()["error"] == "bad_signature"
    assert len((await team.run("ls")).document["commands"]) == 1


async def test_the_refusal_under_a_freeze_leads_to_the_undo(team):
    _, change = await finished_change(team)
    command = ("undo", change["command_id"], "--operator", "olivia")
    await team.run("freeze", "on", "--all", "--reason", "incident", "--operator", "olivia")
    refused = await team.desk.asks(*command)
    assert refused.error == "frozen"
    assert refused.stdout.index("remit revoke agent ann.codex") < refused.stdout.index("remit freeze off")

    await revoke(team, "agent", "ann.codex")
    await revoke(team, "tenant", "acme")
    refused = await team.desk.asks(*command)
    assert refused.error == "revoked"
    assert "remit reinstate tenant acme" in refused.stdout
    assert "remit revoke" not in refused.stdout

    await team.run("reinstate", "tenant", "acme", "--operator", "olivia")
    await team.run("freeze", "off", "--operator", "olivia")
    undo = await ask_for_undo(team, change)
    assert await team.approve("ben", undo) is None
    await ended(team, undo)
    assert team.names()[0] == "a"


@pytest.mark.parametrize("stop", [("freeze", "on", "--all"), ("revoke", "tenant", "acme")], ids=["freeze", "tenant"])
async def test_a_freeze_or_a_revoked_tenant_holds_an_undo_that_was_already_proposed(team, stop):
    _, change = await finished_change(team)
    await revoke(team, "agent", "ann.codex")
    undo = await ask_for_undo(team, change)
    await team.run(*stop, "--reason", "incident", "--operator", "olivia")
    assert await team.approve("ben", undo) is None
    await saga_when(team, undo["command_id"], lambda saga: Blocker.HELD in saga.root.blocked_by)
    assert team.names()[0] == "x"
