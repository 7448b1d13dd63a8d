"""Approving several proposals in Chromium with a virtual passkey: its progress, and what it says if it stops."""

import asyncio
import contextlib
import sqlite3
from unittest.mock import AsyncMock, Mock

import pytest
import tomlkit

from server.app import open_installation
from server.configuration.loader import load_config
from server.console.app import console_app
from server.endpoints.http_server import bind, serve
from server.operations.approvals import recheck
from tests.support.connectors import connected, connector_home
from tests.support.console.browsing import BROWSER_MARKS, browsing, check_page

pytestmark = BROWSER_MARKS
CUSTOMERS = (1, 2, 3, 4)
APPROVE = ".decide button.main"
CLICK_AT_ONCE = """
document.addEventListener("DOMContentLoaded", () => {
  const button = document.querySelector(".decide button.main");
  button.click();
  document.body.dataset.click = button.disabled ? "accepted" : "ignored";
});
"""
"""A further click, on a machine that has shown the next page by then."""
MARKS = (
    "return [...document.querySelectorAll('.proposals > li')].map((row) => row.querySelector('.outcome')?.textContent)"
)


class Console:
    """Serves the console. `after_step` runs when a step was handled, and loses its response by returning False."""

    def __init__(self, at, listener):
        self._at = at
        self._listener = listener
        self.steps = 0
        self.after_step = None
        self._app = None

    def start(self):
        """A new application has no sessions, as after a restart."""
        self._app = console_app(self._at)

    def kill(self):
        self._app = None

    @contextlib.asynccontextmanager
    async def listening(self):
        stop = asyncio.Event()
        serving = asyncio.create_task(serve(self, self._listener, stop))
        try:
            yield
        finally:
            stop.set()
            await serving

    async def __call__(self, scope, receive, send):
        messages = []

        async def keep(message):
            messages.append(message)

        is_answered = self._app is not None
        if is_answered:
            await self._app(scope, receive, keep)
        if is_answered and scope["path"] == "/queue/next":
            self.steps += 1
            is_answered = await self.after_step()
        if not is_answered:  # what a reverse proxy says
            messages = [{"type": "http.response.start", "status": 502}, {"type": "http.response.body", "body": b""}]
        for message in messages:
            await send(message)


@pytest.fixture
def shop(tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db", isolation_level=None, timeout=60)) as database:
        database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, credit INTEGER)")
        database.executemany("INSERT INTO customer VALUES (?, 0)", [(number,) for number in CUSTOMERS])
        yield database


@pytest.fixture
async def agent(tmp_path, shop):
    desk = connector_home(tmp_path / "home")
    wrapped = await desk.asks("wrap", "shop", "--database", str(tmp_path / "shop.db"), "--yes")
    assert wrapped.code == 0, wrapped.stdout
    async with connected(desk) as served:
        yield served


@pytest.fixture
async def tickets(agent):
    async def credit(customer):
        statement = {"sql": f"UPDATE customer SET credit = credit + 5 WHERE id = {customer}", "rows": 1}
        return await agent.propose("shop_sql", {"statements": [statement], "title": f"Credit {customer}"})

    return [await credit(customer) for customer in CUSTOMERS]


@pytest.fixture
async def console(agent, tickets, window, authenticator):
    """The inbox is open, with every proposal selected."""
    desk = agent.desk
    with bind("127.0.0.1", 0) as listener:
        port = listener.getsockname()[1]
        settings = tomlkit.parse(desk.settings.read_text())
        settings["console"] = {"enabled": True, "port": port}
        desk.settings.write_text(tomlkit.dumps(settings))
        async with open_installation(load_config(desk.home)) as at:
            served = Console(at, listener)
            served.start()
            async with served.listening():
                await window.open((await desk.asks("login")).document["url"])
                await window.press("#enroll button")
                await window.find("[data-passkey]")
                await window.open(f"http://remit.localhost:{port}/")
                await window.press("#select-all")
                yield served
                await window.open("about:blank")


def credits_in(shop):
    return [credit for (credit,) in shop.execute("SELECT credit FROM customer ORDER BY id")]


