"""Which of an agent's changes one approval puts back, and which stay."""

import asyncio
import contextlib
import json
import sqlite3

import pytest

from execution.core.calls.undo import SAVED_MS
from execution.core.plans.groups import progress_of
from execution.intents.undo import selection
from execution.intents.undo.selection import select_work
from server.operations.repair.agent_work import parse_selection, summarize_work
from tests.adapters.database.batches.running import in_batches
from tests.adapters.database.wrapping import wrapped
from tests.support.agent_work import changed_lines, reasons, sql_call, values, working
from tests.system.integration.agent_undo.invoices import causes

ITEMS = """
CREATE TABLE item (id integer PRIMARY KEY, price integer, note text);
INSERT INTO item VALUES (1, 10, ''), (2, 20, ''), (3, 30, ''), (4, 40, '');
"""
AUDITED_ITEMS = """
CREATE TABLE item (id serial PRIMARY KEY, price integer, updated_at timestamptz DEFAULT now());
CREATE TABLE part (id serial PRIMARY KEY, item_id integer REFERENCES item);
CREATE TABLE log (id serial PRIMARY KEY, action text);
INSERT INTO item (price) VALUES (10), (20);
CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.updated_at = now(); RETURN NEW; END';
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
  AS 'BEGIN INSERT INTO log (action) VALUES (TG_OP); RETURN NULL; END';
CREATE TRIGGER stamp BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION stamp();
CREATE TRIGGER audit AFTER INSERT OR UPDATE OR DELETE ON item FOR EACH ROW EXECUTE FUNCTION audit();
"""


def set_price(item, price):
    return f"UPDATE item SET price = {price} WHERE id = {item}"


def prices(database):
    return [price for (price,) in database.sql("SELECT price FROM item ORDER BY id")]


@pytest.fixture
async def bot(desk, lite):
    lite.sql(ITEMS)
    await wrapped(desk, lite)
    async with working(desk) as agent:
        yield agent


@pytest.mark.behaviour("readme.bad-night")
async def test_the_page_has_what_stays_then_totals_then_one_diff_for_each_row(bot, lite):
    for price in range(11, 16):
        await bot.sql(set_price(1, price))
    edited = await bot.sql(set_price(2, 21))
    lite.sql(set_price(2, 777))
    lite.sql("UPDATE item SET note = 'mine' WHERE id = 1")
    period = await parse_selection(bot.installation, "writer", "1h")
    summary = await summarize_work(bot.installation, period, operator="olivia")
    assert (summary.command_count, [each.text for each in summary.totals]) == (6, ["2 rows changed"])

    work = await bot.operator.proposes()
    assert (reasons(work), values(work, edited)) == ({edited: "edited"}, [("20", "21", "777")])
    assert list(map(changed_lines, work["diffs"])) == [["-price: 15", "+price: 10"]]
    page = await bot.operator.reads("approve", work, "--show")
    places = [page.index(text) for text in (edited, "may belong", "shop, item: 1 row changed", "-price", "still write")]
    assert places == sorted(places)
    assert (await bot.operator.asks()).document["command_id"] == work["command_id"]

    result = await bot.operator.approves(work)
    assert (result["stage"], result["rest"]) == ("done", None)
    assert lite.sql("SELECT price, note FROM item WHERE id < 3") == [(10, "mine"), (777, "")]
    assert edited in await bot.operator.reads("watch", work)
    again = await bot.operator.proposes()
    assert (again["stage"], reasons(again), again["rest"]) == ("stopped", {edited: "edited"}, None)


async def test_a_large_change_that_stays_counts_all_its_rows(bot, lite):
    lite.sql("INSERT INTO item VALUES " + ", ".join(f"({item}, {item}, '')" for item in range(5, 1501)))
    await bot.sql("UPDATE item SET price = price + 1 WHERE id > 0", rows=1500)
    lite.sql(set_price(2, 777))
    (stay,) = (await bot.operator.proposes())["stays"]
    assert "All 1,500 rows that this change wrote stay as they are: item 1" in stay["detail"]
    assert stay["detail"].endswith(" and 1,495 more.")


