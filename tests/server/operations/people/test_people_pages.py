"""What each person sees of the others' work, and where a person's name appears."""

import csv
import io

from server.console import pages
from server.jobs.alerts.digest import claim_due_alerts
from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import in_both, rename

LISTS = ("/history", "/history?q=customer", "/commands", "/objects", "/acts", "/approvals.csv", "/approvals.json")


async def change_and_read(team, name, system, word, row):
    agent = await team.agent(name)
    await agent.read(f"{system}_sql", sql=f"SELECT '{word}'")
    status = await agent.propose(f"{system}_sql", rename(word, row))
    assert await team.approve("ann" if name.startswith("ben") else "ben", status) is None
    assert (await agent.ended(status))["state"] == "SUCCESS"
    return status["command_id"]


async def test_people_see_only_their_own_work_and_that_of_their_systems(team):
    made = {
        "apricot": await change_and_read(team, "ann.codex", "shop", "apricot", 1),
        "banana": await change_and_read(team, "ben.codex", "crm", "banana", 1),
        "damson": await change_and_read(team, "helper", "shop", "damson", 2),
    }
    plan = await (await team.agent("ann.cursor")).plan(*in_both("quince", 3), title="quince")
    waiting = await (await team.agent("helper")).propose("shop_sql", rename("damson jam", 3))
    await team.add_rule("ben", "apricot")
    for name, visible in {"ben": set(made), "carla": {"banana"}, "dan": {"damson"}}.items():
        console = await team.console(name)
        for path in LISTS:
            page = await console.get(path)
            assert {word for word in made if word in page.text} == visible, (name, path)
        for word, command_id in made.items():
            step_id = (await team.at.status.saga(command_id)).members[0].command_id
            for path in (command_id, step_id):
                assert (word in (await console.get(f"/commands/{path}")).text) == (word in visible), (name, path)
            downloads = ("/commands/{}/changes.csv", "/commands/{}/deleted")
            for path in ("/commands/{}/changes", *downloads, "/previews/{}", "/approvals/{}"):
                assert ("outside your roles" in (await console.get(path.format(command_id))).text) != (word in visible)
            for path in (f"/commands?q={command_id}", f"/history?q={word}"):
                assert (f"/commands/{command_id}" in (await console.get(path)).text) == (word in visible)
        others = [await console.get("/"), await console.get("/rules"), await console.proposal(plan)]
        others.append(await console.proposal(waiting))
        fields = {
            "csrf": forms(await console.get("/passkeys"))[-1].fields["csrf"],
            f"approve-{plan['command_id']}": "x",
        }
        others.append(await console.post("/queue", fields))
        for page in others:
            assert ("quince" in page.text or "apricot" in page.text) == (name == "ben"), (name, page.url)


async def test_a_route_is_closed_to_limited_people_until_it_is_listed(team, monkeypatch):
    monkeypatch.setattr(pages, "PAGES", {**pages.PAGES, "/new": pages.freezes_page})
    for name, status in {"ben": 200, "carla": 404, "dan": 404}.items():
        console = await team.console(name)
        for path in ("/new", "/systems", "/freezes", "/access"):
            assert (await console.get(path)).status_code == status, (name, path)


async def test_a_person_learns_who_can_approve_and_can_withdraw(team):
    ben = await team.console("ben")
    for name, agent_name, approvers in (
        ("ann", "ann.codex", "ben"),
        ("dan", "helper", "ann or ben"),
    ):
        agent, console = await team.agent(agent_name), await team.console(name)
        status = await agent.propose("shop_sql", rename(name))
        action = f"/withdrawals/{status['command_id']}"
        page, inbox = await console.proposal(status), await console.get("/")
        assert f"Ask {approvers}." in text(page)
        assert [form.action for form in forms(page)] == ["/logout", f"/approvals/{status['command_id']}/agent", action]
        assert status["command_id"] in inbox.text
        assert f"approve-{status['command_id']}" not in inbox.text
        assert (await ben.post(action, forms(await ben.proposal(status))[1].fields)).json()["error"] == "not_withdrawn"
        assert (await console.submit(page, action)).status_code == 200
        assert (await agent.ended(status))["done"]
    assert team.names() == ["a", "b", "c"]


async def test_the_person_is_named_everywhere_also_after_their_removal(team):
    command_id = await change_and_read(team, "nightly", "shop", "x", 1)
    waiting = await (await team.agent("nightly")).propose("shop_sql", rename("y", 2))
    console = await team.console("ben")
    alerts = await claim_due_alerts(team.at, team.at.clock.now_ms() + 60_000)
    assert any("nightly (ann)" in line for alert in alerts for line in alert.lines)
    for page in (await console.get("/"), await console.proposal(waiting)):
        assert "nightly (ann)" in text(page)
    assert "nightly (ann)" in (await team.run("approve", waiting["command_id"], "--show", as_json=False)).stdout

    await team.run("people", "remove", "ann")
    for path in ("/history", "/commands", f"/commands/{command_id}", "/acts"):
        assert "nightly (ann)" in text(await console.get(path)), path
    assert "agent of ann" in text(await console.get("/history?q=customer"))
    assert "revoked" not in text(await console.get("/"))
    assert (await team.run("status", command_id)).document["person"] == "ann"
    assert [each["person"] for each in (await team.run("reads")).document["reads"]] == ["ann"]
    exported = csv.DictReader(io.StringIO((await console.get("/approvals.csv")).text))
    assert [row["person"] for row in exported] == ["ann"]


async def test_the_list_of_people_says_who_can_do_what(team):
    await team.agent("helper")
    await team.run("people", "invite", "eve", "--system", "shop")
    people = (await team.run("people", "ls")).document["people"]
    assert [[each[key] for key in ("name", "state", "uses", "approves", "agents")] for each in people[2:]] == [
        ["carla", "active", "", "crm", []],
        ["dan", "active", "all systems", "", ["helper"]],
        ["olivia", "active", "all systems", "all systems", ["writer"]],
        ["eve", "invited", "shop", "shop", []],
    ]
    assert "carla Connects agents no Approves on crm" in text(await (await team.console("ben")).get("/people"))
    assert "carla" not in text(await (await team.console("dan")).get("/people"))
