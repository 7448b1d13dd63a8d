"""The review queue in Chromium with a virtual authenticator, on a phone in Nepal's time zone."""

from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.http_server import bind
from tests.server.console.passkeys import configured_worker
from tests.support.access.tokens import started
from tests.support.console.browsing import BROWSER_MARKS, TITLE, check_page, running_console
from tests.support.console.browsing import world as world
from tests.support.engine.proposals import waiting
from tests.system.integration.world import proposal

pytestmark = BROWSER_MARKS
ZONE = "Asia/Kathmandu"


@pytest.fixture
async def url(world, office, window, authenticator):
    override = {"cmd": "Emulation.setTimezoneOverride", "params": {"timezoneId": ZONE}}
    await window._ask("POST", "/goog/cdp/execute", override)
    with bind("127.0.0.1", 0) as listener:
        port = listener.getsockname()[1]
        office.rewrite("[mail]", f"[console]\nenabled = true\nport = {port}\n[mail]")
        async with running_console(world, office, listener):
            await window.open((await office.asks("login")).document["url"])
            await window.press("#enroll button")
            await window.find(".told")
            await window.find("[data-passkey]")  # the session that created the passkey signs with it
            yield f"http://remit.localhost:{port}"
            await window.open("about:blank")


async def test_one_passkey_signature_approves_all_selected_proposals(world, office, window, authenticator, url):
    commands = await waiting(world, TITLE, "Opening hours", "Spring sale")
    await window.open(f"{url}/queue")
    deadline = datetime.fromtimestamp((await world.view(commands[0])).approval.expires_at_ms // 1000, ZoneInfo(ZONE))
    await window.press("#select-all")
    assert f"{deadline:%H:%M} GMT+5:45" in await window.text("time")
    await window.press(f"[name=approve-{commands[1]}]")
    await check_page(window, "queue", ".proposals")
    touches = authenticator()
    await window.press("#approve-selection")
    assert "Approved 2 of 2" in await window.text(".told")
    assert authenticator() == touches + 1
    async with configured_worker(world, office) as worker:
        states = [(await world.settle(each, worker)).state for each in commands]
    assert (states, len(world.reality().live)) == (["SUCCESS", "AWAITING_APPROVAL", "SUCCESS"], 2)


async def test_operator_can_request_changes_in_a_phone_browser(world, window, url):
    first = await world.until_approval(proposal(title="Spring sale", content="Save 10 percent on all beans."))
    await window.open(f"{url}/approvals/{first}")
    await window.press("#request-changes summary")
    await window.write("#request-changes textarea", "Make it 15 percent.\nKeep the rest.")
    await check_page(window, "request-changes", "#request-changes")
    await window.press("#request-changes button")
    await window.find(".told")
    assert (await world.settle(first)).approval.rejection == "Make it 15 percent.\nKeep the rest."
    second = proposal(title="Spring sale", content="Save 15 percent on all beans.", version=2)
    await window.open(f"{url}/approvals/{await world.until_approval(second)}")
    await check_page(window, "revision", ".revision ins")


async def test_access_is_renewed_with_a_passkey(office, window, url):
    async with open_installation(load_config(office.home)) as at:
        renewal = await started(at)
        before = renewal.file.read_text()
        await window.open(f"{url}/access")
        await check_page(window, "access", ".queue form")
        await window.press(".queue button")
        await check_page(window, "access-renewal", ".sign")
        await window.press(".sign button")
        await window.find(".told")
        await renewal.check()
        assert (renewal.problem, renewal.file.read_text() != before) == (None, True)
