"""What an agent is told about the tables and columns that it cannot read."""

from tests.adapters.database.conftest import on_servers
from tests.adapters.database.test_reads import USERS, refusal
from tests.adapters.database.writing import Writer


@on_servers
async def test_a_table_or_column_from_a_migration_needs_another_setup(db):
    shop = Writer(db, USERS, leave_out=[f"{db.schema}.users.pin"])
    db.sql("CREATE TABLE coupons (id integer PRIMARY KEY); ALTER TABLE users ADD city text")
    client = shop.client
    errors = [
        ("table coupons", await refusal(client, "SELECT * FROM coupons")),
        ("column users.city", await refusal(client, "SELECT id, city FROM users")),
        ("table coupons", await shop.refused(shop.propose("DELETE FROM coupons"))),
        ("column users.city", await shop.refused(shop.propose("DELETE FROM users WHERE city = 'a'"))),
    ]
    for subject, error in errors:
        assert f"{subject} is not granted" in error.message
        assert "`remit wrap NAME --database URL` again" in error.message
        assert "Name the columns" not in error.message
