"""An undo of an agent's work that a release left waiting finishes as its page showed it."""

import pytest

from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.agent_work import reasons, working
from tests.support.releases import RELEASED
from tests.support.services import wait_until
from tests.system.e2e.http_world import reachable
from tests.system.e2e.world import COMMAND_MAX_S
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = [pytest.mark.xdist_group(__name__), pytest.mark.parametrize("release", ["22eabc42"], indirect=True)]
ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY, price integer);
INSERT INTO item VALUES (1, 10), (2, 20), (3, 30), (4, 40);
"""
REFUSAL = "CREATE TRIGGER final BEFORE UPDATE ON item WHEN OLD.id = 3 BEGIN SELECT RAISE(ABORT, 'It is final'); END"
STATEMENTS = {
    "done first": "UPDATE item SET price = 11 WHERE id = 1",
    "done again": "UPDATE item SET price = 12 WHERE id = 1",
    "done and edited": "UPDATE item SET price = 21 WHERE id = 2",
    "done later": "UPDATE item SET price = 31 WHERE id = 3",
    "done deletion": "DELETE FROM item WHERE id = 4",
}


async def home_with_waiting_undo(release, folder, lite):
    """Return the home, the `agent_undo` of the undo's status, and the ID of the change that has to stay."""
    lite.sql(ITEMS)
    old = wrapped_home(release, folder, "shop", "--database", lite.path)
    ids = await write_history(old, {name: ("shop_sql", arguments(sql)) for name, sql in STATEMENTS.items()})
    lite.sql("UPDATE item SET price = 777 WHERE id = 2")
    with reachable(old, command=RELEASED, PYTHONPATH=str(old.source)):
        undo = old.remit("undo", "--agent", "writer", "--since", "12h").document["command_id"]
        wait_until(lambda: old.remit("approve", undo, "--show").code == 0, timeout_s=COMMAND_MAX_S)
    return old, old.remit("status", undo).document["agent_undo"], ids["done and edited"]


async def upgraded_desk(old):
    desk = WrapDesk(old.path)
    assert (await desk.asks("upgrade", "--check")).code == 0
    assert (await desk.asks("migrate")).code == 0
    return desk


def prices(lite):
    return dict(lite.sql("SELECT id, price FROM item"))


@pytest.mark.parametrize("is_signed", [False, True])
async def test_a_released_undo_of_an_agents_work_finishes(release, lite, tmp_path, is_signed):
    old, work, edited = await home_with_waiting_undo(release, tmp_path, lite)
    shown = old.remit("approve", work["command_id"], "--show").document["content_hash"]
    if is_signed:
        assert old.approve(work["command_id"]).code == 0
    assert prices(lite) == {1: 12, 2: 777, 3: 31}

    desk = await upgraded_desk(old)
    async with working(desk, token=False) as bot:
        if not is_signed:
            assert (await desk.asks("approve", work["command_id"], "--show")).document["content_hash"] == shown
            await bot.operator.signs(work)
        result = await bot.operator.result(work)
    assert (result["stage"], reasons(result)) == ("done", {edited: "edited"})
    assert prices(lite) == {1: 10, 2: 777, 3: 30, 4: 40}
    assert (await desk.asks("verify")).code == 0


async def test_a_released_undo_stops_at_a_refusal_as_it_was_signed(release, lite, tmp_path):
    old, work, _ = await home_with_waiting_undo(release, tmp_path, lite)
    assert old.approve(work["command_id"]).code == 0
    lite.sql(REFUSAL)

    async with working(await upgraded_desk(old), token=False) as bot:
        result = await bot.operator.result(work)
    assert (result["stage"], prices(lite)[1], prices(lite)[3]) == ("stopped", 12, 31)
