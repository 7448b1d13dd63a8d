"""What an approver sees of a database change without scrolling, in Chromium on a phone and a desktop."""

import pytest

from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.system.integration.plans.screens import phone

pytestmark = pytest.mark.services
SIZES = ((390, 664), (1280, 800))
SHOP = """
CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, city TEXT, updated_at TEXT);
CREATE TABLE invoice (id INTEGER PRIMARY KEY, customer_id INTEGER REFERENCES customer (id) ON DELETE CASCADE);
CREATE TRIGGER touch AFTER UPDATE ON customer BEGIN
  UPDATE customer SET updated_at = CURRENT_TIMESTAMP WHERE id = NEW.id;
END;
INSERT INTO customer VALUES (1, 'Dara Quinn', 'Leeds', '2020-01-01'), (2, 'Chen Park', 'York', '2020-01-01');
INSERT INTO invoice VALUES (1, 2), (2, 2);
"""
IN_VIEW = """
const bar = document.querySelector('.decide').getBoundingClientRect().top;
const isInView = (box) => box.height > 0 && box.right <= innerWidth && box.bottom <= bar;
const parts = [...document.querySelectorAll('%s')];
return parts.filter((each) => isInView(each.getBoundingClientRect())).map((each) => each.innerText);
"""
WARNINGS = "#risks, .warning, .frozen, .unseen, .soon"
SIGNED = "return [document.querySelector('[data-sign]').dataset.sign, document.querySelector('.change').innerText]"


def one_row(title, sql):
    return {"title": title, "statements": [{"sql": sql, "rows": 1}]}


async def test_the_first_screen_has_the_values_and_only_real_risks_and_follows_a_decision(lite, tmp_path):
    lite.sql(SHOP)
    desk = WrapDesk(tmp_path / "home")
    assert (await desk.asks("wrap", "shop", "--database", str(lite.path), "--yes")).code == 0
    async with connected(desk) as agent, phone(desk, tmp_path / "profile") as window:
        update = one_row("Move Dara", "UPDATE customer SET city = 'Bath' WHERE id = 1")
        move = await agent.propose("shop_sql", update, reason="She has written to support. " * 10)
        delete = await agent.propose("shop_sql", one_row("Remove Chen", "DELETE FROM customer WHERE id = 2"))
        for size in SIZES:
            await window.resize(*size)
            await window.first_screen(delete)
            (box,) = await window.run(IN_VIEW % WARNINGS)
            assert "2 rows of invoice" in box
            assert "1 row edited." in await window.first_screen(move)
            assert await window.run(IN_VIEW % "del, ins, .meta .state") == ["can be undone", '"Leeds"', '"Bath"']
            assert await window.run(IN_VIEW % WARNINGS) == []

        signed = await window.run(SIGNED)
        await agent.approve(move)
        await window.find("#decision .state.good")
        assert "approved this" in await window.text("#decision")
        assert await window.run("return document.querySelector('.decide button.main').offsetHeight") == 0
        assert await window.run(SIGNED) == signed

        await window.open(window.base)
        await window.click(".pick input")
        assert (await desk.asks("reject", delete["command_id"], "--reason", "Chen has invoices")).code == 0
        await window.find(f".gone[data-id={delete['command_id']}] :checked")
