"""The guide's rule for contact details, on a real database."""

import asyncio

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.writing import arguments, numbers
from tests.support.connectors import connected
from tests.support.database.writes import TOOL, home_for
from tests.support.documented_rules import add_documented_rule

SCHEMA = f"""
CREATE TABLE customer (id integer PRIMARY KEY, email text UNIQUE, phone text, credit integer);
CREATE TABLE login (id integer PRIMARY KEY, email text REFERENCES customer (email) ON UPDATE CASCADE);
{numbers(8)} INSERT INTO customer SELECT i, replace('c#', '#', CAST(i AS char(1))), NULL, 0 FROM n;
INSERT INTO login VALUES (1, 'c8');
"""


@on_all_databases
async def test_the_rule_for_contact_details_allows_no_other_change(db, tmp_path):
    db.sql(SCHEMA)
    desk = await asyncio.to_thread(home_for, db, tmp_path)
    misspelled = await add_documented_rule(desk, "contact", ("=update", "=UPDATE"))
    assert "update" in misspelled.document["error"]["fix"]
    assert (await add_documented_rule(desk, "contact")).document["warnings"] == []
    email = "UPDATE customer SET email = 'new' WHERE id = 1"
    async with connected(desk, "--allow-rules", "--open", "20") as agent:
        for statement in (email, ("UPDATE customer SET phone = '1' WHERE id <= 5", 5)):
            assert (await agent.propose(TOOL, arguments(statement)))["state"] == "SUCCESS"
        approved = db.sql("SELECT * FROM customer ORDER BY id")
        for fact, *statements in (
            ("rows", ("UPDATE customer SET phone = '2' WHERE id <= 6", 6)),
            ("columns", "UPDATE customer SET phone = '3', credit = 9 WHERE id = 2"),
            ("statements", "DELETE FROM customer WHERE id = 3"),
            ("statements", "UPDATE customer SET phone = '4' WHERE id = 2", "DELETE FROM customer WHERE id = 4"),
            ("", "UPDATE customer SET email = 'cascades' WHERE id = 8"),
        ):
            waiting = await agent.propose(TOOL, arguments(*statements))
            assert waiting["state"] == "AWAITING_APPROVAL", statements
            assert waiting["approval"]["why_manual"].endswith(f"{fact}.")
    assert db.sql("SELECT * FROM customer ORDER BY id") == approved
    assert (approved[0][1], [row[2] for row in approved].count("1")) == ("new", 5)
