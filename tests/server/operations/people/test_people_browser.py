"""The People page and a person's own proposal in Chromium, behind a TLS proxy."""

import pytest

from server.configuration.loader import load_config
from tests.server.operations.people.conftest import rename
from tests.support.access.people import logged_in
from tests.system.integration.plans.screens import CUT_BUTTONS

pytestmark = pytest.mark.services


async def test_the_pages_fit_and_are_accessible_and_the_proposal_can_be_withdrawn(team, tmp_path):
    agent = await team.agent("ann.claude-code")
    status = await agent.propose("shop_sql", rename("x"))
    await team.add_rule("ben", "routine")
    await team.run("people", "invite", "eve", "--system", "shop")
    async with logged_in(team, tmp_path, "ann") as window:
        for name, path in {"people": "/people", "inbox": "/", "own": f"/approvals/{status['command_id']}"}.items():
            await window.open(window.base + path)
            for width, height, scheme in ((1280, 800, "light"), (390, 664, "dark")):
                await window.prefer(scheme)
                await window.picture(tmp_path / f"{name}-{width}.png", width, height)
                assert await window.run(CUT_BUTTONS) == []
                assert await window.accessibility_faults() == []
        await window.click(".decide button.danger")
        await window.find(".told")
    assert (await agent.ended(status))["done"]
    assert team.names() == ["a", "b", "c"]


async def test_an_administrator_adds_a_bot_and_removes_a_person_with_a_passkey(team, tmp_path):
    async def check(name, selector):
        await window.find(selector)
        await window.picture(tmp_path / f"{name}.png", 390, 1000)
        assert await window.accessibility_faults() == [], name

    async with logged_in(team, tmp_path, "olivia") as window:
        with window.window.authenticator():
            await window.open(f"{window.base}/passkeys")
            await window.click("#enroll button")
            await window.find(".told")
            await window.open(f"{window.base}/people/add-bot")
            await window.write("[name=subject]", "sync")
            await window.click("[name='system.shop']")
            await window.click("[value=tables]")
            await window.write("[name=tables]", "customer")
            await window.click(".people-form button")
            await check("sign", ".sign form")
            await window.click(".sign button")
            assert "PRIVATE KEY" in await window.text(".people-secret")
            await window.open(f"{window.base}/people/person/dan")
            await check("person", ".people-form")
            await window.click("form:has([value=remove]) button")
            await window.click(".sign button")
            await check("people", ".told")
    settings = load_config(team.desk.home).settings
    assert "sync" in settings.client
    assert "dan" not in settings.operator
