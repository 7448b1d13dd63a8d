"""Serves the console to Chromium, and checks the accessibility of its pages."""

import asyncio
import contextlib
import json
import os
from dataclasses import replace
from pathlib import Path

import pytest
import tomlkit

from execution.settings import EngineSettings
from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.endpoints.http_server import bind, serve
from tests.support.availability import require_service
from tests.system.integration.world import world_at
from tests.testbeds.clients import cache

BROWSER_MARKS = [pytest.mark.services, pytest.mark.xdist_group("console-browser")]
TITLE = "Ten things we learned about roasting coffee at home in 2026"
AXE = """;const done = arguments[0];
axe.run({iframes: false, resultTypes: ["violations"], ...OPTIONS}).then((result) => done(
  result.violations.filter((each) => ["serious", "critical"].includes(each.impact))
    .map((each) => [each.id, each.nodes.map((node) => node.html)])))"""
COLOUR_RULES = '{runOnly: ["color-contrast", "link-in-text-block"]}'
"""The schemes differ only in their colours, so the other rules run once."""
SIZES = ((390, 664), (1280, 800))
SCREENS = ((390, 844, 5), (1280, 800, 6))
"""The width, the height, and how many rows must fit."""
WHOLE_ROWS = """
const bottom = document.querySelector('.decide').getBoundingClientRect().top;
const rows = [...document.querySelectorAll('.proposals > li')];
return rows.filter((row) => row.getBoundingClientRect().bottom <= bottom).length;
"""
OVERFLOWS = "const page = document.documentElement; return page.scrollWidth > page.clientWidth"


class Threaded:
    """Calls the browser from a thread, because the console runs in the test's event loop."""

    def __init__(self, window):
        self.window = window

    def __getattr__(self, name):
        return lambda *arguments: asyncio.to_thread(getattr(self.window, name), *arguments)

    async def follow_from_another_site(self, url):
        await self.open(f'data:text/html,<a href="{url}">link</a>')
        await self.click("a")

    async def log_in(self, office):
        await self.write("#key-text", (office.home / "operators/olivia.pem").read_text().replace("\n", " "))
        await self.click("#login button")

    async def press(self, selector):
        await self.find(selector)
        assert await self.run("const page = document.documentElement; return page.scrollWidth <= page.clientWidth")
        await self.run(f"document.querySelector({json.dumps(selector)}).scrollIntoView({{block: 'nearest'}})")
        await self.click(selector)


@pytest.fixture
async def world(tmp_path):
    async with world_at(tmp_path, settings=EngineSettings()) as made:
        yield made


@contextlib.asynccontextmanager
async def running_console(world, office, listener):
    async with open_installation(load_config(office.home)) as at:
        stop = asyncio.Event()
        task = asyncio.create_task(serve(console_app(replace(at, clock=world.clock)), listener, stop))
        try:
            yield
        finally:
            stop.set()
            await task


async def check_page(window, name, selector):
    """Run axe-core in both colour schemes. Set SCREENSHOTS to a folder to look at the pages."""
    script = cache().parent / "accessibility/node_modules/axe-core/axe.min.js"
    require_service("axe-core", script.exists())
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


@contextlib.asynccontextmanager
async def browsing(desk, window, *login_options):
    """Serve the console, log in with a link and create a passkey. Yield the console's URL."""
    with bind("127.0.0.1", 0) as listener:
        settings = tomlkit.parse(desk.settings.read_text())
        settings["console"] = {"enabled": True, "port": listener.getsockname()[1]}
        desk.settings.write_text(tomlkit.dumps(settings))
        async with open_installation(load_config(desk.home)) as at:
            stop = asyncio.Event()
            serving = asyncio.create_task(serve(console_app(at), listener, stop))
            try:
                await window.open((await desk.asks("login", *login_options)).document["url"])
                await window.press("#enroll button")
                await window.find("[data-passkey]")
                yield f"http://remit.localhost:{listener.getsockname()[1]}"
            finally:
                await window.open("about:blank")
                stop.set()
                await serving
