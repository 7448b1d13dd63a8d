"""The console in Chromium: on a local desktop, and on a phone through HAProxy with TLS and two consoles."""

import contextlib

import pytest

from server.console.sessions import IDLE_S
from server.endpoints.http_server import bind
from tests.support.console.browsing import BROWSER_MARKS, running_console
from tests.support.console.browsing import world as world
from tests.support.engine.reviews import lost_mail
from tests.support.transport.reverse_proxies import documented_proxy
from tests.system.integration.world import proposal

pytestmark = BROWSER_MARKS
SLUG = "how-to-brew-coffee"


@pytest.fixture
async def local_url(world, office, window):
    with bind("127.0.0.1", 0) as listener:
        port = listener.getsockname()[1]
        office.rewrite("[mail]", f"[console]\nenabled = true\nport = {port}\n[mail]")
        async with running_console(world, office, listener):
            await window.resize(1280, 900)
            yield f"http://remit.localhost:{port}"
            await window.open("about:blank")


async def approve_reject_and_review(world, window, url, command_id):
    """Start on the command's approval page. Return the slugs that are public afterwards."""
    await window.press(".decide button.main")
    await window.find(".told")
    await world.settle(command_id)

    unwanted = await world.until_approval(proposal(article="unwanted", slug="unwanted"))
    await window.follow_from_another_site(f"{url}/approvals/{unwanted}")
    await window.press(".other summary")
    await window.write(".other [name=reason]", "off topic")
    await window.press(".other button")
    await window.find(".told")
    assert (await world.settle(unwanted)).approval.rejection == "off topic"

    mailed = await lost_mail(world, "mailed")
    await window.follow_from_another_site(f"{url}/reviews/{(await world.review(mailed)).review_id}")
    assert "The article is public" in await window.text(".briefing")
    await window.press("[value=present]")
    await window.write("#reason", "it arrived")
    await window.press(".ruling button.main")
    await window.press(".sign button")
    await window.find(".told")
    assert (await world.settle(mailed)).state == "SUCCESS"
    return sorted(post["slug"] for post in world.reality().live)


async def test_desktop_browser_logs_in_with_a_single_use_link_and_decides_approvals(world, office, window, local_url):
    command_id = await world.until_approval()
    link = (await office.asks("login")).document["url"]
    await window.open(link)
    await window.press("#enroll a")
    await window.find("#overview")
    await window.open(f"{local_url}/approvals/{command_id}")
    assert await approve_reject_and_review(world, window, local_url, command_id) == [SLUG, "mailed"]
    await window.open(link)
    assert "was used" in await window.text(".refused:not([hidden])")


async def test_phone_browser_decides_through_a_proxy_and_survives_a_console_outage(world, office, window, tmp_path):
    command_id = await world.until_approval()
    async with contextlib.AsyncExitStack() as stack:
        public, *listeners = (stack.enter_context(bind("127.0.0.1", 0)) for _ in range(3))
        url = f"https://localhost:{public.getsockname()[1]}"
        office.rewrite("[mail]", f'[console]\npublic_url = "{url}"\n[mail]')
        consoles = {name: await stack.enter_async_context(contextlib.AsyncExitStack()) for name in "ab"}
        for console, listener in zip(consoles.values(), listeners, strict=True):
            await console.enter_async_context(running_console(world, office, listener))
        stack.enter_context(documented_proxy(tmp_path, public, [each.getsockname()[1] for each in listeners]))
        await window.resize(390, 844)
        await window.follow_from_another_site(f"{url}/approvals/{command_id}")
        await window.log_in(office)
        assert await approve_reject_and_review(world, window, url, command_id) == [SLUG, "mailed"]
        used = await window.cookie("remit_route")
        await window.open("about:blank")
        await consoles[used].aclose()
        await window.follow_from_another_site(f"{url}/commands?q=mailed")
        await window.log_in(office)
        await window.find("[name=q][value=mailed]")
        await window.open("about:blank")


async def test_live_updates_keep_form_input_and_do_not_extend_the_session(world, office, window, local_url):
    command_id = await world.until_approval()
    await window.open(f"{local_url}/approvals/{command_id}")
    await window.log_in(office)
    await window.press(".other summary")
    await window.write(".other [name=reason]", "off to")
    form = "return [...document.querySelectorAll('[name=reason], [data-sign]')].map(e => e.value ?? e.dataset.sign)"
    before = await window.run(form)
    await world.approve(command_id)
    await world.operations.unapprove(command_id, operator="operator:olivia", reason="check again")
    await world.settle(command_id)
    await window.find("#outdated:not([hidden])")
    assert await window.run(form) == before

    await window.open(f"{local_url}/commands/{command_id}")
    await window.run("document.querySelector('#timeline details').open = true")
    await window.click("#hold summary")
    await window.write("#hold [name=reason]", "half a sent")
    world.clock.move_on(IDLE_S / 2)
    await world.approve(command_id)
    await world.settle(command_id)
    await window.find("#timeline .pivot.good")
    kept = (
        "return [document.querySelector('#hold [name=reason]').value, document.querySelector('#timeline details').open]"
    )
    assert await window.run(kept) == ["half a sent", True]
    world.clock.move_on(IDLE_S / 2)
    await window.find(f"#login [name=to][value='/commands/{command_id}']")
