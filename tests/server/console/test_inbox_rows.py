"""An inbox row and a terminal show the object, its change and what identifies it, before the agent's words."""

import contextlib
import html
import re
import sqlite3

import pytest

from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.first_screens import propose, shop_home, sql

COMPLETE = "UPDATE delivery SET state = 10, updated_at = CURRENT_TIMESTAMP WHERE id = 3 AND customer_id = 1"
PAYOUTS = [{"payee": f"payee {number}", "amount": 99_999 if number == 70 else 13} for number in range(150)]


@pytest.fixture
async def desk(tmp_path):
    return await shop_home(tmp_path)


async def parts_of(desk, status):
    """Return the text of the row's link, which is what shows without a click, and that of its fold."""
    async with operating(desk) as operator:
        inbox = (await operator.get("/")).text
    row = inbox.partition(f'<a class="what row" href="/approvals/{status["command_id"]}">')[2]
    link, _, fold = row.partition("<li data-id")[0].partition("</section>")[0].partition("</a>")
    return [" ".join(html.unescape(re.sub("<[^>]*>", "", each)).split()) for each in (link, fold)]


async def row_of(desk, status):
    return (await parts_of(desk, status))[0]


async def fold_of(desk, status):
    return (await parts_of(desk, status))[1]


async def terminal_of(desk, status, *options):
    return (await desk.asks("approve", status["command_id"], "--show", *options, as_json=False)).stdout


def assert_in_order(text, *parts):
    positions = [text.find(part) for part in parts]
    assert -1 not in positions, text
    assert positions == sorted(positions), text


async def test_a_field_that_changes_only_in_a_later_row_is_shown(desk, tmp_path):
    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as database, database:
        database.execute("UPDATE delivery SET state = 5 + id WHERE id <= 2")
    async with connected(desk) as agent:
        waiting = await agent.propose(
            "shop_sql", sql("UPDATE delivery SET state = 6, customer_id = 2 WHERE id <= 2", 2)
        )
    assert "state 7 → 6" in await row_of(desk, waiting)


@pytest.mark.parametrize(("key", "count"), [("id", "150"), ("id, shelf", r"[Uu]p to (1[5-9]\d|200)")])
async def test_a_plan_counts_a_row_once_although_its_calls_list_only_some(desk, tmp_path, key, count):
    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as database, database:
        database.execute(f"CREATE TABLE crate (id int, shelf int, a int, b int, PRIMARY KEY ({key}))")
        database.executemany("INSERT INTO crate VALUES (?, 1, 0, 0)", [(number,) for number in range(1, 151)])
    assert (await desk.asks("wrap", "shop", "--yes")).code == 0
    statements = ("UPDATE crate SET a = 1 WHERE id <= 100", "UPDATE crate SET b = 1 WHERE id > 50")
    async with connected(desk) as agent:
        waiting = await agent.plan(*(call("shop_sql", **sql(each, 100)) for each in statements))
    row, fold = await parts_of(desk, waiting)
    assert re.search(f"Edit {count} crates", row), row
    for said in (fold, waiting["say_to_user"], await terminal_of(desk, waiting)):
        assert re.search(f"{count} rows edited", said), said


async def test_one_row_and_its_undo(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql(COMPLETE, title="Complete 8 January"), reason="Ann asked")
        row = await row_of(desk, waiting)
        assert_in_order(row, "Edit delivery 3", "Ann Lee", "2027-01-22", "state 5 → 10", "Complete 8 January")
        assert "CURRENT_TIMESTAMP" not in row.upper()
        undo = await agent.propose_undo(await agent.approve(waiting))
        assert_in_order(await row_of(desk, undo), "Undo: Edit delivery 3", "2027-01-22", "state 10 → 5")
        assert "an undo cannot itself be undone" in await terminal_of(desk, undo)


