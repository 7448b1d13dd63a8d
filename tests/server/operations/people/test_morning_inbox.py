"""What an approver sees of proposals whose agent has long ended its run."""

import contextlib
import sqlite3

from tests.adapters.database.writing import arguments
from tests.server.console.visitor import text
from tests.server.operations.people.conftest import rename


async def test_an_open_page_names_who_rejected_it_and_the_list_names_the_system(team):
    status = await (await team.agent("ann.codex")).propose("shop_sql", rename("x"))
    waiting = (await team.run("ls", as_json=False)).stdout.partition("\n\n")[0]
    assert ("shop" in waiting, "default" in waiting) == (True, False)
    console = await team.console("ben")
    await team.run("reject", status["command_id"], "--reason", "No", "--operator", "ben")
    assert "ben rejected this" in text(await console.get(f"/approvals/{status['command_id']}?again"))


async def test_one_deletion_among_many_edits_is_in_view(team):
    with contextlib.closing(sqlite3.connect(team.desk.home.parent / "shop.db", isolation_level=None)) as database:
        database.executemany("INSERT INTO customer VALUES (?, 'n')", [(number,) for number in range(10, 32)])
    edits = ("UPDATE customer SET name = 'm' WHERE id BETWEEN 10 AND 30", 21)
    agent = await team.agent("ann.codex")
    status = await agent.propose("shop_sql", arguments(edits, "DELETE FROM customer WHERE id = 31"))
    console = await team.console("ben")
    closed_row = (await console.get("/")).text.partition('class="what row"')[2].partition("</a>")[0]
    assert "delete" in closed_row.lower()
    rows = text(await console.proposal(status)).partition("WHERE id = 31")[2]
    assert rows.index("customer 31") < rows.index("customer 10")
