"""Logging in again with a link returns to the page that asked for it, and a declined passkey is not offered again."""

from server.endpoints.http_server import bind
from tests.support.console.browsing import BROWSER_MARKS, running_console
from tests.support.console.browsing import world as world

pytestmark = BROWSER_MARKS


async def test_a_second_login_link_keeps_the_page_and_offers_no_passkey(world, office, window):
    async def log_out():
        await window.click(".who button")
        await window.find("#login")

    async def follow_link():
        await window.open("about:blank")
        await window.open((await office.asks("login")).document["url"])
        await window.find(".who")
        return await window.run("return location.pathname")

    with bind("127.0.0.1", 0) as listener:
        port = listener.getsockname()[1]
        office.rewrite("[mail]", f"[console]\nenabled = true\nport = {port}\n[mail]")
        async with running_console(world, office, listener):
            try:
                assert await follow_link() == "/passkeys"
                await window.click("#no-passkey")
                await window.find("#overview")
                await log_out()
                await window.open(f"http://remit.localhost:{port}/history")
                await window.find("#login")
                assert await follow_link() == "/history"
                await log_out()
                assert await follow_link() == "/"
            finally:
                await window.run("localStorage.clear()")
                await window.open("about:blank")
