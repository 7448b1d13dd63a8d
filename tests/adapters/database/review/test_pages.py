"""The console's pages for database calls, on a phone: cell values stay text, and erasure reaches all of them."""

import pytest

from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected
from tests.system.integration.plans.screens import phone

pytestmark = [pytest.mark.services, pytest.mark.xdist_group("console-browser")]
MARKUP = "<img src=x id=injected><b>Ann</b>"


def change(sql, rows):
    return {"title": "Tidy up", "statements": [{"sql": sql, "rows": rows}]}


async def test_cell_values_stay_text_until_they_are_erased(lite, tmp_path):
    lite.sql(
        f"CREATE TABLE note (id INTEGER PRIMARY KEY, body TEXT); INSERT INTO note VALUES (1, '{MARKUP}'), (2, 'b')"
    )
    desk = WrapDesk(tmp_path / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    async with connected(desk) as agent, phone(desk, tmp_path / "profile") as window:

        async def page(path):
            await window.open(window.base + path)
            assert await window.run("return document.getElementById('injected')") is None
            return await window.run("return document.querySelector('main').textContent")

        steps = (change("UPDATE note SET body = 'c' WHERE id = 2", 1), change("DELETE FROM note", 2))
        plan = await agent.plan(*(call("shop_sql", **each) for each in steps))
        assert MARKUP in await page(f"/approvals/{plan['command_id']}")
        await agent.propose_undo(plan)

        single = await agent.propose("shop_sql", change("UPDATE note SET body = 'new'", 2))
        assert "2 rows edited." in await window.first_screen(single)
        assert await window.accessibility_faults() == []
        assert MARKUP in await page("/")
        assert (await agent.approve(single))["state"] == "SUCCESS"
        assert MARKUP in await page(f"/commands/{single['command_id']}")
        assert str(lite.path) in await page("/systems")
        await agent.read("shop_sql", sql=f"SELECT '{MARKUP}'")
        export = await agent.read("shop_sql", sql=f"SELECT id, body, '{MARKUP}' FROM note", export=True)
        shown = ("/history?q=note+1", "dark"), ("/acts", "light"), (f"/exports/{export['command_id']}", "dark")
        for path, scheme in shown:
            await window.prefer(scheme)
            assert MARKUP in await page(path)
            assert await window.accessibility_faults() == []

        assert (await desk.asks("artifact", "erase", single["command_id"], "--reason", "asked", "--yes")).code == 0
        assert MARKUP not in await page(f"/commands/{single['command_id']}")
        assert (await agent.propose_undo(single))["code"] == "not_undoable"
    assert MARKUP not in str(lite.sql("SELECT * FROM remit_writes"))
