"""Takes the README's picture: a real proposal for a real PostgreSQL database, in the console. Needs `make services`."""

import asyncio
import sys
import tempfile
from pathlib import Path

from tests.connectors import connected
from tests.integration.plans.screens import phone
from tests.integration.wrapped.conftest import WrapDesk
from tests.repo.tree import ROOT
from tests.testbeds.postgres_cluster import private_postgres

WIDTH, HEIGHT = 1100, 570
SHOP = """
CREATE TABLE subscription (id INTEGER PRIMARY KEY, customer TEXT NOT NULL, plan TEXT NOT NULL, seats INTEGER NOT NULL);
INSERT INTO subscription VALUES
  (41, 'Acme', 'starter', 5), (42, 'Globex', 'starter', 2), (57, 'Acme', 'starter', 12), (63, 'Acme', 'trial', 3);
"""
PROPOSAL = {
    "title": "Move Acme to the team plan, with five more seats each",
    "statements": [
        {"sql": "UPDATE subscription SET plan = 'team', seats = seats + 5 WHERE customer = 'Acme'", "rows": 3}
    ],
}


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
