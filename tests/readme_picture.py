"""Takes the README's picture: a real proposal for a real PostgreSQL database, in the console. Needs `make services`."""

import asyncio
import sys
import tempfile
from pathlib import Path

from tests.connectors import connected
from tests.integration.plans.screens import phone
from tests.repo.tree import ROOT
from tests.server.wrapping.conftest import WrapDesk
from tests.testbeds.postgres_cluster import private_postgres

WIDTH, HEIGHT = 1100, 570
SHOP = """
CREATE TABLE product (id INTEGER PRIMARY KEY, name TEXT NOT NULL, price NUMERIC(8, 2) NOT NULL);
INSERT INTO product
SELECT n, (ARRAY['Desk lamp', 'Oak shelf', 'Wool rug', 'Floor lamp', 'Side table'])[n % 5 + 1], 19 + n % 140
FROM generate_series(1, 5000) n;
"""
RISE = "UPDATE product SET price = CASE WHEN id IN (1207, 3310, 4488) THEN 0.01 ELSE round(price * 1.1, 2) END"
PROPOSAL = {"title": "Raise all prices by 10%", "statements": [{"sql": RISE, "rows": 5000}]}


async def take(folder, url, picture):
    desk = WrapDesk(folder / "home")
    wrapped = await desk.asks("wrap", "shop", "--database", url, "--yes")
    assert wrapped.code == 0, wrapped.stdout
    async with connected(desk) as agent, phone(desk, folder / "profile") as window:
        waiting = await agent.propose("shop_sql", PROPOSAL)
        await window.resize(WIDTH, HEIGHT)
        await window.first_screen(waiting)
        assert await window.accessibility_faults() == []
        await window.run("document.documentElement.style.overflow = 'hidden'")
        await window.picture(picture, WIDTH, HEIGHT)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch, private_postgres() as server:
        shop = server.create_database("shop")
        server.sql(SHOP, "shop")
        asyncio.run(take(Path(scratch), shop, Path(sys.argv[1]) if sys.argv[1:] else ROOT / "docs/images/console.png"))
