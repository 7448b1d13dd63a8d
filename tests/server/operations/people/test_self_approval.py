"""On a shared server, nobody approves their own agent's change unless its system allows that."""

from tests.server.operations.people.conftest import URL, editing, in_both, rename, running_team


async def test_a_change_its_undo_and_its_repeat_each_need_a_colleague(team):
    agent = await team.agent("ann.codex")
    status = await agent.propose("shop_sql", rename("x"))
    assert "your approval" not in status["say_to_user"]
    assert await team.approve("ann", status) == "own_agent"
    assert await team.approve("ann", status, "--allow-similar") == "own_agent"
    assert (await team.run("rule", "ls")).document["rules"] == []
    (item,) = (await team.run("approve", "--many", "--show")).document["items"]
    key = str(team.desk.home / "operators/ann.pem")
    bulk = await team.desk.asks("approve", "--many", "--hash", item["content_hash"], "--operator-key", key)
    assert [each["code"] for each in bulk.document["refused"]] == ["own_agent"]
    assert team.names()[0] == "a"

    async def needs_ben(waiting, name):
        assert await team.approve("ann", waiting) == "own_agent"
        assert await team.approve("ben", waiting) is None
        assert (await agent.ended(waiting))["state"] == "SUCCESS"
        assert team.names()[0] == name

    await needs_ben(status, "x")
    await needs_ben(await agent.propose_undo(status), "a")
    repeat = await team.run("repeat", status["command_id"], "--reason", "again", "--operator", "olivia")
    await needs_ben(await agent.settled(repeat.document), "x")


async def test_the_signer_owns_an_agent_that_is_named_after_nobody_also_under_a_second_name(team):
    status = await (await team.agent("writer")).propose("shop_sql", rename("x"))
    assert await team.approve("olivia", status) == "own_agent"
    with editing(team.desk) as settings:
        settings["operator"]["ben"]["aliases"] = ["olivia"]
    assert await team.approve("ben", status) == "own_agent"


async def test_a_rule_approves_only_other_peoples_agents(team):
    await team.add_rule("ann", "routine")
    own = await (await team.agent("ann.codex")).propose("shop_sql", rename("x"))
    other = await (await team.agent("ben.codex")).propose("shop_sql", rename("y", 2))
    assert (own["state"], other["state"]) == ("AWAITING_APPROVAL", "SUCCESS")
    assert team.names() == ["a", "y", "c"]


async def test_a_plan_needs_self_approval_on_all_its_systems(team):
    agent = await team.agent("ann.codex")
    plan = await agent.plan(*in_both("x"))
    assert "your approval" not in plan["say_to_user"]
    assert (await team.desk.asks("people", "self-approval", "shop", "nope")).error == "unknown_system"
    await team.run("people", "self-approval", "shop")
    assert await team.approve("ann", plan) == "own_agent"
    await team.run("people", "self-approval", "crm")
    assert await team.approve("ann", plan) is None
    assert (await agent.ended(plan))["state"] == "SUCCESS"
    assert team.names()[0] == team.names("crm")[0] == "x"
    assert {view.person for view in await team.at.status.recent(team.at.tenant, None)} == {"ann"}
    undo = await agent.propose_undo(plan)
    assert await team.approve("ann", undo) is None
    assert (await agent.ended(undo))["state"] == "SUCCESS"


async def test_a_worker_refuses_a_recorded_self_approval(team):
    agent = await team.agent("ann.codex")
    await team.run("people", "self-approval", "shop", "crm")
    waiting = [await agent.propose("shop_sql", rename("x")), await agent.plan(*in_both("y", 2))]
    for status in waiting:
        await team.run("hold", status["command_id"], "--reason", "wait", "--operator", "olivia")
        assert await team.approve("ann", status) is None
    await team.run("people", "self-approval", "shop", "--off")
    for status in waiting:
        await team.run("resume", status["command_id"], "--operator", "olivia")
        assert (await agent.ended(status, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert team.names() == team.names("crm") == ["a", "b", "c"]


async def test_commands_from_before_the_home_was_shared_can_finish(tmp_path):
    async with running_team(tmp_path, shared=False) as team:
        agent = await team.agent("writer")
        single = await agent.propose("shop_sql", rename("x"))
        plan = await agent.plan(*in_both("y", 2))
        assert "your approval" in single["say_to_user"]
        with editing(team.desk) as settings:
            settings["team"] = {"url": URL}
        for status in (single, plan):
            assert await team.approve("olivia", status) is None
            assert (await agent.ended(status))["state"] == "SUCCESS"
        assert await team.approve("olivia", await agent.propose("shop_sql", rename("z", 3))) == "own_agent"
        assert team.names() == ["x", "y", "c"]
