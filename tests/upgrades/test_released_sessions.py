"""The reads that a release has kept for a session still stop its stale writes, and no others."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.releases import RELEASED
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import Home, answer
from tests.upgrades.conftest import releases_since
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.slow
PRODUCTS = """
CREATE TABLE product (id integer PRIMARY KEY, price integer);
INSERT INTO product VALUES (1, 10), (2, 20), (3, 30), (4, 40);
"""


async def call(agent, session, tool, given):
    return answer(await agent.client.call_tool(tool, {"arguments": given}, meta={"remit/session": session}))


async def read(agent, session):
    assert "price" in str(await call(agent, session, "query_shop_sql", {"sql": "SELECT id, price FROM product"}))


async def set_price(agent, session, product, price):
    change = arguments(f"UPDATE product SET price = {price} WHERE id = {product}")
    return await agent.settled((await call(agent, session, "propose_shop_sql", change))["command_id"])


async def approve(home, agent, status):
    assert status["state"] == "AWAITING_APPROVAL", status
    assert home.approve(status["command_id"]).code == 0
    assert (await agent.settled(status["command_id"]))["state"] == "SUCCESS"


@pytest.mark.parametrize("release", releases_since("03cae0452"), indirect=True)
async def test_a_sessions_reads_and_its_own_writes_still_count(release, lite, tmp_path):
    lite.sql(PRODUCTS)
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    token = old.token.read_text().strip()
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, token) as agent:
            await read(agent, "early")
            await approve(old, agent, await set_price(agent, "early", 1, 11))
            waiting = await set_price(agent, "early", 4, 44)
            lite.sql("UPDATE product SET price = price + 5 WHERE id IN (2, 3)")
            await read(agent, "late")

    assert (await WrapDesk(old.path).asks("migrate")).code == 0
    new = Home(old.path)
    with reachable(new) as server:
        async with http_agent(server.mcp, token) as agent:
            await approve(new, agent, waiting)
            await approve(new, agent, await set_price(agent, "early", 1, 12))
            await approve(new, agent, await set_price(agent, "late", 3, 33))
            assert (await set_price(agent, "early", 2, 21))["error_code"] == "changed_since_read"
            assert lite.sql("SELECT price FROM product WHERE id = 2") == [(25,)]
            await read(agent, "early")
            await approve(new, agent, await set_price(agent, "early", 2, 22))
    assert lite.sql("SELECT price FROM product ORDER BY id") == [(12,), (22,), (33,), (44,)]
