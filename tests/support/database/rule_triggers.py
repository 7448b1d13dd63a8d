"""A rule for a customer's status, and a trigger that empties the customer's wallet."""

from tests.adapters.database.triggers import trigger
from tests.adapters.database.writing import arguments

WALLETS = """
CREATE TABLE customer (id integer PRIMARY KEY, status varchar(10));
CREATE TABLE wallet (id integer PRIMARY KEY, cents integer);
CREATE TABLE log (id integer PRIMARY KEY);
INSERT INTO customer VALUES (1, 'open'), (2, 'open'), (3, 'open'), (4, 'open');
INSERT INTO wallet VALUES (1, 100), (2, 100), (3, 100), (4, 100);
"""
EMPTY_WALLET = "UPDATE wallet SET cents = 0 WHERE id = "
STATUS_RULE = (
    *("rule", "add", "status", "--system", "shop.sql", "--count", "9", "--fact", "statements=update"),
    *("--fact", "tables=customer", "--fact", "columns=customer.status", "--fact", "rows=1..5"),
)


def wallet_trigger(db):
    return trigger(db, "emptied", "AFTER UPDATE", "customer", f"{EMPTY_WALLET}NEW.id")


async def close_customer(agent, number):
    return await agent.propose("shop_sql", arguments(f"UPDATE customer SET status = 'closed' WHERE id = {number}"))


def assert_waits_for(status, table):
    assert status["state"] == "AWAITING_APPROVAL"
    assert f"rows of {table}, which" in status["approval"]["why_manual"]
