"""A person approves the undo of some rows, and the pages then say which are back."""

import asyncio

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import numbers
from tests.support.agent_work import working
from tests.support.connectors import connector_home
from tests.support.console.browsing import BROWSER_MARKS, browsing, check_page

pytestmark = [*BROWSER_MARKS, pytest.mark.usefixtures("authenticator")]


async def test_the_pages_name_the_rows_that_are_back(tmp_path, lite, window):
    desk = await asyncio.to_thread(connector_home, tmp_path / "home")
    lite.sql("CREATE TABLE orders (code text PRIMARY KEY, status text)")
    lite.sql(f"{numbers(367)} INSERT INTO orders SELECT '<b>' || i, 'open' FROM n")
    await wrapped(desk, lite)
    async with working(desk) as bot, browsing(desk, window) as url:
        done = await bot.sql("UPDATE orders SET status = 'cancelled' WHERE status = 'open'", 367)
        rows = [f"orders <b>{number}" for number in range(1, 46)]
        part = await bot.settled(await bot.send("propose_undo", {"command_id": done, "rows": rows}))
        await window.open(f"{url}/approvals/{part['command_id']}")
        await check_page(window, "part-approval", ".decide")
        await desk.approve(part)
        await bot.settled(part)
        assert lite.sql("SELECT count(*) FROM orders WHERE status = 'open'") == [(45,)]
        for name, path in (("part-original", f"commands/{done}"), ("part-history", "history?q=orders+%3Cb%3E7")):
            await window.open(f"{url}/{path}")
            await check_page(window, name, ".undone-part")
            text = await window.run("return document.querySelector('.undone-part').textContent")
            assert "orders <b>1, orders <b>2" in text
            assert "and 35 more" in text
