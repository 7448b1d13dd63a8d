"""Release 0.14.0 cancelled what an undo's triggers did, also if that was right."""

import re

import pytest

from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent
from tests.support.releases import RELEASED
from tests.system.e2e.http_world import http_agent, reachable
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = pytest.mark.services
SCHEMA = """
CREATE TABLE product (id integer PRIMARY KEY, stock integer); INSERT INTO product VALUES (1, 70);
CREATE TABLE line (id integer PRIMARY KEY, amount integer); INSERT INTO line VALUES (1, 1), (2, 2), (3, 4), (4, 8);
"""


def delete(line):
    return f"DELETE FROM line WHERE id = {line}"


@pytest.mark.parametrize("release", ["03cae0452"], indirect=True)
async def test_unfinished_undos_ask_for_the_choice_and_finished_ones_can_be_found(release, lite, tmp_path):
    lite.sql(SCHEMA + trigger(lite, "taken", "AFTER INSERT", "line", "UPDATE product SET stock = stock - NEW.amount"))
    old = wrapped_home(release, tmp_path, "shop", "--database", lite.path)
    calls = {f"undoing {line}": ("shop_sql", arguments(delete(line))) for line in (1, 2, 3)}
    calls["undoing 4"] = ("shop_sql", in_batches(delete(4), 1))
    waiting, approved, finished, batches = (await write_history(old, calls)).values()
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)) as server:
        async with http_agent(server.mcp, old.token.read_text().strip()) as agent:
            for undo_id in (finished, batches):
                assert old.approve(undo_id).code == 0
                assert (await agent.settled(undo_id))["state"] == "SUCCESS"
    assert old.approve(approved).code == 0

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with desk.serving(token=False) as served:
        agent = ConnectorAgent(desk, served.send, served.tools)
        await agent.approve(await agent.settled({"command_id": waiting}))
        for undo_id in (waiting, approved):
            status = await agent.settled({"command_id": undo_id})
            assert status["state"] == "AWAITING_APPROVAL"
            key = ("--operator-key", str(old.path / "operators/olivia.pem"))
            assert (await desk.asks("approve", undo_id, "--put-back", "product.stock", *key)).code == 0
            assert (await agent.approve(status))["state"] == "SUCCESS"
    assert lite.sql("SELECT stock, (SELECT count(*) FROM line) FROM product") == [(70, 4)]

    # The method of the upgrade note.
    exported = await desk.asks("history", "--since", "365d", "--csv", as_json=False)
    lines = [line for line in exported.stdout.splitlines() if "undo" in line.lower()]
    ids = set(re.findall("cmd_[a-z0-9]*", " ".join(lines)))
    said = {each: (await desk.asks("status", each)).document["say_to_user"] for each in ids}
    assert [each for each in ids if "Remit cancelled what the undo's triggers did" in said[each]] == [finished]
    assert [each for each in ids if "It restored" in said[each]] == [batches]
