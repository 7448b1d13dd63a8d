"""The inbox's rows in Chromium: how many fit, and their keys."""

import contextlib
import sqlite3

from tests.support.console.browsing import BROWSER_MARKS, OVERFLOWS, SCREENS, WHOLE_ROWS, browsing, check_page
from tests.support.console.busy_home import KINDS, busy_home

pytestmark = BROWSER_MARKS
LONG_NAME = "Hubert Blaine Wolfeschlegelsteinhausenbergerdorff of the Northern Marches"
LINK_TOPS = "return [...document.querySelectorAll('%s a')].map((link) => link.offsetTop)"
STATES = """
return [...document.querySelectorAll('.proposals > li')].slice(0, 3).map((row) =>
  [row.contains(document.activeElement), row.querySelector('.peek').open, row.querySelector('input').checked]);
"""


async def test_six_rows_fit_a_laptop_and_five_a_phone_and_the_keys_work(tmp_path, window, authenticator):
    async with busy_home(tmp_path) as home:
        with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as database, database:
            database.execute("UPDATE customer SET name = ?", [LONG_NAME])
        async with home.agent() as agent:
            command_ids = [await home.propose(agent, KINDS[number % 4], number + 1, number + 1) for number in range(20)]
        async with browsing(home.desk, window, "--operator", "olivia") as url:
            for width, height, count in SCREENS:
                await window.resize(width, height)
                await window.open(url)
                assert await window.run(WHOLE_ROWS) >= count
                assert not await window.run(OVERFLOWS)
                await window.run("document.getElementById('count').textContent = 200")
                assert len(set(await window.run(LINK_TOPS % ".bar nav"))) == 1
                await check_page(window, "rows", ".proposals")

            await window.press_keys("j jjkx")
            assert await window.run(STATES) == [[False, True, False], [True, True, True], [False, False, False]]
            assert await window.text("#approve-selection") == "Approve 1"
            await window.press_keys("\ue007")  # Enter
            await window.find(f'form[action="/approvals/{command_ids[1]}"]')

            await window.back()
            await window.find(f"[data-id={command_ids[1]}] > a:focus")
            await window.press_keys("j")
            assert [has_focus for has_focus, *_ in await window.run(STATES)] == [False, False, True]


async def test_the_tabs_of_the_settings_fit_on_one_line_of_a_phone(tmp_path, window, authenticator):
    async with busy_home(tmp_path) as home, browsing(home.desk, window, "--operator", "olivia") as url:
        await window.open(f"{url}/passkeys")
        await check_page(window, "tabs", ".tabs")
        assert len(set(await window.run(LINK_TOPS % ".tabs"))) == 1
        assert not await window.run(OVERFLOWS)
