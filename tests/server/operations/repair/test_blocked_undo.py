"""An undo that a later change blocks names that change, and says what to do."""

import re
import sqlite3
from contextlib import closing

import pytest

from tests.server.operations.people.conftest import team as team
from tests.support.access.people import ask_for_undo, ended, finished_change


async def change(team, agent, sql):
    status = await agent.propose("shop_sql", {"statements": [{"sql": sql, "rows": 1}], "title": "Change"})
    assert await team.approve("ben", status) is None
    await ended(team, status)
    return status


async def blocked_undo(team, status):
    """Return the undo, and the commands that `remit why` tells the operator to undo."""
    undo = await ask_for_undo(team, status)
    assert (await ended(team, undo)).ending == "failed"
    advice = (await team.desk.asks("why", undo["command_id"])).document["next"]
    assert "No action needed" not in advice
    return undo, [{"command_id": each} for each in re.findall(r"remit undo (cmd_\w+)", advice)]


def edit_by_hand(team, sql):
    with closing(sqlite3.connect(team.desk.home.parent / "shop.db")) as db, db:
        db.execute(sql)


@pytest.mark.parametrize("as_plan", [False, True])
async def test_following_the_advice_puts_the_row_back(team, as_plan):
    edit_by_hand(team, "ALTER TABLE customer ADD COLUMN city TEXT")
    agent, first = await finished_change(team, as_plan=as_plan)
    other = await team.agent("helper")
    second = await change(team, other, "UPDATE customer SET name = 'y' WHERE id = 1")
    await change(team, other, "UPDATE customer SET name = 'another row' WHERE id = 2")
    await change(team, other, "UPDATE customer SET city = 'another column' WHERE id = 1")
    third = await change(team, other, "DELETE FROM customer WHERE id = 1")

    undo, to_undo = await blocked_undo(team, first)
    assert to_undo == [{"command_id": each["command_id"]} for each in (third, second, first)]
    assert third["command_id"] in (await team.desk.asks("status", undo["command_id"], as_json=False)).stdout
    title = (await team.at.status.view(third["command_id"])).short_title
    assert f'/commands/{third["command_id"]}">{title}</a>' in (await (await team.console("ben")).command(undo)).text
    assert third["command_id"] not in str(await agent.send("query_command_status", undo))

    for each in to_undo:
        next_undo = await ask_for_undo(team, each)
        assert await team.approve("ben", next_undo) is None
        await ended(team, next_undo)
    assert team.names() == ["a", "another row", "c"]
    assert "remit undo" not in (await team.desk.asks("why", undo["command_id"])).document["next"]


async def test_the_update_of_an_inserted_row_is_named_only_to_those_who_may_see_it(team):
    inserted = await change(team, await team.agent("helper"), "INSERT INTO customer (name) VALUES ('new')")
    updated = await change(team, await team.agent("ann.codex"), "UPDATE customer SET name = 'y' WHERE id = 4")
    undo, to_undo = await blocked_undo(team, inserted)
    assert to_undo[0]["command_id"] == updated["command_id"]
    page = await (await team.console("dan")).command(undo)
    assert 'id="blocked-undo"' in page.text
    assert updated["command_id"] not in page.text


async def test_an_edit_outside_remit_is_blamed_on_no_command(team):
    _, first = await finished_change(team)
    edit_by_hand(team, "UPDATE customer SET name = 'by hand' WHERE id = 1")
    _, to_undo = await blocked_undo(team, first)
    assert to_undo == [{"command_id": first["command_id"]}]


async def test_the_undo_of_an_agents_work_points_to_what_stays(team):
    await finished_change(team)
    edit_by_hand(team, "UPDATE customer SET name = 'by hand' WHERE id = 1")
    asked = await team.run("undo", "--agent", "ann.codex", "--since", "1h", "--operator", "olivia")
    undo_id = (await ended(team, asked.document)).command_id
    assert f"remit status {undo_id}" in (await team.desk.asks("why", undo_id)).document["next"]
