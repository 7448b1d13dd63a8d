"""An inbox row and a terminal show the object, its change and what identifies it, before the agent's words."""

import html
import re

import pytest

from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.first_screens import propose, shop_home, sql

COMPLETE = "UPDATE delivery SET state = 10, updated_at = CURRENT_TIMESTAMP WHERE id = 3 AND customer_id = 1"
PAYOUTS = [{"payee": f"payee {number}", "amount": 99_999 if number == 70 else 13} for number in range(150)]


@pytest.fixture
async def desk(tmp_path):
    return await shop_home(tmp_path)


async def row_of(desk, status):
    """Return the text of the row's link, which is what shows without a click."""
    async with operating(desk) as operator:
        inbox = (await operator.get("/")).text
    link = re.search(rf'<a class="what" href="/approvals/{status["command_id"]}">(.*?)</a>', inbox, re.DOTALL)[1]
    return " ".join(html.unescape(re.sub("<[^>]*>", "", link)).split())


async def terminal_of(desk, status, *options):
    return (await desk.asks("approve", status["command_id"], "--show", *options, as_json=False)).stdout


def assert_in_order(text, *parts):
    positions = [text.find(part) for part in parts]
    assert -1 not in positions, text
    assert positions == sorted(positions), text


async def test_one_row_and_its_undo(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql(COMPLETE, title="Complete 8 January"), reason="Ann asked")
        row = await row_of(desk, waiting)
        assert_in_order(row, "Change delivery 3", "Ann Lee", "state 5 → 10", "2027-01-22", "Complete 8 January")
        assert "CURRENT_TIMESTAMP" not in row.upper()
        undo = await agent.propose_undo(await agent.approve(waiting))
        assert_in_order(await row_of(desk, undo), "Change delivery 3", "state 10 → 5", "2027-01-22")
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


async def test_a_statement_with_a_comment_keeps_its_lines_in_a_terminal(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE delivery SET state = 10 -- one\nWHERE id = 3"))
    assert re.search(r"-- one *\n *\| WHERE id = 3", await terminal_of(desk, waiting))


async def test_several_rows_say_how_they_differ(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE customer SET options = '[]'", 5))
    for shown in (await row_of(desk, waiting), await terminal_of(desk, waiting)):
        assert re.search(r"Riverside\W+3\W+Hillcrest\W+2", shown)
        assert "Eva Kim" in shown


async def test_a_row_that_must_be_opened_has_its_change_and_its_warning(desk):
    async with connected(desk) as agent:
        waiting = await agent.propose("shop_sql", sql("UPDATE customer SET options = '<b>{' WHERE id = 1"))
    row = await row_of(desk, waiting)
    assert row.endswith("Open it to decide.")
    assert_in_order(row, "Ann Lee", '"<b>{"', "breaks JSON")


async def test_a_plan_has_its_edits_its_outlier_and_its_deletions(desk):
    def edit(key):
        return call("shop_sql", **sql(f"UPDATE delivery SET price = {140 if key == 5 else 14} WHERE id = {key}"))

    async with connected(desk) as agent:
        short = await agent.plan(*map(edit, range(1, 7)), title="Raise prices")
        deletion = call("shop_sql", **sql("DELETE FROM visit WHERE id <= 710", 710))
        long = await agent.plan(*map(edit, range(1, 9)), deletion)
    assert_in_order(await row_of(desk, short), "6 rows edited", "Outlier: price is 13 → 140", "02-12", "Raise prices")
    assert_in_order(await row_of(desk, long), "710 rows deleted", "Outlier: price", "Call 9: Deletes 710 rows.")
    assert "Outlier: price is 13 → 140" in await terminal_of(desk, short)


async def test_a_number_has_its_unit_and_a_loop_its_outlier_and_total(desk):
    async with connected(desk) as agent:
        seat = await propose(agent, "seat", customer="acme", holder="ann", price=49)
        loop = await propose(agent, "payouts", run="w1", lines=PAYOUTS)
        for show in (row_of, terminal_of):
            assert_in_order(await show(desk, seat), "49", "Price in cents")
            assert_in_order(await show(desk, loop), "Outlier: amount is 99,999", "Total of 150")
        steps = await terminal_of(desk, loop)
        assert "point of no return" in steps
        assert "pay_150" not in steps
        undo = await agent.propose_undo(await agent.approve(seat))
        assert_in_order(await row_of(desk, undo), "reverse assign", "does not check for other people's edits")
