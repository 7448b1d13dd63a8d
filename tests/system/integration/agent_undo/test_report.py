"""The page and the report name what is in the way, and what the undos have left different."""

import csv
import io
import json

import pytest

from execution.intents.undo import selection
from server.console.app import console_app
from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.triggers import trigger
from tests.adapters.database.wrapping import wrapped
from tests.server.console.visitor import Visitor, text
from tests.support.agent_work import reasons, working
from tests.system.integration.agent_undo.invoices import causes, column, create_invoices, detail, update

WALLETS = """
CREATE TABLE wallet (id integer PRIMARY KEY, balance integer);
CREATE TABLE log (entry integer);
INSERT INTO wallet VALUES (1, 0), (2, 0), (3, 0), (4, 0);
"""
ACCOUNTS = """
CREATE TABLE account (id integer PRIMARY KEY, plan text, seats integer, updated_at timestamp);
CREATE TABLE seat (id integer PRIMARY KEY, account_id integer);
INSERT INTO account VALUES (1, 'pro', 1, '2020-01-01 00:00:00'), (2, 'pro', 0, '2020-01-01 00:00:00');
"""


async def opened(bot, path):
    visitor = Visitor(console_app(bot.installation))
    await visitor.logs_in("olivia")
    return await visitor.get(path)


async def csv_rows(bot, work):
    download = await opened(bot, f"/commands/{work['command_id']}/left.csv")
    return list(csv.DictReader(io.StringIO(download.content.decode("utf-8-sig"))))


@pytest.mark.parametrize("on_delete", ["", "ON DELETE CASCADE"])
async def test_a_row_that_a_kept_child_row_needs_is_not_called_edited(desk, lite, on_delete):
    lite.sql("CREATE TABLE team (id integer PRIMARY KEY, name text)")
    lite.sql(f"CREATE TABLE member (id integer PRIMARY KEY, team_id integer REFERENCES team {on_delete})")
    await wrapped(desk, lite)
    async with working(desk) as bot:
        await bot.sql("INSERT INTO team VALUES (2, 'free')")
        parent = await bot.sql("INSERT INTO team VALUES (1, 'needed')")
        child = await bot.sql("INSERT INTO member VALUES (7, 1)")
        result = await bot.operator.approves(await bot.operator.proposes("--except", child))
        page = text(await opened(bot, f"/commands/{result['command_id']}"))
    assert lite.read("SELECT id FROM team") == [(1,)]
    assert reasons(result) == {parent: "referenced", child: "excluded"}
    assert "Needed by rows that were added later" in page
    assert "Edited since" not in page


@pytest.mark.parametrize("calls_max", [200, 3])
async def test_what_triggers_have_left_is_listed_once_for_each_cause(desk, lite, monkeypatch, calls_max):
    monkeypatch.setattr(selection, "CALLS_MAX", calls_max)
    create_invoices(lite)
    lite.sql(WALLETS)
    credit = "UPDATE wallet SET balance = balance + NEW.total WHERE id = NEW.id AND NEW.status = 'refunded'"
    lite.sql(trigger(lite, "refund", "AFTER UPDATE OF status", "invoice", credit))
    lite.sql(trigger(lite, "logged", "AFTER UPDATE", "invoice", "INSERT INTO log VALUES (NEW.id)"))
    await wrapped(desk, lite)
    async with working(desk) as bot:
        await bot.sql("UPDATE invoice SET note = 'wrong' WHERE id < 3", rows=2)
        await bot.sql(update(3, note="wrong"))
        refunds = [await bot.sql(update(number, status="refunded")) for number in (2, 3, 4)]
        work = await bot.operator.proposes()
        assert len(work["risks"]) <= 2, work["risks"]
        assert "wallet 4, triggers changed balance from 0 to 40" in json.dumps(work["risks"])
        result = await bot.operator.approves(work)
        if result["rest"]:
            result = await bot.operator.finishes_rest(result)
        printed = await bot.operator.reads("status", result)
        page = text(await opened(bot, f"/commands/{result['command_id']}"))
        rows = await csv_rows(bot, result)

    (difference,) = result["still_different"]
    assert "wallet.balance" in difference["text"]
    assert [each["change"]["command_id"] for each in difference["changes"]] == refunds[::-1]
    assert f"{refunds[2]} on shop: wallet 4 was 0 and is 40" in printed
    assert ("wallet 4 was 0 and is 40" in page, "Nothing is left" in page) == (True, False)
    cells = [(row["command_id"], row["object"], row["earlier_value"], row["present_value"]) for row in rows]
    assert (refunds[2], "wallet 4", "0", "40") in cells
    assert (len(result["caveats"]), len(rows)) == (2, 5)


