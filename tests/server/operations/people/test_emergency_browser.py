"""An emergency approval in Chromium, on a desktop and a phone."""

import pytest

from tests.server.operations.people.conftest import rename
from tests.support.access.people import logged_in
from tests.system.integration.plans.screens import CUT_BUTTONS

pytestmark = pytest.mark.services


async def test_a_person_gives_a_reason_signs_it_and_sees_it_in_the_inbox(team, tmp_path):
    await team.run("people", "emergency", "ann")
    agent = await team.agent("ann.claude-code")
    status = await agent.propose("shop_sql", rename("x"))
    async with logged_in(team, tmp_path, "ann") as window:

        async def check_page(name):
            for width, height in ((390, 664), (1280, 800)):
                await window.picture(tmp_path / f"{name}-{width}.png", width, height)
                assert await window.run(CUT_BUTTONS) == []
                assert await window.accessibility_faults() == []

        await window.open(f"{window.base}/approvals/{status['command_id']}")
        await check_page("proposal")
        await window.click("#emergency summary")
        await window.write("#emergency [name=reason]", "Checkout is down & Zoë is asleep")
        await check_page("reason")
        await window.click("#emergency button")
        await window.find(".sign")
        await check_page("sign")
        await window.click(".sign button")
        await window.find(".told")
        await window.open(window.base)
        await check_page("inbox")
        assert "Checkout is down & Zoë is asleep" in await window.text()
    assert (await agent.ended(status))["state"] == "SUCCESS"
    assert team.names()[0] == "x"
