"""Changes that a release left waiting for their turn keep their order and their rule, and each counts once."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.releases import RELEASED, status_once
from tests.system.e2e.http_world import http_agent, reachable
from tests.system.e2e.world import answer
from tests.upgrades.connector_history import wrapped_home

pytestmark = pytest.mark.xdist_group(__name__)
CUSTOMER = "CREATE TABLE customer (id integer PRIMARY KEY, credit integer); INSERT INTO customer VALUES (1, 1);"


def ticket(name, credit):
    return {"arguments": arguments(f"UPDATE customer SET credit = {credit} WHERE id = 1"), "request_id": name}


TICKETS = {
    "held": ticket("held", "credit * 10"),
    "addition": ticket("addition", "credit + 2"),
    "replacement": ticket("replacement", "500"),
}


async def write_history(old):
    """Leave an approved change on hold, and behind it two of the same row that a rule approved. Return the IDs."""
    ids = {}
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            ids["held"] = answer(await agent.call("propose_shop_sql", **TICKETS["held"]))["command_id"]
            assert (await agent.settled(ids["held"]))["state"] == "AWAITING_APPROVAL"
            assert old.remit("hold", ids["held"], "--reason", "upgrade").code == 0
            assert old.approve(ids["held"]).code == 0
            assert old.remit("rule", "add", "credits", "--system", "shop.sql", "--count", "9").code == 0
            for name in ("addition", "replacement"):
                ids[name] = answer(await agent.call("propose_shop_sql", **TICKETS[name], wait_seconds=0))["command_id"]
                await status_once(agent, ids[name], lambda status: ids["held"] in str(status.get("waiting_for")))
    return ids


@pytest.mark.parametrize("release", ["339c33d7", "22eabc42"], indirect=True)
async def test_released_changes_that_wait_for_their_turn_run_in_order(release, lite, tmp_path):
    lite.sql(CUSTOMER)
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    old.issue("--intent", "shop", "--allow-rules", "--uses", "20", "--open", "20")
    ids = await write_history(old)
    commands = {name: {"command_id": command_id} for name, command_id in ids.items()}

    desk = WrapDesk(old.path)
    assert (await desk.asks("upgrade", "--check")).code == 0
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        for name, proposal in TICKETS.items():
            repeated = await agent.send("propose_shop_sql", {**proposal, "wait_seconds": 0})
            assert repeated["command_id"] == ids[name]
        assert lite.sql("SELECT credit FROM customer") == [(1,)]

        assert (await desk.asks("resume", ids["held"])).code == 0
        addition = await agent.ended(commands["addition"], or_state="AWAITING_APPROVAL")
        assert (addition["state"], addition["approval"].get("rule")) == ("SUCCESS", "credits"), addition
        replacement = await agent.ended(commands["replacement"], or_state="AWAITING_APPROVAL")
        assert replacement["state"] == "AWAITING_APPROVAL", replacement
        assert lite.sql("SELECT credit FROM customer") == [(12,)]

        replaced = await agent.approve(replacement)
        assert lite.sql("SELECT credit FROM customer") == [(500,)]
        for status in (replaced, addition, commands["held"]):
            assert (await agent.undo(status))["state"] == "SUCCESS"
    assert lite.sql("SELECT credit FROM customer") == [(1,)]
    assert (await desk.asks("verify")).code == 0
