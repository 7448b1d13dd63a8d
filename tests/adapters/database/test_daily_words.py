"""What people and agents are told about a database change, from its preview to its undo."""

import asyncio
import json
import re
from contextlib import asynccontextmanager
from unittest.mock import Mock, patch

import pytest

from adapters.database.preview.forecast import forecast
from server.gateway.errors import standard_refusal
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import SHOP, dump, numbers
from tests.server.console.visitor import text
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected

NOTE = change("UPDATE customer SET note = 'new' WHERE id = 1")


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql(SHOP)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite)
    return desk


@asynccontextmanager
async def running(desk):
    """Like `connected`, whose worker sends no heartbeats, but with that worker listed."""
    async with connected(desk) as agent:
        with patch("execution.store.fleet.workers.live_workers", return_value=[Mock(started_at_ms=0)]):
            yield agent


async def printed(desk, *words):
    return " ".join((await desk.asks(*words, as_json=False)).stdout.split())


async def test_titles_are_quoted_and_internal_names_stay_in_json(shop):
    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", NOTE | {"title": 'Fix" is done'})
        assert waiting["say_to_user"].startswith('"Fix\' is done" is waiting')
        assert "SHOP_" not in await printed(shop, "preview", "show", waiting["command_id"])
        assert "SHOP_APPROVAL" in (await shop.asks("preview", "show", waiting["command_id"])).stdout
        for verb in ("status", "why"):
            shown = await printed(shop, verb, waiting["command_id"])
            assert ("approval" in shown, "SHOP_" in shown, "sql-" in shown) == (True, False, False)
        assert "SHOP_APPROVAL" in (await shop.asks("status", waiting["command_id"])).stdout
        assert "withdrawal worked" in (await agent.propose_undo(waiting))["note"]
        assert "withdrawn" in await printed(shop, "ls")

        done = await agent.approve(await agent.propose("shop_sql", NOTE))
        assert (await agent.undo(done))["say_to_user"].startswith('"A change" was undone.')
        calls = [call("shop_sql", **change(f"UPDATE customer SET note = 'x' WHERE id = {key}")) for key in (1, 2)]
        assert '" was undone.' in (await agent.undo(await agent.run_plan(*calls)))["say_to_user"]


async def test_the_terminal_says_when_a_summary_is_stale_or_could_not_be_checked(shop, lite):
    async with running(shop) as agent:
        command_id = (await agent.propose("shop_sql", NOTE))["command_id"]
        for words in (("approve", command_id, "--show"), ("preview", "show", command_id)):
            lite.sql("UPDATE customer SET note = NULL")
            shown = await printed(shop, *words)
            assert ("+note: " in shown, "out of date" in shown, "could not check" in shown) == (True, False, False)
            lite.sql("UPDATE customer SET note = 'theirs'")
            assert "out of date" in await printed(shop, *words)
    assert "could not check" in await printed(shop, "approve", command_id, "--show")


async def test_a_preview_has_the_rows_or_the_refusal_but_nothing_that_reads_hide(db, tmp_path):
    db.sql("CREATE TABLE member (id integer PRIMARY KEY, cents integer, email text, password_hash text)")
    db.sql("INSERT INTO member VALUES " + ", ".join(f"({n}, {n}00, 'private', 'private')" for n in range(1, 31)))
    desk, file = WrapDesk(tmp_path / "home"), tmp_path / "arguments.json"
    await wrapped(desk, db, "--mask", "email")
    before = dump(db)
    rise = change("UPDATE member SET cents = CASE WHEN id = 17 THEN 1 ELSE cents + 5 END", 30)
    file.write_text(json.dumps({"arguments": rise}))
    async with running(desk) as agent:
        found = await agent.propose("shop_sql", rise, preview=True)
        assert (found["accepted"], "30 rows edited" in found["say_to_user"]) == (False, True)
        first = found["untrusted"]["first_changes"][0]
        assert (first["name"], first["before"], first["after"]) == ("member 17", {"cents": 1700}, {"cents": 1})
        shown = await printed(desk, "preview", "propose", "shop.sql", str(file))
        assert ("rises by 5 in 29 rows" in shown, "cents: 1700 → 1" in shown) == (True, True)
        for sql in ("DELETE FROM member", "UPDATE member SET email = NULL"):
            hidden = await agent.propose("shop_sql", change(sql, 30), preview=True)
            assert (len(hidden["untrusted"]["first_changes"]), "private" in str(hidden)) == (10, False)
        refused = await agent.propose("shop_sql", change("DELETE FROM member"), preview=True)
        assert "30" in refused["untrusted"]["message"]
        assert ((await desk.asks("ls")).document["commands"], dump(db)) == ([], before)
        assert (await agent.propose("shop_sql", change("DELETE FROM member")))["error_code"] == refused["refused_with"]
    shown = await printed(desk, "preview", "propose", "shop.sql", str(file))
    assert ("remit up" in shown, "SHOP_" in shown) == (True, False)
    async with connected(desk, "--no-reads") as agent:
        blind = await agent.propose("shop_sql", rise, preview=True)
        assert ("untrusted" in blind, "not checked" in blind["say_to_user"]) == (False, True)