async def test_a_plan_stays_whole_and_blocks_only_the_fields_that_it_wrote(bot, lite):
    earlier = await bot.sql(set_price(2, 21))
    await bot.sql("UPDATE item SET note = 'wrong' WHERE id = 2")
    first, second = await bot.plans(sql_call(set_price(1, 11)), sql_call(set_price(2, 22)))
    await bot.sql(set_price(2, 23))
    lite.sql(set_price(1, 777))
    result = await bot.operator.approves(await bot.operator.proposes())
    assert reasons(result) == {first: "edited", second: "with_plan", earlier: "blocked"}
    assert lite.sql("SELECT price, note FROM item WHERE id < 3") == [(777, ""), (22, "")]


async def test_an_edit_survives_between_two_changes_and_with_the_agents_earlier_value(bot, lite):
    before_edit = await bot.sql(set_price(1, 11))
    lite.sql(set_price(1, 777))
    await bot.sql(set_price(1, 12))
    first = await bot.sql(set_price(2, 21))
    second = await bot.sql(set_price(2, 22))
    lite.sql(set_price(2, 21))
    result = await bot.operator.approves(await bot.operator.proposes())
    assert reasons(result) == {before_edit: "edited", second: "edited", first: "blocked"}
    assert prices(lite) == [777, 21, 30, 40]


async def test_a_trigger_does_not_hide_an_edit_until_its_turn(desk, lite):
    lite.sql(ITEMS)
    lite.sql(
        "CREATE TRIGGER total AFTER UPDATE OF price ON item BEGIN UPDATE item SET note = 'repriced' WHERE id = 4; END"
    )
    await wrapped(desk, lite)
    async with working(desk) as bot:
        _, edited, _ = [await bot.sql(set_price(item, 1)) for item in (1, 2, 3)]
        lite.sql(set_price(2, 777))
        result = await bot.operator.approves(await bot.operator.proposes())
    assert (reasons(result), prices(lite)) == ({edited: "edited"}, [10, 777, 30, 40])


async def test_an_edit_after_the_preview_stays_and_the_others_are_undone(bot, lite):
    _, edited, _ = [await bot.sql(set_price(item, 1)) for item in (1, 2, 3)]
    work = await bot.operator.proposes()
    lite.sql(set_price(2, 777))
    result = await bot.operator.approves(work)
    assert (reasons(result), prices(lite), result["rest"]) == ({edited: "edited"}, [10, 777, 30, 40], None)


@pytest.mark.parametrize("has_others", [False, True])
async def test_such_an_edit_leaves_a_plan_whole(bot, lite, has_others):
    if has_others:
        await bot.sql(set_price(3, 1))
    edited, other = await bot.plans(sql_call(set_price(1, 1)), sql_call(set_price(2, 1)))
    work = await bot.operator.proposes()
    lite.sql(set_price(1, 777))
    assert reasons(await bot.operator.approves(work)) == {edited: "edited", other: "with_plan"}
    assert prices(lite) == [777, 1, 30, 40]


async def test_one_approval_is_enough_with_timestamps_an_audit_trigger_and_new_parents(desk, pg):
    pg.sql(AUDITED_ITEMS)
    await wrapped(desk, pg)
    async with working(desk) as bot:
        await bot.sql("INSERT INTO item (price) VALUES (30)")
        await bot.sql("INSERT INTO part (item_id) VALUES (3)")
        await bot.sql(set_price(3, 31))
        await bot.sql(set_price(1, 11))
        edited = await bot.sql(set_price(2, 21))
        await bot.sql(set_price(1, 12))
        await bot.sql("DELETE FROM item WHERE id = 1")
        pg.sql(set_price(2, 777))
        result = await bot.operator.approves(await bot.operator.proposes())
    assert (reasons(result), prices(pg)) == ({edited: "edited"}, [10, 777])


