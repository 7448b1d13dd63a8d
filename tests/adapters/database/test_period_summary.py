"""`remit history --since` sums up a period."""

from unittest.mock import patch

import pytest

from execution.store.objects import routine
from tests.adapters.database.wrapping import change, wrapped
from tests.support.agent_work import sql_call, working
from tests.system.integration.agent_undo.invoices import column, create_invoices, update


@pytest.fixture
async def bot(desk, lite):
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


async def summary(desk, *options):
    done = await desk.asks("history", *options)
    assert done.code == 0, done.stdout
    with patch.object(routine, "_is_completed_call", return_value=False):  # every job then comes from its status
        by_status = (await desk.asks("history", *options)).document
    assert all(done.document[name] == by_status[name] for name in ("changed", "undone", "failed", "waiting"))
    sections = ("changed", "undone", "failed", "waiting")
    return {name: {job["command_id"] for job in done.document[name]} for name in sections}


async def test_each_job_is_listed_once_as_it_stands(desk, bot, lite):
    changed = await bot.sql(update(1, total=1))
    plan = (await bot.run_plan(sql_call(update(2, total=2)), sql_call(update(3, total=3))))["command_id"]
    undone = await bot.sql(update(4, total=4))
    undo = (await desk.asks("undo", undone)).document
    await bot.approve(await bot.settled(undo | {"next_action": "wait"}))
    rejected = (await bot.propose("shop_sql", change(update(1, total=5))))["command_id"]
    assert (await desk.asks("reject", rejected, "--reason", "no")).code == 0
    await bot.settled({"command_id": rejected, "next_action": "wait"})
    waiting = (await bot.propose("shop_sql", change(update(2, total=6))))["command_id"]
    assert column(lite, "total") == [1, 2, 3, 40]

    expected = {"changed": {changed, plan}, "undone": {undone}, "failed": {rejected}, "waiting": {waiting}}
    nothing = {name: set() for name in expected}
    assert await summary(desk, "--since", "7d") == expected
    assert await summary(desk, "--since", "7d", "--person", "writer") == expected
    assert await summary(desk, "--since", "0s") == nothing | {"waiting": {waiting}}
    assert await summary(desk, "--since", "7d", "--until", "1d") == nothing

    printed = (await desk.asks("history", "--since", "7d", "--limit", "1", as_json=False)).stdout
    print(printed)
    for part in ("writer: 2 changes (2 in shop)", "and 1 more", "Undone: 1", "rejected", "Still waiting: 1"):
        assert part in printed


async def test_a_name_and_a_period_need_the_export(desk):
    assert (await desk.asks("history", "invoice", "--since", "7d")).error == "usage"
