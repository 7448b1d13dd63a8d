"""What the inbox and `remit approve --many` say about real changes, and what they leave to a change's own page."""

import sqlite3
from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename
from tests.server.operations.people.conftest import team as team
from tests.system.integration.world import PROPOSER, decided, proposal

ORDINARY_SQL = [
    "UPDATE customer SET name = 'Ann' WHERE id = 1",
    "UPDATE customer SET name = upper(name) WHERE id = 2",
    "UPDATE customer SET name = name || ' Ltd' WHERE id = 3",
    "INSERT INTO customer VALUES (4, 'd')",
    "INSERT INTO customer (id, name) VALUES (5, 'Zoë')",
    "INSERT INTO customer VALUES (6, NULL)",
    "UPDATE invoice SET paid = 1 WHERE id = 1",
    "UPDATE invoice SET paid = 1, total = 12.5 WHERE id = 2",
    "INSERT INTO invoice VALUES (4, 30, 0)",
    "DELETE FROM invoice WHERE id = 3",
]


def in_shop(team, script):
    with closing(sqlite3.connect(team.desk.home.parent / "shop.db", isolation_level=None, timeout=60)) as db:
        db.executescript(script)


def sql(statement, rows=1):
    return {"statements": [{"sql": statement, "rows": rows}], "title": statement[:60]}


async def listed(team, *options):
    items = (await team.run("approve", "--many", "--show", *options)).document["items"]
    return {each["command_id"]: each for each in items}


async def approve_many(team, *hashes):
    named = [word for each in hashes for word in ("--hash", each)]
    key = str(team.desk.home / "operators/ben.pem")
    return (await team.desk.asks("approve", "--many", *named, "--operator-key", key)).document


async def test_ordinary_sql_changes_have_no_warning_and_are_approved_together(team):
    in_shop(team, "CREATE TABLE invoice (id INTEGER PRIMARY KEY, total REAL, paid INTEGER)")
    in_shop(team, "INSERT INTO invoice VALUES (1, 10, 0), (2, 20, 0), (3, 0, 0)")
    agent, ben = await team.agent("ann.codex"), await team.console("ben")
    calls = [await agent.propose("shop_sql", sql(each)) for each in ORDINARY_SQL]
    items = (await listed(team)).values()
    assert [each["by_itself"] for each in items] == [None] * 10
    assert {risk["gravity"] for each in items for risk in each.get("risks", ())} <= {"label", "note"}
    assert "flag state bad" not in (await ben.get("/")).text
    await ben.post("/queue", await ben.selection(*calls))
    assert [(await agent.ended(each))["state"] for each in calls] == ["SUCCESS"] * 10


async def test_both_lists_name_a_cascade_and_a_trigger(team):
    in_shop(
        team,
        "CREATE TABLE tag (id INTEGER PRIMARY KEY, name TEXT); INSERT INTO tag VALUES (1, 'a');"
        "CREATE TABLE label (id INTEGER PRIMARY KEY, tag REFERENCES tag ON DELETE CASCADE);"
        "INSERT INTO label VALUES (1, 1); CREATE TABLE audit (id INTEGER PRIMARY KEY, name TEXT);"
        "CREATE TRIGGER keep_names AFTER UPDATE ON customer BEGIN INSERT INTO audit (name) VALUES (old.name); END",
    )
    agent, ben = await team.agent("ann.codex"), await team.console("ben")
    cascade = await agent.propose("shop_sql", sql("DELETE FROM tag WHERE id = 1"))
    await agent.propose("shop_sql", rename("x"))
    items = await listed(team)
    assert [each["by_itself"] for each in items.values()] == [None, None]
    terminal = " ".join((await team.run("approve", "--many", "--show", as_json=False)).stdout.split())
    inbox = text(await ben.get("/"))
    assert ("keep_names" in terminal, "keep_names" in inbox) == (True, True)
    (warning,) = [each["text"] for each in items[cascade["command_id"]]["risks"] if each["gravity"] == "destructive"]
    assert (warning in terminal, warning in inbox) == (True, True)


@pytest.mark.parametrize("mishap", ["cancelled", "mistyped"])
async def test_the_terminal_skips_the_calls_after_a_skipped_one(team, mishap):
    agent, other = await team.agent("ann.codex"), await team.agent("ann.claude")
    earlier = await agent.propose("shop_sql", rename("x", 3))
    copy = await agent.propose("shop_sql", sql("INSERT INTO customer VALUES (9, 'a')"))
    deletion = await agent.propose("shop_sql", sql("DELETE FROM customer WHERE id = 1"))
    unrelated = await other.propose("shop_sql", rename("y", 2))
    hashes = {command_id: each["content_hash"] for command_id, each in (await listed(team)).items()}
    if mishap == "cancelled":
        await team.run("cancel", copy["command_id"], "--operator", "olivia")
    else:
        hashes[copy["command_id"]] = "0" * 64
    done = await approve_many(team, *hashes.values())
    assert done["approved"] == [earlier["command_id"], unrelated["command_id"]]
    assert {"content_hash": hashes[deletion["command_id"]], "code": "follows_skipped_call"} in done["refused"]
    await agent.ended(earlier)
    await other.ended(unrelated)
    assert team.names() == ["a", "y", "x"]


async def test_an_approval_by_hash_says_that_the_preview_is_out_of_date(team, monkeypatch):
    monkeypatch.setattr("execution.store.fleet.workers.live_workers", lambda *_: [Mock(started_at_ms=0)])
    monkeypatch.setattr("server.operations.approvals.recheck._TERMINAL_WAIT_S", 120)
    agent = await team.agent("ann.codex")
    calls = [await agent.propose("shop_sql", rename("x", row)) for row in (1, 2, 3)]
    in_shop(team, "UPDATE customer SET name = 'edited' WHERE id < 3")
    outputs = []
    for status, options in zip(calls, ({"as_json": False}, {}, {}), strict=True):
        shown = (await team.run("approve", status["command_id"], "--show")).document
        signed = ("--hash", shown["content_hash"], "--operator-key", str(team.desk.home / "operators/ben.pem"))
        outputs.append(await team.run("approve", status["command_id"], *signed, **options))
    assert "out of date" in outputs[0].stdout
    assert [each.document["out_of_date"] for each in outputs[1:]] == [True, False]


async def test_the_terminal_excludes_a_revision_and_both_lists_name_a_notification(world, office, olivia):
    proposer = replace(PROPOSER, decision_id=(await decided(world, risk_class="low")).decision_id)
    first = await world.until_approval(proposal(content="Save 10 percent."), proposer)
    await office.asks("request-changes", first, "--comment", "Make it 15")
    await world.settle(first)
    revision = await world.until_approval(proposal(content="Save 15 percent.", version=2), proposer)
    mailed = await world.until_approval(proposal(article="news", slug="news", notify=["team"]), proposer)
    items = (await office.asks("approve", "--many", "--show")).document["items"]
    assert {each["command_id"]: each["by_itself"] for each in items} == {revision: "needs_own_look", mailed: None}
    inbox = await olivia.get("/")
    assert (f"approve-{mailed}" in inbox.text, "Notifies" in text(inbox)) == (True, True)
    assert "Notifies" in (await office.asks("approve", "--many", "--show", as_json=False)).stdout
