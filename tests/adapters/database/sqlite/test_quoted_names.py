"""SQLite takes a name in double quotes for text if no column has it. Remit refuses that in an agent's text."""

import pytest

from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import Writer, hiding
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import connected

TABLES = """
CREATE TABLE customer (id INTEGER PRIMARY KEY, email TEXT, password TEXT);
CREATE TABLE ban (id INTEGER PRIMARY KEY, reason TEXT);
CREATE TRIGGER keep BEFORE UPDATE ON customer BEGIN SELECT OLD.password; END;
CREATE VIEW spam AS SELECT id FROM ban WHERE reason = "spam";
CREATE TRIGGER noted AFTER UPDATE ON ban BEGIN UPDATE customer SET email = "banned" WHERE id = NEW.id; END;
INSERT INTO customer VALUES (1, 'ann@example.org', 'a'), (2, NULL, 'b');
INSERT INTO ban VALUES (1, 'spam'), (2, 'spam');
"""
MISSPELLED = {
    'DELETE FROM customer WHERE "e_mail" IS NOT NULL': "e_mail",
    'DELETE FROM customer WHERE "reason" IS NOT NULL AND id IN (SELECT id FROM ban)': "reason",
    'UPDATE customer SET email = "full_name"': "full_name",
    'UPDATE customer SET email = NULL WHERE "a`b" IS NULL': "a`b",
    "INSERT INTO ban VALUES (1, 'a'), (2, 'b') ON CONFLICT (id) DO UPDATE SET reason = \"why\"": "why",
}


@pytest.fixture
async def shop(lite, tmp_path):
    lite.sql(TABLES)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, lite, "--leave-out", "customer.password")
    return desk


async def test_a_write_with_a_quoted_name_that_is_no_column_is_refused(lite):
    writer = Writer(lite, TABLES, **hiding(lite, "customer.password"))
    for sql, name in MISSPELLED.items():
        refusal = await writer.refused(writer.propose((sql, 2)))
        assert refusal.code == "invalid_sql"
        assert f'"{name}" is not a column' in refusal.message


async def test_quoted_columns_and_the_databases_own_views_and_triggers_still_work(lite):
    sql = 'UPDATE "ban" AS "b" SET "reason" = \'"x"\' WHERE "b"."ID" IN (SELECT "id" FROM spam) AND "rowid" > 0'
    await Writer(lite, TABLES).run((sql, 2))
    assert lite.sql("SELECT reason, email FROM ban JOIN customer USING (id)") == [('"x"', "banned")] * 2


async def test_a_read_is_refused_too(shop):
    async with connected(shop) as agent:
        misspelt = await agent.read("shop_sql", sql='SELECT id FROM customer WHERE "e_mail" IS NOT NULL /* open')
        correct = await agent.read("shop_sql", sql='SELECT "email" AS "e" FROM customer, spam ORDER BY "e"')
    assert "is not a column" in str(misspelt)
    assert "invalid_sql" in str(misspelt)
    assert "ann@example.org" in str(correct)
