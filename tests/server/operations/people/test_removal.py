"""`remit people remove` ends everything that acts for a person, while the server keeps running."""

import sqlite3
from contextlib import closing

import pytest

from execution.store import schema
from execution.store.errors import StoreError
from server.operations.people import removal
from tests.server.operations.people.conftest import PEOPLE, editing, in_both, rename
from tests.support.access.people import ended
from tests.support.connectors import call
from tests.system.integration.world import eventually

QUERY = "SELECT name FROM customer"


async def test_removal_ends_everything_and_adding_the_name_again_revives_nothing(team):
    own, alias, bens = [await team.agent(name) for name in ("ann.codex", "nightly", "ben.codex")]
    waiting = [await own.propose("shop_sql", rename("x")), await alias.plan(*in_both("y", 2))]
    approved = await bens.propose("crm_sql", rename("z", 3))
    await team.run("hold", approved["command_id"], "--reason", "wait", "--operator", "olivia")
    assert await team.approve("ann", approved) is None
    await team.add_rule("ann", "by-ann")
    await team.add_rule("ben", "for-ann", "--agent", "ann.codex")
    await team.add_rule("ben", "by-ben")
    await team.run("people", "invite", "ann", "--add-device")
    console = await team.console("ann")
    decision_id = (await team.at.status.view(waiting[0]["command_id"])).decision_id

    assert (await team.run("people", "remove", "ann")).document["ended"] == {
        "account": True,
        "invitation": True,
        "agents": ["ann.codex", "nightly"],
        "rules": ["by-ann", "for-ann"],
        "proposals": [each["command_id"] for each in waiting],
        "running": [],
        "approvals": [approved["command_id"]],
        "unsigned_agents": [],
        "invited": [],
    }
    await team.run("resume", approved["command_id"], "--operator", "olivia")
    assert (await bens.ended(approved, or_state="AWAITING_APPROVAL"))["state"] == "AWAITING_APPROVAL"
    assert await team.approve("ann", approved) == "unknown_operator"
    assert (await console.get("/")).status_code == 303
    assert not any((await team.run("people", "remove", "ann")).document["ended"].values())

    with editing(team.desk) as settings:
        settings["operator"]["ann"] = {"key": team.desk.staffed("ann"), **PEOPLE["ann"]}
    for agent in (own, alias):
        assert (await agent.read("shop_sql", sql=QUERY))["code"] == "revoked"
        assert (await agent.propose("shop_sql", rename("w")))["code"] == "revoked"
    renewal = ("--agent", "ann.codex", "--access", decision_id, "--operator", "olivia")
    assert (await team.desk.asks("token", "issue", *renewal)).error == "decision_closed"
    assert [each["name"] for each in (await team.run("rule", "ls")).document["rules"]] == ["by-ben"]
    assert "code" not in await (await team.agent("ann.codex")).read("shop_sql", sql=QUERY)
    assert team.names() == team.names("crm") == ["a", "b", "c"]
    await team.run("verify")


async def test_removal_stops_a_running_plan_before_its_next_call(team):
    agent = await team.agent("ann.codex")
    plan = await agent.plan(*in_both("x"), call("shop_sql", **rename("y", 2)))

    async def has_started():
        return team.names()[0] == "x"

    async def has_stopped():
        return (await team.at.status.view(plan["command_id"])).done

    with closing(sqlite3.connect(team.desk.home.parent / "crm.db")) as crm:
        crm.execute("BEGIN IMMEDIATE")  # delays the second call
        assert await team.approve("ben", plan) is None
        await eventually(has_started, "the first call")
        assert (await team.run("people", "remove", "ann")).document["ended"]["proposals"] == [plan["command_id"]]
    await eventually(has_stopped, "the end of the plan")
    assert (await team.at.status.view(plan["command_id"])).ending == "cancelled"
    assert team.names()[1] == "b"


