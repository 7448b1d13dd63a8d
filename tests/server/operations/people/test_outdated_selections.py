"""What an approver learns before and after approving several proposals, of which one is out of date."""

import sqlite3
from contextlib import closing
from unittest.mock import Mock

import pytest

from server.operations.approvals import recheck
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename


@pytest.fixture(autouse=True)
def wait_for_every_comparison(monkeypatch):
    """The worker in this process sends no heartbeats, so it is listed here."""
    monkeypatch.setattr("execution.store.fleet.workers.live_workers", lambda *_: [Mock(started_at_ms=0)])
    monkeypatch.setattr(recheck, "_SELECTION_WAIT_S", 120)


def edit_second_row(team):
    with closing(sqlite3.connect(team.desk.home.parent / "shop.db", isolation_level=None, timeout=60)) as db:
        db.execute("UPDATE customer SET name = 'edited' WHERE id = 2")


async def test_a_selection_skips_a_proposal_that_is_out_of_date(team):
    agent, ben = await team.agent("ann.codex"), await team.console("ben")
    first, stale, last = [await agent.propose("shop_sql", rename(name, row)) for row, name in enumerate("xyz", 1)]
    selection = await ben.selection(first, stale, last)
    edit_second_row(team)
    await ben.post("/queue", selection)
    inbox = await ben.get("/")
    assert "Approved 2 of 3. “Rename to y” was skipped: it is out of date" in text(inbox)
    assert f"reject-{stale['command_id']}" in inbox.text
    for each in (first, last):
        await agent.ended(each)
    assert team.names() == ["x", "edited", "z"]


@pytest.mark.parametrize("place", ["console", "terminal"])
async def test_only_the_calls_that_may_depend_on_an_outdated_one_are_held(team, place):
    agent, ben = await team.agent("ann.codex"), await team.console("ben")
    insertion = {"statements": [{"sql": "INSERT INTO customer VALUES (9, 'new')", "rows": 1}], "title": "Add"}
    calls = [await agent.propose("shop_sql", each) for each in (rename("x", 2), rename("y", 3), insertion, rename("z"))]
    selection = await ben.selection(*calls)
    edit_second_row(team)
    if place == "console":
        await ben.post("/queue", selection)
    else:
        items = (await team.run("approve", "--many", "--show")).document["items"]
        reasons = {each["command_id"]: each["by_itself"] for each in items}
        assert [reasons[each["command_id"]] for each in calls] == ["out_of_date", None, *["follows_outdated_call"] * 2]
        hashes = [word for each in items for word in ("--hash", each["content_hash"])]
        await team.desk.asks("approve", "--many", *hashes, "--operator-key", str(team.desk.home / "operators/ben.pem"))
    approvals = [(await team.at.status.view(each["command_id"])).approval.state for each in calls]
    assert [state == "PENDING" for state in approvals] == [True, False, True, True]
    await agent.ended(calls[1])
    assert team.names() == ["a", "edited", "y"]


async def test_a_conflict_within_a_selection_is_announced_and_its_results_are_counted(team):
    agent, ben = await team.agent("ann.codex"), await team.console("ben")
    calls = [await agent.propose("shop_sql", rename(*each)) for each in (("x", 1), ("y", 1), ("z", 3))]
    before = text(await ben.get("/"))
    assert (before.count("changes the same"), "“Rename to x” changes the same" in before) == (1, True)
    await ben.post("/queue", await ben.selection(*calls))
    await agent.ended(calls[0])
    assert [(await agent.settled(each))["state"] for each in calls[1:]] == ["AWAITING_APPROVAL"] * 2
    assert "Of the 3 that you approved together: 1 done, 2 held." in text(await ben.get("/"))
    assert team.names() == ["x", "b", "c"]


async def test_a_list_keeps_what_a_page_has_found_although_no_worker_responds_in_time(team, monkeypatch):
    agent = await team.agent("ann.codex")
    stale = await agent.propose("shop_sql", rename("x", 2))
    edit_second_row(team)
    await team.run("approve", "--many", "--show")
    monkeypatch.setattr(recheck, "_SELECTION_WAIT_S", 2)
    monkeypatch.setattr("execution.store.reads.reads.claim", lambda *_: [])
    (item,) = (await team.run("approve", "--many", "--show")).document["items"]
    assert (item["command_id"], item["by_itself"]) == (stale["command_id"], "out_of_date")


async def test_a_list_says_which_diffs_it_had_no_time_to_compare(team, monkeypatch):
    agent = await team.agent("ann.codex")
    await agent.propose("shop_sql", rename("x", 2))
    (compared,) = (await team.run("approve", "--many", "--show")).document["items"]
    edit_second_row(team)
    monkeypatch.setattr(recheck, "_SELECTION_WAIT_S", 0)
    (skipped,) = (await team.run("approve", "--many", "--show")).document["items"]
    assert compared["notes"] == []
    assert "may be out of date" in " ".join(skipped["notes"])
