"""How many characters a model reads for a database's tools and writes. `make bench BENCH=characters` has whole jobs."""

import json

import pytest
from mcp_types import CallToolResult

from server.endpoints.brief import brief_result
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import numbers
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.connected import HttpGateway
from tests.support.connectors import call, connected

pytestmark = pytest.mark.slow

NOTE = "Back in stock in spring. " * 7


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql("CREATE TABLE item (id INTEGER PRIMARY KEY, sku text, cents integer, note text, state text DEFAULT 'new')")
    lite.sql(f"{numbers(200)} INSERT INTO item (sku, cents) SELECT 'SKU-' || i, i FROM n")
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    return desk


def brief_text(status):
    brief = brief_result(CallToolResult(content=[], structured_content=status))
    assert brief.structured_content == json.loads(brief.content[0].text)
    return brief.content[0].text


def rows_in(status, name="call"):
    return status["untrusted"]["results"][name]["output"]["first_rows"]


async def test_a_write_of_200_rows_gives_a_model_the_counts_and_a_few_examples(shop):
    update = change(f"UPDATE item SET cents = cents * 2, note = '{NOTE}'", 200)
    async with connected(shop) as agent:
        status = await agent.run("shop_sql", update)
        deletion = call("shop_sql", **change("DELETE FROM item WHERE id > 100", 100))
        plan = await agent.run_plan(deletion, call("shop_sql", **change("UPDATE item SET note = 'sold out'", 100)))
    text = brief_text(status)
    assert len(text) < 1_000
    assert json.loads(text)["untrusted"]["results"]["call"]["updated"] == 200
    assert [row["values"]["cents"] for row in rows_in(json.loads(text))] == [2, 4, 6]
    assert [row["values"]["note"] for row in rows_in(status)] == [NOTE] * 20, "a program still gets whole rows"
    assert len(brief_text(plan)) < 1_500
    assert len(rows_in(json.loads(brief_text(plan)), "call_2")) == 3


async def test_a_model_learns_every_new_key_and_default_that_a_program_does(shop):
    insert = change(f"{numbers(30)} INSERT INTO item (sku, note) SELECT 'NEW-' || i, '{NOTE}' FROM n", 30)
    async with connected(shop) as agent:
        status = await agent.run("shop_sql", insert)
    text = brief_text(status)
    assert len(text) < 1_700
    values = {}
    restored = [values := values | row["values"] for row in rows_in(json.loads(text))]
    assert restored == [row["values"] for row in rows_in(status)]
    assert (restored[-1]["id"], restored[-1]["state"]) == (220, "new")


@pytest.mark.parametrize(("brief", "chars_max"), [(True, 6_300), (False, 11_750)])
async def test_the_tool_list_and_instructions_stay_short(shop, brief, chars_max):
    async with connected(shop), HttpGateway(shop.home).running() as gateway, gateway.client(brief=brief) as client:
        tools = [(each.name, each.description, each.input_schema) for each in (await client.list_tools()).tools]
        assert len(json.dumps(tools, separators=(",", ":")) + client.instructions) < chars_max
        empty = await client.call_tool("query_shop_sql", {"arguments": {"sql": ""}})
        assert empty.structured_content["code"] == "invalid_argument", "a limit that is not listed still applies"
