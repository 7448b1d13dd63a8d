"""Nobody permits a write that they asked for, whether as its repeater, its agent's signer or a review's ruler."""

from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import editing, in_both, rename, running_team
from tests.support.access.people import finished_change


async def test_whoever_repeats_a_colleagues_change_cannot_approve_the_repeat(team):
    with editing(team.desk) as settings:
        settings["operator"]["ben"]["roles"] = ["approve", "repair"]
        settings["operator"]["carla"]["intents"] = ["shop", "crm"]
    agent, status = await finished_change(team)
    undo = await agent.propose_undo(status)
    assert await team.approve("ben", undo) is None
    await agent.ended(undo)
    repeat = await agent.settled((await team.run("repeat", status["command_id"], "--operator", "ben")).document)
    assert await team.approve("ben", repeat) == "own_repeat"
    assert await team.approve("ann", repeat) == "own_agent"
    assert "You asked for this repeat" in text(await (await team.console("ben")).proposal(repeat))
    assert team.names()[0] == "a"
    assert await team.approve("carla", repeat) is None
    await agent.ended(repeat)
    assert team.names()[0] == "x"


async def test_whoever_signed_a_colleagues_agent_cannot_approve_until_the_colleague_confirms_it(team):
    agent = await team.agent("helper")
    waiting = [await agent.propose("shop_sql", rename("x")), await agent.plan(*in_both("y", 2))]
    for status in waiting:
        assert await team.approve("olivia", status) == "signed_access"
    await team.add_rule("olivia", "routine")
    assert (await agent.propose("shop_sql", rename("z", 3)))["state"] == "AWAITING_APPROVAL"
    olivia, dan = await team.console("olivia"), await team.console("dan")
    path = f"/approvals/{waiting[0]['command_id']}/agent"
    assert "until dan confirms" in text(await olivia.proposal(waiting[0]))
    assert path not in [form.action for form in forms(await olivia.proposal(waiting[0]))]
    token = forms(await olivia.get("/passkeys"))[-1].fields
    assert (await olivia.post(path, token)).json()["error"] == "not_your_agent"
    assert team.names() == ["a", "b", "c"]

    assert (await dan.submit(await dan.proposal(waiting[0]), path)).status_code == 200
    for status in waiting:
        assert await team.approve("olivia", status) is None
        await agent.ended(status)
    assert team.names() == ["x", "y", "c"]
    other_access = await (await team.agent("helper")).propose("crm_sql", rename("w"))
    assert await team.approve("olivia", other_access) == "signed_access"


async def test_an_approver_can_ask_for_an_undo_on_the_command_line_as_in_the_console(team):
    agent, status = await finished_change(team)
    for name in ("carla", "dan"):
        refused = await team.desk.asks("undo", status["command_id"], "--operator", name)
        assert refused.code == 4
    undo = await agent.settled((await team.run("undo", status["command_id"], "--operator", "ben")).document)
    assert await team.approve("ann", undo) is None
    await agent.ended(undo)
    assert team.names()[0] == "a"


async def test_someone_who_works_alone_approves_undoes_and_repeats(tmp_path):
    async with running_team(tmp_path, shared=False) as team:
        agent = await team.agent("ann.codex")
        first = status = await agent.propose("shop_sql", rename("x"))
        for verb, name in (("undo", "x"), ("repeat", "a"), (None, "x")):
            assert await team.approve("olivia", status) is None
            await agent.ended(status)
            assert team.names()[0] == name
            if verb:
                status = await agent.settled(
                    (await team.run(verb, first["command_id"], "--operator", "olivia")).document
                )