async def test_a_terminal_needs_at_most_30_lines_for_one_column(desk):
    statement = "UPDATE delivery SET state = 10 WHERE id = 3 AND customer_id = 1"
    async with connected(desk) as agent:
        await agent.propose("shop_sql", sql("DELETE FROM visit WHERE id = 1", title="An earlier call"))
        waiting = await agent.propose("shop_sql", sql(statement, title="Complete 8 January"), reason="Ann asked")
    shown = await terminal_of(desk, waiting)
    assert len(shown.splitlines()) <= 30
    content_hash = waiting["approval"]["content_hash"]
    assert_in_order(shown, "delivery 3", "+state: 10", "2027-01-22", statement, "can be undone", "expires", "--hash")
    assert re.search(rf"^hash +{content_hash}", shown, re.MULTILINE)
    assert shown.count("Complete 8 January") == 1
    assert "An earlier call" not in shown
    assert_in_order(await terminal_of(desk, waiting, "--full"), "Steps:", "An earlier call")


def lines_at_80_columns(shown):
    return sum(len(line) // 80 + 1 for line in shown.splitlines())


NEW_PAGES = [(key, f"/it''s/{key * key}") for key in range(1, 735)]
FROM_VALUES = ", ".join(f"({key}, '{page}')" for key, page in NEW_PAGES)
CASES = "\n".join(f"WHEN {key} THEN '{page}'" for key, page in NEW_PAGES)


@pytest.mark.parametrize(
    "statement",
    [
        "UPDATE visit SET page = page || '/' WHERE id <= 734",
        f"UPDATE visit SET page = v.column2 FROM (VALUES {FROM_VALUES}) AS v WHERE id = v.column1 AND id <= 734",
        f"UPDATE visit SET page = CASE id {CASES} END WHERE id <= 734",
        f"DELETE FROM visit WHERE id IN {tuple(range(1, 735))} OR id <= 734",
    ],
    ids=["rule", "values", "case", "in"],
)
async def test_many_rows_take_about_a_screen_of_a_terminal(desk, statement):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql(statement, 734))
        plan = await agent.plan(call("shop_sql", **sql(f"{statement} AND id > 0", 734)))
    for status, lines_max in ((waiting, 50), (plan, 75)):
        shown = await terminal_of(desk, status)
        assert lines_at_80_columns(shown) <= lines_max, shown
        assert_in_order(shown, "visit 1 ", "visit 734 ", "731 more rows of visit", "id <= 734", "--full")
    full = await terminal_of(desk, waiting, "--full")
    assert "visit 400:" in full
    assert "more values" not in full


async def test_a_terminal_keeps_the_exception_among_many_rows(desk):
    statement = "UPDATE visit SET page = CASE id WHEN 300 THEN '/a' WHEN 400 THEN '/b' WHEN 500 THEN '/c' ELSE '/' END"
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql(f"{statement} WHERE id <= 734", 734))
    assert_in_order(await terminal_of(desk, waiting), '+page: "/a"', '+page: "/b"', '+page: "/c"', '+page: "/"')
    assert "/a, /b, /c (3)" in await row_of(desk, waiting)


