"""Takes the pictures of the console in the README and the manual. Needs `make services`.

Two example colleagues join a shared server for a real PostgreSQL database. Ann's agent proposes, and Ben approves.
A bot proposes an article for the sandbox's site.
"""

import asyncio
import math
import re
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

from server.simulation.sandbox.running import Sandbox
from tests.repo.tree import ROOT
from tests.support.access.laptops import Laptop, finishes, succeeds
from tests.support.browser import browser
from tests.support.console.browsing import Threaded, browsing
from tests.support.desk import Desk
from tests.support.pictures import data_url, png_of_rows
from tests.support.wordpress.correcting import report_worker
from tests.system.integration.plans.screens import Phone
from tests.system.reads.conftest import newsroom
from tests.testbeds.postgres_cluster import private_postgres
from tests.testbeds.shared_server import shared_server

WIDTH, HEIGHT = 1100, 760
SHOP = """
CREATE TABLE product (id INTEGER PRIMARY KEY, name TEXT NOT NULL, price NUMERIC(8, 2) NOT NULL);
INSERT INTO product
SELECT n, (ARRAY['Desk lamp', 'Oak shelf', 'Wool rug', 'Floor lamp', 'Side table'])[n % 5 + 1], 19 + n % 140
FROM generate_series(1, 5000) n;
CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT NOT NULL, city TEXT, credit NUMERIC(8, 2) NOT NULL);
INSERT INTO customer VALUES (41, 'Dara Quinn', 'Leeds', 0), (42, 'Chen Park', 'York', 0);
"""
RISE = "UPDATE product SET price = CASE WHEN id IN (1207, 3310, 4488) THEN 0.01 ELSE round(price * 1.1, 2) END"
CREDIT = "UPDATE customer SET credit = credit + 12.50 WHERE id = 41"
MOVE = "UPDATE customer SET city = 'Bristol' WHERE id = 42"
WALK = """The path leaves the village behind the church, and climbs for an hour through beech woods. Start before seven,
and you will have the ridge to yourself.

## What to take

- Two litres of water, because the spring runs dry in August
- A [map of the valley](https://maps.example/valley)
"""
HILLS = ((150, 26, 70, (143, 170, 178)), (190, 22, 95, (84, 128, 124)), (235, 18, 130, (38, 84, 74)))
"""From the back to the front: the top's distance from the upper edge, the height and width of its waves, its colour."""


def landscape(width=640, height=300):
    def colour(x, y):
        for top, swing, wave, green in reversed(HILLS):
            if y > top + swing * math.sin(x / wave + top):
                return green
        is_sun = math.hypot(x - 450, y - 105) < 36
        return (255, 244, 214) if is_sun else (250, 226 - y // 5, 190 - y // 4)

    rows = (b"\0" + b"".join(bytes(colour(x, y)) for x in range(width)) for y in range(height))
    return png_of_rows(b"".join(rows), width, height)


async def take_article(folder, images):
    sandbox = Sandbox(folder / "sandbox.db", time.time)
    await sandbox.start()
    try:
        async with newsroom(folder, sandbox.url, "editor1", "sandbox-editor1") as room:
            await report_worker(room)
            await room.token("--site blog", agent="ann.bot.nightly")
            proposed = await room.propose(
                site="blog",
                article_id="morning-walk",
                version=1,
                title="A morning walk on the ridge",
                content=WALK,
                excerpt="Three hours through beech woods, with the best view of the valley.",
                tags=["walks"],
                featured_image=data_url(landscape()),
                featured_image_alt="Hills at sunrise",
            )
            with browser(folder / "profile") as chromium, chromium.authenticator():
                window = Threaded(chromium)
                await window.resize(WIDTH, HEIGHT)
                async with browsing(room.desk, window) as url:
                    await window.open(f"{url}/approvals/{proposed['command_id']}")
                    await window.run("document.documentElement.style.overflow = 'hidden'")
                    await window.picture(images / "console-article.png", WIDTH, HEIGHT)
    finally:
        await sandbox.stop()


@contextmanager
def colleagues(desk, folder):
    with shared_server(desk.home, folder) as server, ExitStack() as stack:
        laptops = {name: Laptop(folder / name, server, stack) for name in ("ann", "ben")}
        for name, laptop in laptops.items():
            invited = desk.remit("people", "invite", name, "--system", "shop", as_json=False).stdout
            laptop.start_joining(f"{re.search('remit join .*', invited)[0]} --ca {server.certificate}")
            assert desk.remit("people", "confirm", name, laptop.create_passkey()).code == 0
            laptop.log_in()
            laptop.connect()
        yield laptops.values()


async def take(desk, ann, ben, images):
    window, url = Phone(ben.window), ben.server.url

    async def propose(title, sql, rows=1, **options):
        call = {"arguments": {"title": title, "statements": [{"sql": sql, "rows": rows}]}, **options}
        command_id = re.search(r"cmd_\w+", await succeeds(agent, "propose_shop_sql", call))[0]
        await desk.asks("watch", command_id)
        return command_id

    async def save(name):
        await window.run("document.documentElement.style.overflow = 'hidden'")
        await window.picture(images / name, WIDTH, HEIGHT)
        assert await window.accessibility_faults() == []

    async with ann.client() as agent:
        rise = await propose("Raise all prices by 10%", RISE, rows=5000, reason="Our supplier's prices rise on Monday.")
        await window.open(f"{url}/approvals/{rise}")
        await window.find(".decide button.main")
        await save("console.png")

        credit = await propose("Credit for a late parcel", CREDIT)
        await propose("Correct Chen Park's city", MOVE)
        await window.open(url)
        await window.run(f"document.getElementById('peek-{credit}').open = true")
        await save("console-inbox.png")

        await window.open(f"{url}/approvals/{credit}")
        await window.click(f'form[action="/approvals/{credit}"] button')
        await finishes(agent, credit)
        await window.open(f"{url}/commands/{credit}")
        await save("console-timeline.png")


def main(images):
    with tempfile.TemporaryDirectory() as scratch, private_postgres() as postgres:
        shop = postgres.create_database("shop")
        postgres.sql(SHOP, "shop")
        desk = Desk(Path(scratch) / "home")
        wrapped = desk.remit("wrap", "shop", "--database", shop, "--yes")
        assert wrapped.code == 0, wrapped.stdout
        with colleagues(desk, Path(scratch)) as (ann, ben):
            asyncio.run(take(desk, ann, ben, images))
    with tempfile.TemporaryDirectory() as scratch:
        asyncio.run(take_article(Path(scratch), images))


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else ROOT / "docs/images")
