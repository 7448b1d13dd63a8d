"""Shows the approval pages of a home with the real filesystem and memory servers in a browser of a phone's size."""

import asyncio
import contextlib

import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.endpoints.http_server import bind, serve
from tests.support.availability import require_services
from tests.support.browser import browser, missing_browser
from tests.support.console.browsing import Threaded
from tests.testbeds.third_party.servers import installed

WIDTH, HEIGHT = 390, 664

FIRST_SCREEN = """
const bar = document.querySelector('.decide').getBoundingClientRect().top;
const parts = document.querySelectorAll(
  'h1, #sum, .patterns li, .stays, #risks > ul > li, .overview li, main .fields, .calls > li');
const isWhole = (box) => box.height > 0 && box.left >= 0 && box.right <= innerWidth && box.bottom <= bar;
return [...parts].filter((each) => isWhole(each.getBoundingClientRect())).map((each) => each.innerText).join('\\n');
"""
CUT_BUTTONS = """
const buttons = document.querySelectorAll('.choices > form > button, .choice > summary');
const isCut = (box) => box.left < 0 || box.right > innerWidth || box.bottom > innerHeight;
const cut = [...buttons].filter((each) => isCut(each.getBoundingClientRect()) || each.scrollWidth > each.clientWidth);
return document.documentElement.scrollWidth > innerWidth ? ['page'] : cut.map((each) => each.innerText);
"""


class Phone(Threaded):
    async def first_screen(self, status):
        """Open a proposal, and return the text that is wholly visible above its buttons."""
        await self.open(f"{self.base}/approvals/{status['command_id']}")
        await self.find(".decide button.main")
        assert await self.run(CUT_BUTTONS) == []
        return " ".join((await self.run(FIRST_SCREEN)).split())

    async def accessibility_faults(self):
        axe = installed("accessibility", "axe").parents[1] / "node_modules/axe-core/axe.min.js"
        await self.run(axe.read_text())
        return await self.wait_for("axe.run().then((r) => arguments[0](r.violations.map((each) => each.id)))")


@contextlib.asynccontextmanager
async def phone(desk, profile):
    """Yield a browser in which the home's operator has logged in."""
    require_services(missing=missing_browser())
    with bind("127.0.0.1", 0) as listener, browser(profile) as chromium:
        port = listener.getsockname()[1]
        settings = tomlkit.parse(desk.settings.read_text())
        settings["console"] = {"enabled": True, "port": port}
        desk.settings.write_text(tomlkit.dumps(settings))
        async with open_installation(load_config(desk.home)) as at:
            stop = asyncio.Event()
            serving = asyncio.create_task(serve(console_app(at), listener, stop))
            window = Phone(chromium)
            window.base = f"http://remit.localhost:{port}"
            try:
                await window.resize(WIDTH, HEIGHT)
                await window.open(f"{window.base}/login")
                key = next(desk.home.glob("operators/*.pem")).read_text()
                await window.write("#key-text", key.replace("\n", " "))
                await window.click("#login button")
                await window.find("#count")
                yield window
                await window.open("about:blank")
            finally:
                stop.set()
                await serving