async def test_progress_is_shown_past_a_lost_response_and_an_outdated_proposal(
    shop, agent, tickets, console, window, authenticator, monkeypatch
):
    # The worker in this process sends no heartbeats, so it is listed here.
    monkeypatch.setattr("execution.store.fleet.workers.live_workers", lambda *_: [Mock(started_at_ms=0)])
    monkeypatch.setattr(recheck, "_SELECTION_WAIT_S", 120)
    shop.execute("UPDATE customer SET credit = 100 WHERE id = 4")
    is_at_last = asyncio.Event()
    may_finish = asyncio.Event()

    async def after_step():
        if console.steps >= len(CUSTOMERS) + 1:
            is_at_last.set()
            await may_finish.wait()
        return console.steps != 2

    console.after_step = after_step
    touches = authenticator()
    await window.press("#approve-selection")
    try:
        await asyncio.wait_for(is_at_last.wait(), 180)
        assert await window.text("#selection-count") == "Approved 3 of 4…"
        assert await window.run(MARKS) == ["approved", "approved", "approved", None]
    finally:
        may_finish.set()
    assert "Approved 3 of 4. “Credit 4” was skipped: it is out of date" in await window.text(".told")
    assert [(await agent.ended(each))["state"] for each in tickets[:3]] == ["SUCCESS"] * 3
    assert (credits_in(shop), authenticator()) == ([5, 5, 5, 100], touches + 1)


async def test_a_console_that_stops_leaves_a_report_that_outlives_the_session(shop, agent, tickets, console, window):
    async def after_step():
        if console.steps == 2:
            console.kill()
        return console.steps < 2

    console.after_step = after_step
    await window.press("#approve-selection")
    told = await window.text("#selection .refused:not([hidden])")
    assert "Approved 1 of 4, as marked in the list. It is not known whether “Credit 2” was approved." in told
    assert await window.run(MARKS) == ["approved", "not known", None, None]
    await check_page(window, "stopped-selection", "#selection .refused")

    console.start()
    await window.open(await window.run("return location.href"))
    await window.press("#passkey-login button")
    assert "Approved 2 of the 4 that you selected" in await window.text("#stopped")
    for each in tickets[:2]:
        await agent.ended(each)
    assert credits_in(shop) == [5, 5, 0, 0]


async def test_a_double_click_approves_one_proposal(shop, agent, tickets, window, authenticator):
    first, second, third, _ = tickets
    async with browsing(agent.desk, window) as url:
        await window.open(f"{url}/approvals/{first['command_id']}")
        signatures = await asyncio.to_thread(authenticator)
        script_id = await window.run_in_new_pages(CLICK_AT_ONCE)
        try:
            await window.double_click(APPROVE)
            await window.find(f'[data-click] form[action="/approvals/{second["command_id"]}"]')
        finally:
            await window.stop_running(script_id)
        assert await window.run("return document.body.dataset.click") == "ignored"
        assert (await agent.settled(first))["state"] == "SUCCESS"
        assert await asyncio.to_thread(authenticator) == signatures + 1
        assert credits_in(shop) == [5, 0, 0, 0]

        await window.press(APPROVE)
        await window.find(f'form[action="/approvals/{third["command_id"]}"]')
        assert (await agent.settled(second))["state"] == "SUCCESS"
        assert credits_in(shop) == [5, 5, 0, 0]


async def test_select_all_leaves_out_a_row_that_was_withdrawn(shop, agent, tickets, console, window):
    withdrawn, *others = tickets
    assert (await agent.propose_undo(withdrawn))["done"]
    await window.find(".gone :checked")
    assert "decided or changed meanwhile" in await window.text("#selection-note")
    await window.press("#select-all")
    await window.press("#select-all")
    assert await window.text("#approve-selection") == "Approve 3"
    assert await window.run("return document.getElementById('selection-note').hidden")

    console.after_step = AsyncMock(return_value=True)
    await window.press("#approve-selection")
    assert "Approved 3 of 3" in await window.text(".told")
    assert [(await agent.settled(each))["state"] for each in others] == ["SUCCESS"] * 3
    assert credits_in(shop) == [0, 5, 5, 5]
