"""A waiting proposal shows what has become of its agent's and its approvers' access."""

import contextlib
import sqlite3
from datetime import UTC, datetime, timedelta

import pytest

from server.operations.people import bot_decisions
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import editing, in_both, rename
from tests.support.access.administrators import administrator
from tests.support.access.people import ended


async def test_the_page_says_that_a_change_to_a_lost_system_will_fail(team):
    status = await (await team.agent("helper")).propose("shop_sql", rename("x"))
    ben = await team.console("ben")
    assert "Remit makes the change now" in text(await ben.proposal(status))
    await team.run("people", "set", "dan", "--read-only")

    page = text(await ben.proposal(status))
    assert "no longer allows changes to shop, so this change will fail" in page
    assert "Remit makes the change now" not in page
    await team.run("people", "set", "dan", "--no-read-only")
    assert "error" not in await ben.approves(status)
    await ended(team, status)
    assert team.names()[0] == "x"


@pytest.mark.parametrize("change", [{"systems": ["crm"]}, {"roles": ["audit"]}, {"until": "2020-01-01T00:00:00Z"}])
async def test_an_approval_by_someone_who_has_lost_the_system_is_not_counted(team, change):
    with editing(team.desk) as settings:
        settings["team"]["two_approvers"] = {"shop": {"rows": 0}}
    status = await (await team.agent("helper")).propose("shop_sql", rename("x"))
    assert await team.approve("ann", status) is None
    ben = await team.console("ben")

    async def is_counted():
        pages = [text(await ben.proposal(status)), text(await ben.get("/")), text(await ben.command(status))]
        shown = await team.desk.asks("status", status["command_id"], as_json=False)
        return any("1 of 2" in each for each in (*pages, shown.stdout))

    assert await is_counted()
    with editing(team.desk) as settings:
        settings["operator"]["ann"].update(change)
    assert not await is_counted()


@pytest.mark.parametrize("narrowed", ["owner's tables", "owner's systems", "bot's tables"])
async def test_the_page_warns_of_exactly_those_proposals_that_a_bot_may_no_longer_make(team, monkeypatch, narrowed):
    async def has_no_preview_yet(*_):
        return True

    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "crm.db")) as db:
        db.execute("CREATE TABLE invoice (id INTEGER PRIMARY KEY)")
    scope = ("--system", "shop", "--system", "crm", "--until", "60d", "--operator", "olivia")
    await team.run("bot", "add", "sync", "--owner", "dan", *scope)
    (listed,) = (await team.run("bot", "ls")).document["bots"]
    bot = await team.agent("dan.bot.sync", decision_id=listed["decision_id"])
    kept = await bot.propose("shop_sql", rename("x"))
    lost = [await bot.propose("crm_sql", rename("y")), await bot.plan(*in_both("z", 2))]
    tables = ("--table", "shop:customer", "--table", "crm:invoice")
    if narrowed == "bot's tables":
        monkeypatch.setattr(bot_decisions, "_is_within", has_no_preview_yet)  # or else they are cancelled
        monkeypatch.setattr("server.operations.previews.dry_runs.is_worker_running", lambda *_, **__: True)
        last_day = (datetime.now(UTC) + timedelta(days=70)).date().isoformat()
        fields = {"writes": "tables", "tables": "shop:customer, crm:invoice", "last_day": last_day}
        await (await administrator(team, "olivia")).changes("limit bot", "sync", fields)
    else:
        await team.run("people", "set", "dan", *(tables if narrowed == "owner's tables" else ("--system", "shop")))

    ben = await team.console("ben")
    assert "this change will fail" not in text(await ben.proposal(kept))
    warning = "no longer allows changes to crm" if narrowed == "owner's systems" else "in crm only to invoice"
    for status in lost:
        assert f"{warning}, so this change will fail" in text(await ben.proposal(status))
    for status in (kept, lost[0]):
        assert await team.approve("ben", status) is None
        await ended(team, status)
    assert (team.names(), team.names("crm")) == (["x", "b", "c"], ["a", "b", "c"])
