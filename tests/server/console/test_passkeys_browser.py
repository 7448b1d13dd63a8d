"""Passkeys in Chromium with a virtual authenticator, at phone width."""

import contextlib
import re

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.http_server import bind
from server.intents.ports import build_adapters
from server.jobs.alerts import digest
from server.jobs.alerts.delivery import AlertSender
from tests.adapters.raw_server import answering, reply, serving
from tests.server.console.passkeys import configured_worker
from tests.support.console.browsing import BROWSER_MARKS, TITLE, check_page, running_console
from tests.support.console.browsing import world as world
from tests.support.transport.reverse_proxies import documented_proxy
from tests.system.integration.world import proposal

pytestmark = BROWSER_MARKS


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
        stack.enter_context(documented_proxy(tmp_path, public, [listener.getsockname()[1]], "Only the console"))

        link = (await office.asks("people", "invite", "ben", "--approve", "--site", "blog")).document["invitations"][0][
            "url"
        ]
        await window.follow_from_another_site(link.replace("#", "%23"))
        await check_page(window, "invitation", "#invited:not([hidden])")
        await window.press("#join button")
        await check_page(window, "code", "#joined:not([hidden])")
        assert (await office.asks("people", "confirm", "ben", await window.text("#code"))).code == 0
        await window.open(link)
        assert "already used" in await window.text(".refused:not([hidden])")
        assert await approve_from_alert(world, office, window, worker) == "operator:ben"

        assert (await office.asks("people", "remove", "ben")).code == 0
        await window.open(url)
        await window.press("#passkey-login button")
        assert "not accepted" in await window.text(".refused:not([hidden])")
        await window.open("about:blank")