@pytest.mark.parametrize("is_one_statement", [True, False])
async def test_a_transfer_shows_each_old_and_new_value(desk, is_one_statement):
    changes = ["price + CASE id WHEN 1 THEN -5 ELSE 5 END WHERE id <= 2"]
    if not is_one_statement:
        changes = ["price - 5 WHERE id = 1", "price + 5 WHERE id = 2"]
    statements = [{"sql": f"UPDATE delivery SET price = {each}", "rows": 2 // len(changes)} for each in changes]
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", {"statements": statements, "title": "Move 5"})
    assert "1 price 13 → 8 2 price 12 → 17" in await row_of(desk, waiting)


async def test_a_long_text_of_one_row_is_shown_beside_the_value_of_another(desk):
    with contextlib.closing(sqlite3.connect(desk.home.parent / "shop.db")) as db, db:
        db.execute("UPDATE visit SET page = ? WHERE id = 2", ["A line of text.\n" * 90 + "Old page"])
    async with connected(desk) as agent:
        statement = "UPDATE visit SET page = replace(page, 'page', 'post') WHERE id <= 2"
        row = await row_of(desk, await agent.propose("shop_sql", sql(statement, 2)))
    assert re.search(r"1 page /page/1 → /post/1 2 page .*Old page → .*Old post", row), row


async def test_a_statement_with_a_comment_keeps_its_lines_in_a_terminal(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE delivery SET state = 10 -- one\nWHERE id = 3"))
    assert re.search(r"-- one *\n *\| WHERE id = 3", await terminal_of(desk, waiting))


async def test_several_rows_say_how_they_differ(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE customer SET options = '[]'", 5))
    for shown in (*await parts_of(desk, waiting), await terminal_of(desk, waiting)):
        assert re.search(r"Riverside\W+3\W+Hillcrest\W+2", shown)
        assert "Eva Kim" in shown


async def test_a_row_that_must_be_opened_has_its_change_and_its_warning(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE customer SET options = '<b>{' WHERE id = 1"))
    row, fold = await parts_of(desk, waiting)
    assert_in_order(row, "Ann Lee", "breaks JSON", "<b>{")
    assert_in_order(fold, "breaks JSON", "Open it to decide.", "Ann Lee", '"<b>{"', "UPDATE customer")
    assert "UPDATE" not in row


async def test_a_plan_has_its_edits_its_outlier_and_its_deletions(desk):
    def edit(key):
        return call("shop_sql", **sql(f"UPDATE delivery SET price = {140 if key == 5 else 14} WHERE id = {key}"))

    async with connected(desk) as agent:
        short = await agent.plan(*map(edit, range(1, 7)), title="Raise prices")
        deletion = call("shop_sql", **sql("DELETE FROM visit WHERE id <= 710", 710))
        long = await agent.plan(*map(edit, range(1, 9)), deletion)
    row, fold = await parts_of(desk, short)
    assert_in_order(row, "Plan: Edit 6 deliveries", "Outlier: price is 13 → 140", "price 13 → 14", "Raise prices")
    assert_in_order(fold, "6 rows edited", "Outlier: price is 13 → 140", "02-12")
    row, fold = await parts_of(desk, long)
    assert_in_order(row, "Plan: Delete 710 visits", "edit 8 deliveries", "Outlier: price")
    assert_in_order(fold, "710 rows deleted", "Call 9: Deletes 710 rows.", "Outlier: price")
    assert "Outlier: price is 13 → 140" in await terminal_of(desk, short)


async def test_a_number_has_its_unit_and_a_loop_its_outlier_and_total(desk):
    async with connected(desk) as agent:
        seat = await propose(agent, "seat", customer="acme", holder="ann", price=49)
        loop = await propose(agent, "payouts", run="w1", lines=PAYOUTS)
        for show in (row_of, fold_of, terminal_of):
            assert_in_order(await show(desk, seat), "49", "Price in cents")
            assert_in_order(await show(desk, loop), "Outlier: amount is 99,999", "150")
        for show in (fold_of, terminal_of):
            assert "Total of 150" in await show(desk, loop)
        steps = await terminal_of(desk, loop)
        assert "point of no return" in steps
        assert "pay_150" not in steps
        undo = await agent.propose_undo(await agent.approve(seat))
        row, fold = await parts_of(desk, undo)
        assert "reverse assign" in row.lower()
        assert ("reverse assign" in fold, "does not check for other people's edits" in fold) == (True, True)


async def test_a_long_url_is_cut_around_its_difference_and_a_page_opens_with_the_rare_value(desk):
    url = "https://shop.example/catalogue/" + "spring/" * 20 + "?lang=en&" + "x" * 90
    with contextlib.closing(sqlite3.connect(desk.home.parent / "shop.db")) as db, db:
        db.execute("UPDATE visit SET page = ? WHERE id = 1", [url])
        db.execute("UPDATE delivery SET state = 10 WHERE id = 2")
    async with connected(desk) as agent:
        edit = await agent.propose("shop_sql", sql("UPDATE visit SET page = replace(page, '=en', '=da') WHERE id = 1"))
        deletion = await agent.propose("shop_sql", sql("DELETE FROM delivery WHERE id > 0", 8))
    assert re.search(r"page .*lang= ?en.* → .*da", await row_of(desk, edit))
    assert "Delete 8 deliveries 1 state 10" in await row_of(desk, deletion)
    async with operating(desk) as operator:
        page = (await operator.proposal(deletion)).text
    assert "1 state 10" in page.partition('id="risks"')[0]
