"""On a phone, a person with a passkey stops an agent, undoes its work and reads the report."""

import asyncio

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.triggers import trigger
from tests.adapters.database.wrapping import wrapped
from tests.support.access.people import previewed
from tests.support.agent_work import working
from tests.support.connectors import connector_home
from tests.support.console.browsing import BROWSER_MARKS, browsing, check_page

pytestmark = [*BROWSER_MARKS, pytest.mark.usefixtures("authenticator")]


async def test_the_open_page_goes_from_the_progress_to_the_report(tmp_path, lite, window):
    desk = await asyncio.to_thread(connector_home, tmp_path / "home")
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer); INSERT INTO item VALUES (1, 10), (2, 20);")
    await wrapped(desk, lite)
    async with working(desk) as bot, browsing(desk, window) as url:
        for item in (1, 2):
            await bot.sql(f"UPDATE item SET price = 1 WHERE id = {item}")
        lite.sql("UPDATE item SET price = 22 WHERE id = 2")
        await window.open(f"{url}/agents/writer")
        await check_page(window, "agent", "#stop")
        await window.press("#stop button")
        await window.press(".sign button")
        await window.find("#stopped")
        await window.press("#undo-work button")
        await window.find(".decide, [data-stage]")
        undo = (await window.run("return location.pathname")).rpartition("/")[2]
        await previewed(bot.operator, undo)

        # The freeze keeps the undo from finishing before its progress has been seen.
        assert (await desk.asks("freeze", "on", "--scope", "system:shop")).code == 0
        await window.open(f"{url}/approvals/{undo}")
        await check_page(window, "agent-undo-approval", "#stays")
        await window.press(".decide button.main")
        await check_page(window, "agent-undo-progress", "progress[max='1'][value='0']")
        assert (await desk.asks("freeze", "off", "--scope", "system:shop")).code == 0
        await check_page(window, "agent-undo-report", "#report #stays")
        assert lite.sql("SELECT price FROM item ORDER BY id") == [(10,), (22,)]


async def test_the_second_round_has_the_stock_put_back(tmp_path, lite, window):
    desk = await asyncio.to_thread(connector_home, tmp_path / "home")
    take = "UPDATE product SET stock = stock - NEW.amount WHERE id = NEW.id"
    lite.sql(
        f"""CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70), (2, 12);
        CREATE TABLE line (id integer PRIMARY KEY, amount integer); INSERT INTO line VALUES (1, 30), (2, 5);
        {trigger(lite, "taken", "AFTER INSERT", "line", take)}"""
    )
    await wrapped(desk, lite)
    async with working(desk) as bot, browsing(desk, window) as url:
        await bot.sql("DELETE FROM line", 2)
        first = await bot.operator.approves(await bot.operator.proposes())
        await window.open(f"{url}/commands/{first['command_id']}")
        await check_page(window, "agent-undo-needs-choice", "#undo-rest")
        second = await bot.operator.proposes_rest(first)
        await window.open(f"{url}/approvals/{second['command_id']}")
        await check_page(window, "trigger-choice", ".trigger-choice [name=put_back] + button")
        await window.press(".trigger-choice button")
        await check_page(window, "trigger-choice-put-back", ".trigger-choice [name=keep] + button")
        await window.press(".decide button.main")
        await bot.operator.result(second)
        assert lite.sql("SELECT stock, (SELECT count(*) FROM line) FROM product ORDER BY id") == [(70, 2), (12, 2)]