async def test_a_colleague_can_undo_a_removed_persons_change(team):
    agent = await team.agent("ann.codex")
    status = await agent.propose("shop_sql", rename("x"))
    await team.approve("ben", status)
    await agent.ended(status)
    assert (await team.run("people", "remove", "ann")).document["ended"]["agents"] == ["ann.codex"]
    undo = (await team.run("undo", status["command_id"], "--operator", "olivia")).document
    assert (await team.run("people", "remove", "ann")).document["ended"]["proposals"] == []
    await team.desk.asks("watch", undo["command_id"])
    assert await team.approve("ben", undo) is None
    await ended(team, undo)
    assert team.names()[0] == "a"


@pytest.mark.parametrize("step", ["_revoke_rules", "_cancel", "remove_account"])
async def test_an_interrupted_removal_is_finished_by_the_next(team, monkeypatch, step):
    agent = await team.agent("nightly")
    status = await agent.propose("shop_sql", rename("x"))

    def fail(*_):
        raise StoreError("interrupted")

    with monkeypatch.context() as patch:
        patch.setattr(removal, step, fail)
        assert (await team.desk.asks("people", "remove", "ann")).code != 0
    assert (await team.run("people", "remove", "ann")).document["ended"]["account"]
    assert (await team.at.status.view(status["command_id"])).ending == "cancelled"
    assert (await agent.read("shop_sql", sql=QUERY))["code"] == "revoked"


async def test_a_refused_removal_ends_nothing(team):
    agent = await team.agent("writer")
    for name, code in (("olivia", "operator_needed"), ("nobody", "unknown_operator"), ("../ann", "usage")):
        assert (await team.desk.asks("people", "remove", name)).error == code
    assert "code" not in await agent.read("shop_sql", sql=QUERY)


async def test_an_agent_is_refused_only_while_its_person_has_no_role(team):
    agent = await team.agent("ann.codex")
    for roles, code in (([], "revoked"), (["approve"], None)):
        with editing(team.desk) as settings:
            settings["operator"]["ann"]["roles"] = roles
        assert (await agent.read("shop_sql", sql=QUERY)).get("code") == code


async def test_removing_an_administrator_names_the_access_that_they_signed_for_others(team):
    agent = await team.agent("ann.codex")
    status = await agent.propose("shop_sql", rename("x"))
    with editing(team.desk) as settings:
        settings["operator"]["ben"]["roles"] = ["issue", "approve"]
    ended = (await team.run("people", "remove", "olivia")).document["ended"]
    assert (ended["agents"], ended["unsigned_agents"], ended["proposals"]) == (["writer"], ["ann.codex"], [])
    assert (await agent.send("query_command_status", {}))["code"] == "decision_closed"
    assert await team.approve("ben", status) is None

    async def has_succeeded():
        return (await team.at.status.view(status["command_id"])).state == "SUCCESS"

    await eventually(has_succeeded, "SUCCESS")


async def test_an_agent_whose_decision_is_not_in_the_journal_is_revoked_by_name(team):
    agent, other = await team.agent("nightly"), await team.agent("stranger")
    await team.at.store.transact(lambda conn: conn.execute(schema.DECISIONS.delete()))
    for each in (agent, other):
        assert "code" not in await each.read("shop_sql", sql=QUERY)
    assert (await team.run("people", "remove", "ann")).document["ended"]["agents"] == ["nightly"]
    assert (await agent.read("shop_sql", sql=QUERY))["code"] == "revoked"
    assert "code" not in await other.read("shop_sql", sql=QUERY)


async def test_a_removal_names_its_administrator_if_a_key_identifies_one(team):
    assert (await team.desk.asks("people", "remove", "ann", "--operator", "nobody")).error == "unknown_operator"
    await team.run("people", "remove", "ann", "--operator", "olivia")
    await team.run("people", "remove", "dan")  # the home has several keys
    for name in ("ann", "ben", "carla", "dan"):
        (team.desk.home / f"operators/{name}.pem").unlink()
    await team.run("people", "remove", "carla")
    activity = (await (await team.console("olivia")).get("/acts")).text
    named = {name: f"{name} · removed by olivia" in activity for name in ("ann", "dan", "carla")}
    assert named == {"ann": True, "dan": False, "carla": True}
    await team.run("verify")
