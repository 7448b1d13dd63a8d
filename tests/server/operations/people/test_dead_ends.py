"""Pages say what holds now, in words for people, and offer only what works."""

import pytest

from server.gateway.callers import TokenFile
from tests.server.console.visitor import forms, text
from tests.server.operations.people.conftest import URL, rename, running_team
from tests.support.access.administrators import administrator
from tests.support.access.people import logged_in


async def test_the_notice_of_a_revoked_rule_stays_and_says_that_it_has_ended(team):
    await team.add_rule("ann", "names")
    ben = await team.console("ben")
    before = text(await ben.get("/"))
    assert "It approves shop.sql" in before
    assert "Agents can now do more" in before

    await team.run("rule", "revoke", "names", "--operator", "ann")
    after = text(await ben.get("/"))
    assert "shop.sql for any agent until it was revoked" in after
    assert "It approves" not in after
    assert "Agents can now do more" not in after


async def test_rejecting_in_the_inbox_has_the_warning_of_the_proposals_page(team):
    agent = await team.agent("helper")
    statuses = {system: await agent.propose(f"{system}_sql", rename("x")) for system in ("shop", "crm")}
    await team.add_rule("ann", "names")
    ben = await team.console("ben")

    async def confirmation(system):
        ticked = {f"approve-{statuses[system]['command_id']}": ""}
        prepared = await ben.submit(await ben.get("/"), "/rejections", **ticked)
        return (await ben.get(prepared.json()["go"])).text

    under_rule = await confirmation("shop")
    assert "suspends approval rules for all calls of shop.sql by helper" in under_rule
    assert "data-must-read" in under_rule
    assert "data-must-read" not in await confirmation("crm")


@pytest.mark.parametrize(("scope", "accepts"), [("freeze:system:crm", True), ("freeze:all", False)])
async def test_a_freeze_says_what_becomes_of_proposals(team, scope, accepts):
    agent = await team.agent("helper")
    olivia = await team.console("olivia")
    page = await olivia.get("/freezes")
    assert "still accepted" in text(page)
    prepared = await olivia.submit(page, "/acts", subject=scope, reason="Audit")
    confirmation = text(await olivia.get(prepared.json()["go"]))
    assert ("still accepted" in confirmation) == accepts
    assert ("refuses new proposals" in confirmation) != accepts

    await olivia.does(page, "freeze on", subject=scope, reason="Audit")
    proposed = await agent.send("propose_crm_sql", {"arguments": rename("x")})
    assert proposed.get("code") == (None if accepts else "frozen")


async def test_a_limited_approver_is_told_of_the_freezes_of_her_system_only(team):
    carla = await team.console("carla")
    await team.run("freeze", "on", "--scope", "system:shop", "--reason", "Stocktaking", "--operator", "olivia")
    assert "frozen" not in text(await carla.get("/"))
    await team.run("freeze", "on", "--scope", "system:crm", "--reason", "Audit", "--operator", "olivia")
    inbox = text(await carla.get("/"))
    assert "system crm is frozen by olivia: Audit" in inbox
    assert "Stocktaking" not in inbox


async def test_a_revoked_token_is_named_without_its_stored_scope(team):
    await team.agent("clerk")
    claims = TokenFile(path=team.desk.home / "tokens/clerk", verifier=team.at.verifier(), clock=team.at.clock)().claims
    await team.run("revoke", "token", claims.jti, "--operator", "olivia")
    olivia = await team.console("olivia")
    for path in ("/", "/freezes", "/acts"):
        page = text(await olivia.get(path))
        assert f"token {claims.jti}" in page
        assert claims.iss.partition("//")[2] not in page
    assert "remit reinstate" in text(await olivia.get("/freezes"))


async def test_a_home_that_is_not_shared_links_to_its_people(tmp_path):
    def with_console(desk, settings):
        settings["console"] = {"enabled": True, "public_url": URL}

    async with running_team(tmp_path, shared=False, configure=with_console) as team:
        olivia = await team.console("olivia")
        assert 'href="/people"' in (await olivia.get("/access")).text
        assert "carla" in text(await olivia.get("/people"))


async def test_the_bot_of_a_removed_person_can_only_be_removed(team):
    await team.run("bot", "add", "sync", "--owner", "dan", "--system", "shop", "--operator", "olivia")
    admin = await administrator(team, "olivia")
    await admin.changes("remove", "dan")
    page = await admin.get("/people/bots/sync")
    assert "its owner, dan, has no access" in text(page)
    assert [form.fields["verb"] for form in forms(page) if form.action == "/people"] == ["remove bot"]
    await admin.changes("remove bot", "sync")
    assert (await team.run("bot", "ls")).document["bots"] == []


async def test_the_agents_list_does_not_call_a_database_change_an_article(team):
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    (entry,) = (await agent.send("query_command_status", {}))["commands"]
    assert entry.keys().isdisjoint({"article", "site"})
    assert (entry["kind"], entry["place"]) == ("shop", "default")
    found = await agent.send("query_command_status", {"object_id": entry["object_id"]})
    assert found["command_id"] == status["command_id"]


@pytest.mark.parametrize(("typed", "is_erased"), [("erase", True), ("argument", False)])
async def test_erasing_a_read_names_the_word_to_type(team, monkeypatch, typed, is_erased):
    agent = await team.agent("helper")
    read = {"arguments": {"sql": "SELECT id FROM customer WHERE name = 'ann@example.com'"}}
    assert "untrusted" in await agent.send("query_shop_sql", read)
    monkeypatch.setattr("server.cli.journal.artifact.on_terminal", lambda: True)
    questions = []
    monkeypatch.setattr("typer.prompt", lambda question: questions.append(question) or typed)
    search = ("reads", "--search", "ann@example.com")
    await team.desk.asks(*search, "--erase", "--operator", "olivia", as_json=False)
    assert ['Type "erase"' in each for each in questions] == [True]
    assert ((await team.run(*search)).document["reads"] == []) == is_erased


@pytest.mark.services
async def test_the_inbox_opens_the_warning_before_it_signs_a_rejection(team, tmp_path):
    agent = await team.agent("helper")
    status = await agent.propose("shop_sql", rename("x"))
    await team.add_rule("ann", "names")
    async with logged_in(team, tmp_path, "ben") as window:
        await window.open(window.base)
        await window.press(f"[data-id={status['command_id']}] input")
        await window.press("#reject-choice summary")
        await window.press("#reject-selection button")
        await window.find(".sign .frozen")
        assert (await team.at.status.view(status["command_id"])).approval.state == "PENDING"
        await window.press(".sign button")
        await window.find(".told")
    assert (await team.at.status.view(status["command_id"])).approval.state == "REJECTED"