async def test_a_change_in_batches_needs_its_own_undo(bot, lite):
    large = await bot.does("shop_sql", in_batches("UPDATE item SET price = price + 1", 4))
    await bot.sql(set_price(1, 1))
    result = await bot.operator.approves(await bot.operator.proposes())
    assert (reasons(result), prices(lite)) == ({large: "own_undo"}, [11, 21, 31, 41])


async def test_the_command_returns_once_its_page_can_be_approved(bot):
    await bot.sql(set_price(1, 1))
    printed = await bot.desk.asks("undo", "--agent", "writer", "--since", "1h", as_json=False)
    assert "Changes to undo: 1." in printed.stdout


async def test_more_than_one_plan_holds_is_undone_newest_first_without_splitting_a_plan(bot, lite, monkeypatch):
    monkeypatch.setattr(selection, "CALLS_MAX", 2)
    await bot.plans(sql_call(set_price(1, 1)), sql_call(set_price(2, 1)))
    await bot.sql(set_price(2, 2))
    newest = await bot.operator.approves(await bot.operator.proposes())
    assert prices(lite) == [1, 1, 30, 40]
    rest = await bot.operator.approves(await bot.operator.proposes_rest(newest))
    assert (rest["rest"], prices(lite)) == (None, [10, 20, 30, 40])


async def test_the_selection_leaves_out_undos_exceptions_and_later_changes(bot, lite):
    await bot.undo({"command_id": await bot.sql(set_price(1, 1))})
    kept = await bot.sql(set_price(2, 1))
    await bot.sql(set_price(3, 1))
    assert (await bot.operator.asks("--until", "1h")).error == "nothing_to_undo"
    work = await bot.operator.proposes("--except", kept[:-3], "--system", "shop")
    await bot.sql(set_price(4, 1))
    assert reasons(await bot.operator.approves(work)) == {kept: "excluded"}
    assert prices(lite) == [10, 1, 30, 1]


async def test_old_changes_stay_and_those_outside_a_persons_roles_are_only_counted(bot):
    await bot.sql(set_price(1, 1))
    at = bot.installation
    period = await parse_selection(at, "writer", "1h")
    next_month_ms = at.clock.now_ms() + SAVED_MS
    old = await at.store.read(lambda conn: select_work(conn, at.catalog, at.tenant, period, next_month_ms))
    assert [stay.reason for stay in old.selected.stays] == ["too_old"]

    with bot.desk.settings.open("a") as settings:
        settings.write(
            f'\n[operator.ann]\nkey = "{bot.desk.staffed("ann")}"\nroles = ["approve"]\nintents = ["publish"]\n'
        )
    refused = await bot.operator.asks("--operator", "ann")
    assert (refused.error, refused.document["stays"]) == ("nothing_to_undo", [])
    assert "do not cover 1 more change" in refused.stderr


async def test_edited_values_are_masked_and_the_agent_gets_none(bot, lite):
    secret = "ghp_" + "a1B2c3D4e5F6g7H8i9J0k1L2m3N4o5P6q7R8"
    edited = await bot.sql("UPDATE item SET note = 'wrong' WHERE id = 1")
    await bot.sql(set_price(2, 1))
    lite.sql(f"UPDATE item SET note = 'private {secret}' WHERE id = 1")
    work = await bot.operator.proposes()
    assert "private" in values(work, edited)[0][2]
    assert secret not in json.dumps(work)
    assert "private" not in json.dumps(await bot.settled(work))


async def test_a_new_preview_sorts_again(bot, lite):
    first, second = [await bot.sql(set_price(item, 1)) for item in (1, 2)]
    work = await bot.operator.proposes()
    key = str(bot.desk.home / "operators/olivia.pem")
    for item, staying in ((2, {second}), (1, {first, second})):
        lite.sql(set_price(item, 777))
        await bot.operator.reads("approve", work, "--preview-again", "--operator-key", key)
        await bot.settled(work)
        work = (await bot.desk.asks("status", work["command_id"])).document["agent_undo"]
        assert (set(reasons(work)), set(reasons(work).values())) == (staying, {"edited"})
    assert work["stage"] == "stopped"