@pytest.mark.parametrize("first_change", ["plan = 'free'", "plan = 'free', seats = 3"])
async def test_the_page_finds_an_edit_behind_a_timestamp_and_a_counter_trigger(desk, db, first_change):
    db.sql(ACCOUNTS)
    now = "strftime('%Y-%m-%d %H:%M:%f', 'now')" if db.is_sqlite else "now()"
    count = "UPDATE account SET seats = seats {} 1 WHERE id = {}.account_id"
    db.sql(trigger(db, "seat_added", "AFTER INSERT", "seat", count.format("+", "NEW")))
    db.sql(trigger(db, "seat_removed", "AFTER DELETE", "seat", count.format("-", "OLD")))
    await wrapped(desk, db)
    async with working(desk) as bot:
        edited = await bot.sql(f"UPDATE account SET {first_change}, updated_at = {now} WHERE id = 1")
        await bot.sql(f"UPDATE account SET seats = 5, updated_at = {now} WHERE id = 1")
        await bot.sql("INSERT INTO seat VALUES (1, 2)")
        db.sql("UPDATE account SET plan = 'team' WHERE id = 1")
        work = await bot.operator.proposes()
    assert (reasons(work), len(work["changes"])) == ({edited: "edited"}, 2)


async def test_the_list_names_another_bots_command_and_a_change_in_batches(desk, lite):
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        status = await bot.sql(update(1, status="review"))
        same_value = await bot.sql(update(2, status="review"))
        total = await bot.sql(update(3, total=0))
        await bot.sql(update(4, note="wrong"))
        batch = await bot.does("shop_sql", in_batches("UPDATE invoice SET total = total + 1", 4))
    async with working(desk, "--agent", "colleague") as colleague:
        others = [await colleague.sql(update(number, status="closed")) for number in (1, 2)]
        lite.sql(update(2, status="review"))
        work = await colleague.operator.proposes()
        assert causes(work) == {
            status: ("edited", others[0]),
            total: ("edited", batch),
            same_value: ("blocked", others[1]),
            batch: ("own_undo", ""),
        }
        assert all(each in detail(work, status) for each in ("agent:colleague", f"remit undo {others[0]}"))
        assert f"remit undo {batch}" in detail(work, total)
        await colleague.operator.approves(work)
        await colleague.undo({"command_id": others[0]})
        await colleague.operator.approves(await colleague.operator.proposes())
    assert column(lite, "status") == ["new", "review", "new", "new"]


async def test_the_undo_is_final_and_the_advice_afterwards_names_the_revocation(desk, lite):
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        original = await bot.sql(update(1, total=0))
        assert (await desk.asks("revoke", "agent", "writer", "--reason", "a bad night")).code == 0
        work = await bot.operator.proposes()
        assert "cannot itself be undone" in " ".join((await bot.operator.reads("approve", work, "--show")).split())
        result = await bot.operator.approves(work)
        for undo_id in (result["command_id"], result["changes"][0]["undo_id"]):
            assert "remit reinstate agent writer" in (await desk.asks("undo", undo_id)).document["error"]["fix"]
        repeated = await desk.asks("repeat", original, "--reason", "it was right")
    assert (repeated.error, "remit reinstate" in repeated.document["error"]["fix"]) == ("revoked", True)


async def test_the_list_of_a_first_round_gives_no_oldest_value(desk, lite, monkeypatch):
    monkeypatch.setattr(selection, "CALLS_MAX", 2)
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        for statement in (update(1, status="review"), update(2, total=0), update(1, status="closed")):
            await bot.sql(statement)
        lite.sql(update(1, status="mine"))
        (row,) = await csv_rows(bot, await bot.operator.approves(await bot.operator.proposes()))
    assert (row["earlier_value"], row["oldest_value"], bool(row["warning"])) == ("review", "", True)


async def test_the_page_promises_no_row_that_a_new_type_cannot_hold(desk, pg):
    pg.sql("CREATE TABLE visit (id integer PRIMARY KEY, at timestamp, fee numeric(6, 2))")
    pg.sql("INSERT INTO visit VALUES (1, '2020-01-01 10:00', 1), (2, NULL, 2), (3, NULL, 3)")
    await wrapped(desk, pg)
    async with working(desk) as bot:
        doubtful, _ = [await bot.sql(f"DELETE FROM visit WHERE id = {number}") for number in (1, 2)]
        await bot.sql("UPDATE visit SET fee = 99 WHERE id = 3")
        pg.sql("ALTER TABLE visit ALTER at TYPE timestamptz, ALTER fee TYPE numeric(10, 4)")
        work = await bot.operator.proposes()
        assert (reasons(work), "time zone" in detail(work, doubtful)) == ({doubtful: "refused"}, True)
        assert reasons(await bot.operator.approves(work)) == reasons(work)
    assert pg.sql("SELECT id, fee FROM visit ORDER BY id") == [(2, 2), (3, 3)]
