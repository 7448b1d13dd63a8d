"""A plan's later call changes rows that an earlier one has changed."""

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected
from tests.support.database.writes import PAUSES

MEMBERS = """
CREATE TABLE team (id integer PRIMARY KEY, name varchar(20));
CREATE TABLE member (id integer PRIMARY KEY, status varchar(20), created_at timestamp NULL, updated_at timestamp NULL,
  team_id integer, FOREIGN KEY (team_id) REFERENCES team (id) ON DELETE SET NULL);
INSERT INTO team VALUES (1, 'red');
INSERT INTO member (id, status, created_at, team_id)
  VALUES (1, 'active', '2020-01-01 00:00:00', 1), (2, 'active', '2020-01-01 00:00:00', 1);
"""
BLOCK = call("shop_sql", **change("UPDATE member SET status = 'blocked', updated_at = CURRENT_TIMESTAMP WHERE id = 1"))
DELETE = call("shop_sql", **change("DELETE FROM member WHERE id = 1"))


async def members(database, tmp_path):
    database.sql(MEMBERS)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, database)
    return desk


@on_all_databases
async def test_one_approval_covers_a_timestamp_that_an_earlier_call_sets(db, tmp_path):
    async with connected(await members(db, tmp_path)) as agent:
        waiting = await agent.plan(BLOCK, DELETE)
        assert PAUSES not in await agent.page(waiting)
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert db.sql("SELECT id FROM member") == [(2,)]


@pytest.mark.parametrize("edit", ["team_id = NULL", "created_at = '2021-01-01 00:00:00'"])
async def test_it_covers_no_other_edit(lite, tmp_path, edit):
    desk = await members(lite, tmp_path)
    async with connected(desk) as agent:
        waiting = await agent.plan(BLOCK, DELETE)
        lite.sql(f"UPDATE member SET {edit} WHERE id = 1")
        assert (await agent.approve(waiting))["state"] != "SUCCESS"
    assert lite.sql("SELECT count(*) FROM member") == [(2,)]


async def test_the_page_says_when_a_plan_may_ask_again(lite, tmp_path):
    both = {"title": "Purge", "statements": [{"sql": "DELETE FROM member", "rows": 2}]}
    async with connected(await members(lite, tmp_path)) as agent:
        assert PAUSES in await agent.page(await agent.plan(BLOCK, call("shop_sql", **both)))


async def test_the_summary_quotes_a_change_of_the_row_that_it_names(lite, tmp_path):
    desk = await members(lite, tmp_path)
    lite.sql("INSERT INTO member (id, team_id) VALUES (3, 1), (4, 1)")
    async with connected(desk) as agent:
        waiting = await agent.plan(call("shop_sql", **change("DELETE FROM team WHERE id = 1")), BLOCK)
        shown = (await desk.asks("approve", waiting["command_id"], "--show", as_json=False)).stdout
    assert 'team_id: "1 (red)" → null' in " ".join(shown.split())