async def test_the_preview_of_a_plan_reads_each_call_after_the_earlier_ones(any_db, tmp_path):
    any_db.sql("CREATE TABLE member (id integer PRIMARY KEY, cents integer, email text, password_hash text)")
    any_db.sql("INSERT INTO member VALUES (1, 100, 'private', 'private')")
    desk, file = WrapDesk(tmp_path / "home"), tmp_path / "plan.json"
    await wrapped(desk, any_db, "--mask", "email")
    rise = call("shop_sql", **change("UPDATE member SET cents = cents + 5"))
    delete = call("shop_sql", **change("DELETE FROM member WHERE cents = 105"))
    late = call("shop_sql", **change("UPDATE member SET cents = 0"))
    dependent = delete | {"use": [{"call": 1, "from": "/rows", "into": "/title"}]}

    async def preview(*calls):
        plan = {"title": "Tidy up", "calls": list(calls)}
        file.write_text(json.dumps(plan))
        return await agent.send("propose_plan", plan | {"preview": True})

    async with running(desk) as agent:
        found = await preview(rise, delete)
        assert [each["first_changes"][0]["before"]["cents"] for each in found["untrusted"]["calls"]] == [100, 105]
        assert ("1 row deleted" in found["say_to_user"], "private" in str(found)) == (True, False)
        shown = await desk.asks("preview", "propose", "plan", str(file), as_json=False)
        assert (shown.code, "Call 2: 1 row deleted" in shown.stdout) == (0, True)

        refused = await preview(rise, delete, late)
        assert refused["untrusted"]["message"].startswith("Call 3: ")
        shown = await desk.asks("preview", "propose", "plan", str(file))
        assert (shown.code, shown.document["refused_with"]) == (1, "row_count_differs")
        assert shown.document["steps"]

        partly = await preview(rise, dependent, late)
        assert "not counted: 2, 3." in partly["say_to_user"]
    async with connected(desk, "--no-reads") as agent:
        blind = await preview(rise, delete)
        assert ("untrusted" in blind, "may not read" in blind["say_to_user"]) == (False, True)
    assert ((await desk.asks("ls")).document["commands"], any_db.sql("SELECT cents FROM member")) == ([], [(100,)])


def test_an_agent_is_told_that_only_an_operator_can_renew_its_access():
    for code in ("expired", "read_not_granted", "decision_closed", "decision_exhausted", "unpublish_not_granted"):
        assert re.search("an operator must [^.]*`remit up --new-access`", standard_refusal(code).fix), code


async def test_the_agent_is_told_which_trigger_may_change_more(shop, lite):
    lite.sql("CREATE TRIGGER stamp AFTER UPDATE ON customer BEGIN UPDATE ticket SET subject = 'x'; END")
    async with connected(shop) as agent:
        for preview in (True, False):
            assert "trigger stamp" in (await agent.propose("shop_sql", NOTE, preview=preview))["say_to_user"]
        other = change("UPDATE customer SET note = 'x' WHERE id = 2")
        assert "trigger stamp" in (await agent.plan(call("shop_sql", **other)))["say_to_user"]


