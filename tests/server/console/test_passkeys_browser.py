"""Passkeys in Chromium with a virtual authenticator, at phone width."""

import contextlib
import os
import re
from pathlib import Path

import pytest

from server.app import open_installation
from server.configuration.loader import load_config
from server.intents.ports import build_adapters
from server.jobs import digest
from server.jobs.alerts import AlertSender
from server.transport.http_server import bind
from tests.adapters.raw_server import answering, reply, serving
from tests.conftest import unavailable
from tests.integration.world import proposal
from tests.server.console import test_browser as test_console_browser
from tests.server.console.passkeys import configured_worker
from tests.server.console.test_browser import documented_proxy, running_console
from tests.testbeds.clients import cache

pytestmark = test_console_browser.pytestmark
window, world = test_console_browser.window, test_console_browser.world
TITLE = "Ten things we learned about roasting coffee at home in 2026"
AXE = """;const done = arguments[0];
axe.run({iframes: false, resultTypes: ["violations"], ...OPTIONS}).then((result) => done(
  result.violations.filter((each) => ["serious", "critical"].includes(each.impact))
    .map((each) => [each.id, each.nodes.map((node) => node.html)])))"""
COLOUR_RULES = '{runOnly: ["color-contrast", "link-in-text-block"]}'
"""The schemes differ only in their colours, so the other rules run once."""


@pytest.fixture
def authenticator(window):
    window.window.resize(390, 844)
    with window.window.authenticator() as device:
        yield device


async def check_page(window, name, selector):
    """Run axe-core in both colour schemes. Set SCREENSHOTS to a folder to look at the pages."""
    script = cache().parent / "accessibility/node_modules/axe-core/axe.min.js"
    if not script.exists():
        unavailable("axe-core is not installed; run `make services`")
    await window.find(selector)
    for scheme in ("dark", "light"):
        await window.prefer(scheme)
        if folder := os.environ.get("SCREENSHOTS"):
            width, height = await window.run("return [innerWidth, innerHeight]")
            await window.picture(Path(folder) / f"{name}-{width}-{scheme}.png", width, height)
        code = (
            script.read_text() + AXE.replace("OPTIONS", "{}")
            if scheme == "dark"
            else AXE.replace("OPTIONS", COLOUR_RULES)
        )
        assert await window.wait_for(code) == [], (name, scheme)


async def alert_link(world, office, command_id):
    """Send the due alert to a fake Slack and return its link to the command."""
    async with serving(answering(reply(200, b"ok"))) as chat:
        office.rewrite("[mail]", f'[notify.slack]\nformat = "slack"\nurl = "{chat.url}"\n[mail]')
        async with (
            open_installation(load_config(office.home)) as at,
            contextlib.aclosing(build_adapters(at)) as outside,
        ):
            due = await digest.claim_due_alerts(at, world.clock.now_ms() + digest.WRITTEN_WITHIN_MS)
            (alert,) = (each for each in due if each.kind != "access.changed")
            await AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=("slack",)).alert(alert)
    return re.search(rf"https?://[\w.:]+/approvals/{command_id}", chat.requests[0].decode())[0]


async def approve_from_alert(world, office, window, worker):
    """Follow an alert's link without a session, and approve with two more taps and no typing."""
    command_id = await world.until_approval(proposal(title=TITLE, slug=TITLE.lower().replace(" ", "-")))
    await window.follow_from_another_site(await alert_link(world, office, command_id))
    await check_page(window, "login", "#passkey-login")
    await window.press("#passkey-login button")
    await check_page(window, "approval", ".decide")
    await window.press(".decide button.main")
    await window.find(".told")
    assert (await world.settle(command_id, worker)).state == "SUCCESS"
    assert len(world.reality().live) == 1
    (approval,) = (await world.saga(command_id)).approvals
    assert approval.signature.startswith("passkey.")
    return approval.decided_by


async def test_the_owner_enrolls_from_a_login_link_and_approves_after_a_restart(world, office, window, authenticator):
    async with configured_worker(world, office) as worker:
        with bind("127.0.0.1", 0) as listener:
            port = listener.getsockname()[1]
            office.rewrite("[mail]", f"[console]\nenabled = true\nport = {port}\n[mail]")
            async with running_console(world, office, listener):
                await window.open((await office.asks("login")).document["url"])
                await check_page(window, "enroll", "#enroll")
                await window.press("#enroll button")
                await window.find(".told")
                await window.open("about:blank")
        with bind("127.0.0.1", port) as listener:
            async with running_console(world, office, listener):
                assert await approve_from_alert(world, office, window, worker) == "operator:olivia"
                await window.open("about:blank")


async def test_an_invited_colleague_approves_through_the_documented_proxy(
    world, office, window, authenticator, tmp_path
):
    async with contextlib.AsyncExitStack() as stack:
        public, listener = (stack.enter_context(bind("127.0.0.1", 0)) for _ in range(2))
        url = f"https://console.localhost:{public.getsockname()[1]}"
        office.rewrite("[mail]", f'[console]\nenabled = true\npublic_url = "{url}"\n[mail]')
        worker = await stack.enter_async_context(configured_worker(world, office))
        await stack.enter_async_context(running_console(world, office, listener))
        stack.enter_context(documented_proxy(tmp_path, public, [listener.getsockname()[1]], "access"))

        link = (await office.asks("operator", "invite", "ben", "--site", "blog")).document["url"]
        await window.follow_from_another_site(link.replace("#", "%23"))
        await check_page(window, "invitation", "#invited:not([hidden])")
        await window.press("#join button")
        await check_page(window, "code", "#joined:not([hidden])")
        assert (await office.asks("operator", "confirm", "ben", await window.text("#code"))).code == 0
        await window.open(link)
        assert "already used" in await window.text(".refused:not([hidden])")
        assert await approve_from_alert(world, office, window, worker) == "operator:ben"

        assert (await office.asks("operator", "remove", "ben")).code == 0
        await window.open(url)
        await window.press("#passkey-login button")
        assert "not accepted" in await window.text(".refused:not([hidden])")
        await window.open("about:blank")
