"""The commands of 0.14.0 are found by their rows' SKUs, and give agents their values through today's masks."""

import json

import pytest

from server.jobs.journal import name_index
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.wrapping import change, target, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = [pytest.mark.services, pytest.mark.parametrize("release", ["03cae0452"], indirect=True)]
SHOP = """
CREATE TABLE product (id integer PRIMARY KEY, sku text UNIQUE, cents integer, cost integer);
CREATE TABLE customer (id integer PRIMARY KEY, email text, city text);
INSERT INTO customer VALUES (1, 'ann@example.com', 'Oslo');
WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300)
INSERT INTO product SELECT i, 'MUG-' || i, 100, 7171 FROM n;
"""
CALLS = {
    "done one": ("shop_sql", change("UPDATE product SET cents = 120, cost = 8282 WHERE id = 158")),
    "done all": ("shop_sql", change("UPDATE product SET cents = cents + 5", 300)),
    "done masked": ("shop_sql", change("UPDATE customer SET email = 'lee@example.com', city = 'Bergen'")),
}


async def test_released_commands_answer_an_auditor(release, lite, tmp_path, monkeypatch):
    monkeypatch.setattr(name_index, "SETTLED_MS", 0)
    lite.sql(SHOP)
    old = wrapped_home(release, tmp_path, "shop", "--database", target(lite), "--mask", "customer.email")
    ids = await write_history(old, CALLS)
    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    await wrapped(desk, lite, "--leave-out", "product.cost")

    found = (await desk.asks("history", "MUG-158")).document["changes"]
    assert [each["command_id"] for each in found] == [ids["done all"], ids["done one"]]
    assert all("MUG-158" in each["objects"][0]["name"] for each in found)
    async with connected(desk) as agent:
        prices = await agent.send("query_command_status", {"changes": "MUG-158"})
        customer = await agent.send("query_command_status", {"changes": "*", "command_id": ids["done masked"]})
    changed = [(each["before"], each["after"]) for each in prices["untrusted"]["changes"]]
    assert changed == [({"cents": 120}, {"cents": 125}), ({"cents": 100}, {"cents": 120})]
    assert [each["approved_by"] for each in prices["commands"]] == [["olivia"], ["olivia"]]
    assert customer["untrusted"]["changes"][0]["after"] == {"city": "Bergen"}
    assert "example.com" not in json.dumps(customer)
