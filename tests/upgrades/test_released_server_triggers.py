"""With the grants that a release made on PostgreSQL, its rule and its waiting undos work on tables with triggers."""

import pytest

from tests.adapters.database.beds import OWNER_PASSWORD
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import arguments
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected
from tests.upgrades.connector_history import wrapped_home, write_history

pytestmark = pytest.mark.services
SCHEMA = """
CREATE TABLE customer (id integer PRIMARY KEY, owes boolean); INSERT INTO customer VALUES (1, true);
CREATE TABLE invoice (id integer PRIMARY KEY, is_paid boolean); INSERT INTO invoice VALUES (1, true), (2, false);
CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'a'); CREATE TABLE log (n integer);
"""
RECOMPUTE = "UPDATE customer SET owes = (SELECT bool_or(NOT is_paid) FROM invoice)"


def change(sql):
    return "shop_sql", arguments(sql)


@pytest.mark.parametrize("release", ["03cae0452"], indirect=True)
async def test_waiting_undos_store_no_false_value_and_the_rule_still_approves(release, pg, tmp_path):
    pg.sql(SCHEMA + trigger(pg, "recompute", "AFTER UPDATE", "invoice", RECOMPUTE))
    pg.sql(trigger(pg, "logged", "AFTER UPDATE", "note", "INSERT INTO log VALUES (1)"))
    location = f"{pg.url}&user={pg.owner}"
    old = wrapped_home(release, tmp_path, "shop", "--database", location, PGPASSWORD=OWNER_PASSWORD)
    calls = {
        "undoing a note": change("UPDATE note SET body = 'b' WHERE id = 1"),
        "undoing an invoice": change("UPDATE invoice SET is_paid = false WHERE id = 1"),
    }
    note, invoice = ({"command_id": each} for each in (await write_history(old, calls)).values())
    facts = ("--fact", "tables=invoice", "--any", "statements,columns,rows")
    assert old.remit("rule", "add", "invoices", "--system", "shop.sql", "--count", "9", *facts).code == 0
    pg.sql("UPDATE invoice SET is_paid = true WHERE id = 2")

    desk = WrapDesk(old.path)
    assert (await desk.asks("migrate")).code == 0
    async with connected(desk, "--allow-rules") as agent:
        assert (await agent.approve(await agent.settled(note)))["state"] == "SUCCESS"
        assert pg.sql("SELECT body, (SELECT count(*) FROM log) FROM note") == [("a", 2)]

        asked_again = await agent.approve(await agent.settled(invoice))
        assert asked_again["state"] == "AWAITING_APPROVAL", asked_again
        assert "customer.owes" in await agent.page(asked_again)
        undone = await agent.approve(asked_again)
        assert undone["state"] == "SUCCESS", undone
        assert pg.sql("SELECT owes, (SELECT bool_and(is_paid) FROM invoice) FROM customer") == [(False, True)]

        reopened = await agent.propose(*change("UPDATE invoice SET is_paid = false WHERE id = 2"))
        assert (reopened["state"], reopened["approval"].get("rule")) == ("SUCCESS", "invoices"), reopened
    assert pg.sql("SELECT owes FROM customer") == [(True,)]
    assert (await desk.asks("verify")).code == 0
