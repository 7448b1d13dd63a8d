"""An open page in Chromium when its rows change: Approve gives way to a new preview."""

from tests.support.connectors import connected
from tests.support.console.browsing import BROWSER_MARKS, SIZES, browsing, check_page
from tests.support.database.tickets import CREDIT
from tests.support.database.tickets import shop as shop

pytestmark = BROWSER_MARKS
BUTTONS = """return [...document.querySelectorAll(".decide form:not(.sheet) > button, .decide summary")]
  .filter((each) => each.offsetHeight).map((each) => each.textContent)"""


async def test_the_second_of_two_tickets_is_previewed_again_and_approved(shop, window, authenticator, monkeypatch):
    monkeypatch.setattr("server.operations.approvals.recheck.REPEAT_MS", 0)
    monkeypatch.setattr("server.operations.approvals.new_preview._WAIT_S", 90)
    async with browsing(shop, window) as url, connected(shop) as agent:
        first = await agent.propose("shop_sql", CREDIT, request_id="TICKET-4711")
        second = await agent.propose("shop_sql", CREDIT, request_id="TICKET-4712", reason="The parcel was late")
        await window.open(f"{url}/approvals/{second['command_id']}")
        assert "Approve" in await window.run(BUTTONS)
        await agent.approve(first)
        await window.find("#new-preview button")
        assert await window.run(BUTTONS) == ["Preview again", "Reject", "Request changes"]
        for size in SIZES:
            await window.resize(*size)
            await check_page(window, "outdated", "#request-id")
        # A refresh that overlaps "Preview again" or a colleague's visit finds no comparison.
        with monkeypatch.context() as overlap:
            overlap.setattr("server.operations.approvals.notes.find_recheck", lambda *_: None)
            await window.wait_for("refresh().then(arguments[0])")
            assert "Approve" not in await window.run(BUTTONS)
            assert "out of date" in await window.text("#news")
        await window.press("#new-preview button")
        await window.press("#new-preview:empty ~ .choices > form > button")
        await window.find("#status .state.good")
    assert shop.credit() == 10