@pytest.mark.parametrize(
    "options",
    [
        "",
        "--agent writer",
        "--since 1h",
        f"cmd_{1:026} --agent writer --since 1h",
        f"cmd_{1:026} --except cmd_2",
        "--agent writer --since yesterday",
        "--agent writer --since 1h --until 2h",
        "--agent writer --since 1h --system nowhere",
    ],
)
def test_bad_options_are_usage_errors(desk, options):
    assert desk.remit("undo", *options.split()).code == 2


async def test_erasing_a_command_that_stayed_erases_its_values_on_the_page(bot, lite):
    edited = await bot.sql("UPDATE item SET note = 'Ann Lee' WHERE id = 1")
    undone = await bot.sql(set_price(2, 1))
    lite.sql("UPDATE item SET note = 'mine' WHERE id = 1")
    work = await bot.operator.proposes()
    erase = ("artifact", "erase", "--yes", "--reason", "requested")
    assert work["command_id"] in (await bot.desk.asks(*erase, edited)).stdout
    await bot.operator.approves(work)
    assert (await bot.desk.asks(*erase, edited)).code == 0
    with contextlib.closing(sqlite3.connect(bot.desk.home / "remit.db")) as journal:
        assert journal.execute("SELECT sha256 FROM artifacts WHERE instr(content, ?)", [b"Ann Lee"]).fetchall() == []
    assert (await bot.desk.asks(*erase, undone)).code == 0
    assert (await bot.desk.asks("status", work["command_id"])).code == 0


async def test_a_second_undo_is_refused_while_the_first_runs(bot, lite):
    await bot.sql(set_price(1, 1))
    work = await bot.operator.proposes()
    freeze = ("--scope", "system:shop", "--reason", "pause")
    assert (await bot.desk.asks("freeze", "on", *freeze)).code == 0
    await bot.operator.signs(work)
    async with asyncio.timeout(30):
        while True:
            if progress_of(await bot.installation.status.saga(work["command_id"])).calls:
                break
            await asyncio.sleep(0.1)
    refused = await bot.operator.asks()
    assert refused.error == "undo_under_way"
    assert work["command_id"] in refused.stdout


def add_items(lite):
    lite.sql("INSERT INTO item VALUES " + ", ".join(f"({item}, 1, '')" for item in range(5, 603)))


@pytest.mark.parametrize("is_batched", [False, True])
async def test_a_large_change_that_stays_blocks_an_earlier_change_of_its_rows(bot, lite, is_batched):
    add_items(lite)
    await bot.sql(set_price(1, 11))
    earlier = await bot.sql(set_price(2, 21))
    await bot.sql("UPDATE item SET note = 'wrong' WHERE id = 2")
    statement = "UPDATE item SET price = 0 WHERE id > 1"
    large = await (bot.does("shop_sql", in_batches(statement, 601)) if is_batched else bot.sql(statement, 601))
    lite.sql(set_price(2, 21))
    result = await bot.operator.approves(await bot.operator.proposes())
    assert causes(result)[earlier] == ("blocked", large)
    # A change in batches does not list its rows, so it may have changed the first one too.
    assert lite.sql("SELECT price, note FROM item WHERE id < 3") == [(11 if is_batched else 10, ""), (21, "")]


async def test_a_change_that_stays_blocks_an_earlier_large_change_of_its_row(bot, lite):
    add_items(lite)
    large = await bot.sql("UPDATE item SET price = 0 WHERE id > 1", 601)
    later = await bot.sql(set_price(2, 21))
    lite.sql(set_price(2, 0))
    assert causes(await bot.operator.proposes()) == {later: ("edited", ""), large: ("blocked", later)}


async def test_the_count_of_what_stays_mentions_older_changes_that_did_not_fit(bot, monkeypatch):
    monkeypatch.setattr(selection, "CALLS_MAX", 1)
    await bot.sql(set_price(1, 11))
    await bot.sql(set_price(2, 21))
    page = " ".join((await bot.operator.reads("approve", await bot.operator.proposes(), "--show")).split())
    assert "Staying: 0" not in page
    assert "Staying: the older changes that did not fit." in page
