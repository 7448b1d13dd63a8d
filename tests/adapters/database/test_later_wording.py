"""What people read about a database change that has ended: in the history, after a rejection or an unwrap."""

import pytest

from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import numbers
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected

pytestmark = pytest.mark.slow
ROWS = 500


def set_price(item):
    return change(f"UPDATE item SET price = 1 WHERE id = {item}")


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql("CREATE TABLE item (id integer PRIMARY KEY, price integer)")
    lite.sql(f"{numbers(ROWS)} INSERT INTO item SELECT i, 10 FROM n")
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    return desk


async def test_an_unwrap_changes_no_claim_and_is_named_as_the_obstacle_to_an_undo(shop, lite):
    async with connected(shop) as agent:
        single = await agent.run("shop_sql", set_price(1))
        plan = await agent.run_plan(call("shop_sql", **set_price(2)), call("shop_sql", **set_price(3)))
    ids = [single["command_id"], plan["command_id"]]

    async def claims():
        said = [(await shop.asks("status", each)).document["say_to_user"] for each in ids]
        return [each.partition(" is ")[2] for each in said]

    before = await claims()
    assert (await shop.asks("unwrap", "shop", "--yes")).code == 0
    assert await claims() == before
    for command_id in ids:
        refusal = (await shop.asks("undo", command_id)).stdout
        assert ("no longer configured" in refusal, "declares no way" in refusal) == (True, False)

    await wrapped(shop, lite)
    async with connected(shop):
        assert (await shop.asks("undo", single["command_id"])).code == 0


@pytest.mark.parametrize("is_in_batches", [False, True])
async def test_the_history_counts_all_rows_of_a_change_and_of_its_undo(shop, is_in_batches):
    arguments = change("UPDATE item SET price = price + 1 WHERE id > 0", ROWS) | {"in_batches": is_in_batches}
    async with connected(shop) as agent:
        done = await agent.ended(await agent.run("shop_sql", arguments))
        undo = await agent.ended(await agent.undo(done))
        assert undo["state"] == "SUCCESS", undo
    found = (await shop.asks("history", "item")).document["changes"]
    assert [each["note"] for each in found] == [f"And {ROWS - 3} more."] * 2
    assert len((await shop.asks("history", "item", str(ROWS))).document["changes"]) == 2


@pytest.mark.parametrize(("verb", "said"), [("reject", "rejected it"), ("cancel", "it was cancelled")])
async def test_a_late_approval_is_told_what_ended_the_proposal(shop, verb, said):
    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", set_price(1))
        assert (await shop.asks(verb, waiting["command_id"], "--reason", "no")).code == 0
        await agent.ended(waiting)
    refused = await shop.asks("approve", waiting["command_id"], "--hash", waiting["approval"]["content_hash"])
    assert said in refused.document["error"]["message"]