async def test_history_finds_new_rows_by_the_keys_that_the_database_gave_them(shop, lite):
    lite.sql(
        "CREATE TABLE memo (id INTEGER PRIMARY KEY, n integer);"
        "CREATE TABLE slip (id text PRIMARY KEY NOT NULL DEFAULT (hex(randomblob(16))), n integer)"
    )

    async def history(name):
        return (await shop.asks("history", *name.split())).document["changes"]

    async with connected(shop) as agent:
        one = await agent.run("shop_sql", change("INSERT INTO memo (n) VALUES (77)"))
        for table in ("memo", "slip"):
            many = await agent.run("shop_sql", change(f"{numbers(300)} INSERT INTO {table} (n) SELECT i FROM n", 300))
            assert (many["state"], "new_keys" in str(many)) == ("SUCCESS", False)
    (found,) = await history("memo 1")
    assert (found["command_id"], "+n: 77" in found["objects"][0]["lines"]) == (one["command_id"], True)
    assert [each["objects"][0]["name"] for each in await history("memo 301")] == ["row memo 301"]
    assert (await history("memo 302"), (await history("memo"))[0]["note"]) == ([], "And 297 more.")
    (first,), *_, (last,) = lite.sql("SELECT id FROM slip ORDER BY n")
    assert (await history(f"slip {first}"))[0]["objects"][0]["name"] == f"row slip {first}"
    assert "may have changed" in (await history(f"slip {last}"))[0]["note"]
    assert (await shop.asks("artifact", "erase", many["command_id"], "--reason", "asked", "--yes")).code == 0
    assert await history(f"slip {first}") == []
    assert first.encode() not in b"".join(file.read_bytes() for file in shop.home.glob("remit.db*"))


async def test_the_terminal_shows_plain_decimals_the_system_and_what_it_hides(pg, tmp_path):
    pg.sql("CREATE TABLE member (id integer PRIMARY KEY, fee numeric(5, 2), code text, password_hash text)")
    pg.sql("INSERT INTO member VALUES (1, 9.90, '1.50', 'private')")
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, pg)
    file = tmp_path / "arguments.json"
    file.write_text(json.dumps({"arguments": change("UPDATE member SET fee = 10, code = '2.50'")}))
    async with running(desk) as agent:
        preview = await printed(desk, "preview", "propose", "shop.sql", str(file))
        assert 'fee: 9.90 → 10.00; code: "1.50" → "2.50"' in preview
        waiting = await agent.propose("shop_sql", change("DELETE FROM member"))
        screen = await printed(desk, "approve", waiting["command_id"], "--show")
    assert "system shop" in screen
    assert not {"intent", "place"} & set(screen.split())
    assert "not shown: member.password_hash" in screen


async def test_a_long_preview_reads_as_one_and_a_plain_retry_needs_no_correction(shop, monkeypatch):
    started = asyncio.Event()
    released = asyncio.Event()

    async def slow_forecast(*arguments, **options):
        started.set()
        await released.wait()
        return await forecast(*arguments, **options)

    monkeypatch.setattr("adapters.database.write.tool.forecast", slow_forecast)
    once = change("UPDATE customer SET note = 'new' WHERE id = 1 AND note IS NULL")
    async with running(shop) as agent:
        accepted = await agent.send("propose_shop_sql", {"arguments": once, "wait_seconds": 0})
        query = {"command_id": accepted["command_id"]}
        await started.wait()
        during = await agent.send("query_command_status", query)
        released.set()
        assert "preparing the preview" in during["say_to_user"]
        assert "CHANGED" not in str(during)
        waiting = await agent.send("query_command_status", query | {"wait_seconds": 20})
        await agent.approve(await agent.settled(waiting))
        retry = await agent.propose("shop_sql", once)
    assert retry["deduplicated"]
    assert retry["next_action"] == "stop"


async def test_a_failed_change_gives_its_advice_to_the_agent_and_its_cause_to_the_page(shop, lite):
    async with connected(shop) as agent, operating(shop) as operator:
        waiting = await agent.propose("shop_sql", NOTE)
        lite.sql("UPDATE customer SET note = 'edited meanwhile' WHERE id = 1")
        failed = await agent.approve(waiting)
        assert "propose it again" in failed["fix"]
        shown = text(await operator.command(failed))
        assert "no longer as the approver saw it, so nothing was written" in shown
        assert failed["fix"] not in shown
