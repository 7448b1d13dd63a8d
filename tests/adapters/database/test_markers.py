"""A marker records what stands now, and only its own command can count it as a success."""

import asyncio
import json
from dataclasses import replace

import pytest

from execution.intents.model import Conflict
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import SHOP, Writer, arguments
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.wrapping.restores import back_up, operator, restored

CREDIT = "UPDATE account SET balance = balance + 30 WHERE id = 1"


def balance(db):
    return db.sql("SELECT balance FROM account WHERE id = 1")[0][0]


def as_written_by_0_4_0(writer):
    marker = writer.client.settings.marker
    for key, summary in writer.db.sql(f'SELECT "key", summary FROM {marker}'):
        counts = {name: value for name, value in json.loads(summary).items() if name not in ("command", "undone")}
        writer.db.sql(f"UPDATE {marker} SET summary = '{json.dumps(counts)}' WHERE \"key\" = '{key}'")


@pytest.mark.parametrize("is_old", [False, True])
@on_all_databases
async def test_a_new_command_with_a_lost_key_is_announced_written_and_undone(db, is_old):
    writer = Writer(db, SHOP)
    unwarned = await writer.propose(CREDIT, key="k")
    await (await (await writer.propose(CREDIT, key="k")).apply()).undo()
    if is_old:
        as_written_by_0_4_0(writer)
    assert (await writer.refused(unwarned.apply())).code == "current_value_changed"

    second = await writer.propose(CREDIT, key="k")
    assert "were undone afterwards" in second.preview.warning
    resent = replace(second.call, approved=second.preview.state, is_resend=True)
    assert await second.operation.lookup(resent) is None
    await second.apply()
    assert balance(db) == 130

    third = await writer.propose(CREDIT, key="k")
    assert "were not undone" in third.preview.warning
    await third.apply()
    assert balance(db) == 160
    undo = await third.propose_undo()
    assert await undo.operation.lookup(replace(undo.call, is_resend=True)) is None
    await undo.apply()
    assert balance(db) == 130


@pytest.mark.parametrize("is_old", [False, True])
@on_all_databases
async def test_an_undone_write_is_no_success_and_is_neither_applied_nor_undone_again(db, is_old):
    writer = Writer(db, SHOP)
    written = await writer.run(CREDIT)
    undo = await written.undo()
    if is_old:
        as_written_by_0_4_0(writer)
    written.call = replace(written.call, is_resend=True)
    with pytest.raises(Conflict):
        await written.operation.lookup(written.call)
    assert (await writer.refused(written.apply())).code == "already_undone"
    assert (await undo.operation.lookup(replace(undo.call, is_resend=True))).data == {"rows": 1}

    db.sql("UPDATE account SET balance = 130 WHERE id = 1")
    written.call = replace(written.call, is_resend=False)
    again = await written.undo()
    assert (again.changes, again.result.data, balance(db)) == ((), {"rows": 0}, 130)


@pytest.mark.slow
@on_all_databases
async def test_a_change_that_was_undone_after_the_backup_is_written_when_it_is_proposed_again(db, tmp_path):
    db.sql(SHOP)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    back_up(desk)
    async with connected(desk) as agent:
        assert (await agent.undo(await agent.run(TOOL, arguments(CREDIT))))["state"] == "SUCCESS"
    async with restored(desk) as agent:
        await operator(desk, "freeze", "off")
        waiting = await agent.propose(TOOL, arguments(CREDIT))
        assert "already ran" in str(waiting["warnings"])
        await desk.approve(waiting)
        assert (await agent.settled(waiting))["state"] == "SUCCESS"
    assert balance(db) == 130


@on_all_databases
async def test_a_retry_is_a_duplicate_unless_it_sets_the_same_values_on_the_same_rows(db, tmp_path):
    db.sql("CREATE TABLE coupon (id integer PRIMARY KEY, owner integer); INSERT INTO coupon (id) VALUES (1), (2), (3)")
    give = arguments("UPDATE coupon SET owner = 41 WHERE id = (SELECT min(id) FROM coupon WHERE owner IS NULL)")
    take = arguments("UPDATE coupon SET owner = 7 WHERE id = 3")
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    async with connected(desk) as agent:
        for change in (give, take):
            first = await agent.run(TOOL, change)
            for _ in range(2):
                assert (await agent.propose(TOOL, change))["command_id"] == first["command_id"]
        assert db.sql("SELECT owner FROM coupon ORDER BY id") == [(41,), (None,), (7,)]

        db.sql("UPDATE coupon SET owner = NULL")
        for change in (give, take):
            again = await agent.propose(TOOL, change)
            assert "already ran" not in str(again)
            assert (await agent.approve(again))["state"] == "SUCCESS"
    assert db.sql("SELECT owner FROM coupon ORDER BY id") == [(41,), (None,), (7,)]
