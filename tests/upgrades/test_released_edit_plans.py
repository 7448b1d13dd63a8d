"""A release's plans of Markdown edits finish, or can be proposed again if their text would now be another."""

import io

import pytest

from server.cli import output
from tests.support.desk import Desk
from tests.support.releases import RELEASED, status_once
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.real import fresh_name
from tests.system.e2e.world import Home, answer
from tests.upgrades.site_home import home_for

pytestmark = pytest.mark.services
COUNTDOWN = "3. Plums\n2. Sugar\n1. Boil"
"""0.10.0 numbered this list differently."""


async def plan_of_edits(agent, wordpress):
    """Return the arguments of a plan that edits two new posts, and the posts' IDs."""
    edits = []
    posts = []
    for _ in range(2):
        fields = {"title": fresh_name(), "content": "<p>Jam</p>", "status": "publish"}
        posts.append(wordpress.rest("POST", "/wp/v2/posts", fields).body["id"])
        found = answer(await agent.call("query_command_status", site="blog", post=str(posts[-1])))
        edits.append(found["edit"]["arguments"] | {"content": COUNTDOWN})
    return edits[0] | {"more_edits": edits[1:]}, posts


async def leave_plans(old, wordpress, names):
    """Return the arguments, the posts and the command ID of each plan. The one named "approved" is approved."""
    plans = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for name in names:
                arguments, posts = await plan_of_edits(agent, wordpress)
                command_id = answer(await agent.call("propose_publish", **arguments))["command_id"]
                assert (await agent.settled(command_id))["state"] == "AWAITING_APPROVAL"
                plans[name] = (arguments, posts, command_id)
    assert old.approve(plans["approved"][2]).code == 0
    return plans


def are_edited(wordpress, posts):
    texts = [wordpress.rest("GET", f"/wp/v2/posts/{each}?context=edit").body["content"]["raw"] for each in posts]
    return ["Sugar" in text for text in texts]


async def ended(agent, command_id):
    return await status_once(agent, command_id, lambda status: status["done"])


@pytest.mark.parametrize("release", ["2fd7ef6e", "b2d8f313"], indirect=True)
async def test_released_plans_of_markdown_edits_finish(release, tmp_path, wordpress):
    old = home_for(release, tmp_path, wordpress)
    plans = await leave_plans(old, wordpress, ("approved", "waiting"))

    new = Home(old.path)
    assert new.remit("upgrade", "--check").code == 0
    assert new.remit("migrate").code == 0
    with reachable(new) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            assert new.approve(plans["waiting"][2]).code == 0
            for arguments, posts, command_id in plans.values():
                assert (await ended(agent, command_id))["state"] == "SUCCESS"
                assert answer(await agent.call("propose_publish", **arguments))["command_id"] == command_id
                assert are_edited(wordpress, posts) == [True, True]
    assert new.remit("verify").code == 0


@pytest.mark.parametrize("release", ["22eabc42"], indirect=True)
async def test_a_plan_whose_text_would_differ_is_named_and_can_be_proposed_again(
    release, tmp_path, wordpress, monkeypatch
):
    old = home_for(release, tmp_path, wordpress)
    plans = await leave_plans(old, wordpress, ("approved", "waiting", "cancelled", "rejected"))
    ids = {name: command_id for name, (_, _, command_id) in plans.items()}

    new = Home(old.path)
    with monkeypatch.context() as terminal:
        terminal.setattr(output, "on_terminal", lambda: True)
        terminal.setattr("sys.stdin", io.StringIO("\n"))
        assert (await Desk(new.path).asks("migrate")).error == "not_confirmed"
    migrated = new.remit("migrate")
    assert (migrated.code, migrated.document["before"]) == (0, "0021")
    assert [name for name, command_id in ids.items() if command_id not in migrated.stderr] == []
    assert new.remit("cancel", ids["cancelled"], "--reason", "cannot run").code == 0
    assert new.remit("reject", ids["rejected"], "--reason", "not wanted").code == 0

    with reachable(new) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            failed = await ended(agent, ids["approved"])
            assert (failed["error_code"], "after an upgrade" in str(failed)) == ("not_plannable", True)
            await ended(agent, ids["cancelled"])
            await ended(agent, ids["rejected"])
            rejected = answer(await agent.call("propose_publish", **plans.pop("rejected")[0]))
            assert rejected["command_id"] == ids["rejected"]
            for name, (arguments, posts, command_id) in plans.items():
                again = answer(await agent.call("propose_publish", **arguments))["command_id"]
                assert again != command_id, name
                assert (await agent.settled(again))["state"] == "AWAITING_APPROVAL"
                assert answer(await agent.call("propose_publish", **arguments))["command_id"] == again
                assert are_edited(wordpress, posts) == [False, False]
                assert new.approve(again).code == 0
                assert (await ended(agent, again))["state"] == "SUCCESS"
                assert answer(await agent.call("propose_publish", **arguments))["command_id"] == again
                assert are_edited(wordpress, posts) == [True, True]
    assert new.remit("verify").code == 0
