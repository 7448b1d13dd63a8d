"""SQLite takes a name in double quotes for text if no column has it. The page and the agent are told."""

import pytest

from tests.adapters.database.wrapping import change, wrapped
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected

TABLES = """
CREATE TABLE customer (id INTEGER PRIMARY KEY, email TEXT, password TEXT);
CREATE TABLE ban (id INTEGER PRIMARY KEY, reason TEXT);
CREATE TRIGGER keep BEFORE UPDATE ON customer BEGIN SELECT OLD.password; END;
INSERT INTO customer VALUES (1, 'ann@example.org', 'a'), (2, NULL, 'b');
INSERT INTO ban VALUES (1, 'spam'), (2, 'spam');
"""
STATEMENTS = {
    'DELETE FROM customer WHERE "e_mail" IS NOT NULL': ["e_mail"],
    'DELETE FROM customer WHERE "reason" IS NOT NULL AND id IN (SELECT id FROM ban)': ["reason"],
    'UPDATE customer SET email = lower("Mail") WHERE "a`b" IS NOT NULL': ["Mail", "a`b"],
    'UPDATE "ban" AS "b" SET "reason" = \'"x"\' WHERE "b"."ID" > 0 AND "rowid" > 0': [],
}


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql(TABLES)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite, "--leave-out", "customer.password")
    return desk


@pytest.mark.parametrize(("sql", "names"), STATEMENTS.items())
async def test_a_write_warns_of_each_quoted_name_that_is_no_column(shop, sql, names):
    async with connected(shop) as agent:
        waiting = await agent.propose("shop_sql", change(sql, 2))
        assert waiting["state"] == "AWAITING_APPROVAL", waiting
        told = " ".join(waiting.get("warnings", ()))
        assert (await agent.page(waiting)).count("is not a column") >= len(names)
    assert told.count("is not a column") == len(names), told
    assert all(f'"{name}" is not a column' in told for name in names)


async def test_a_read_has_a_note(shop):
    async with connected(shop) as agent:
        misspelt = await agent.read("shop_sql", sql='SELECT id FROM customer WHERE "e_mail" IS NOT NULL /* open')
        correct = await agent.read("shop_sql", sql='SELECT "email" AS "e" FROM customer ORDER BY "e"')
    assert ("is not a column" in str(misspelt), "is not a column" in str(correct)) == (True, False)
