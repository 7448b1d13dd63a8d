"""The page of a call whose guard is outdated, in Chromium."""

from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import serving
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page
from tests.support.wrapping.tracker import delete
from tests.support.wrapping.tracker import tracker as tracker

pytestmark = BROWSER_MARKS
COVERS_CONTENT = """scrollTo(0, document.documentElement.scrollHeight);
return document.querySelector(".two").getBoundingClientRect().bottom > document.querySelector(".decide").offsetTop"""


async def test_the_approver_leaves_a_changing_field_unguarded(desk, tracker, window, authenticator, monkeypatch):
    monkeypatch.setattr("server.operations.approvals.new_preview._WAIT_S", 90)
    tracker.edit(1, other={"urgency": 1.5})
    async with browsing(desk, window) as url, serving(desk) as agent:
        waiting = await agent.propose(*delete(1))
        tracker.edit(1, other={"urgency": 1.6})
        await window.open(f"{url}/approvals/{waiting['command_id']}")
        await window.resize(*SIZES[0])
        await check_page(window, "outdated-guard", "[name=unguard]")
        assert not await window.run(COVERS_CONTENT)
        await window.press("[name=unguard]")
        await window.press("#new-preview button")
        await window.find("#new-preview:empty")
        assert "does not guard urgency" in (await window.text()).replace("`", "")
