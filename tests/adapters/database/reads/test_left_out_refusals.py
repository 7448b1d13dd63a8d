"""What an agent is told about the tables and columns that it cannot read."""

from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.wrapping import wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import connector_home
from tests.support.database.reads import USERS, client_of, query, refusal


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


@on_all_databases
async def test_only_a_query_that_names_a_column_is_told_whom_to_ask(db):
    db.sql(USERS)
    client = db.connect(leave_out=[f"{db.schema}.users.pin"])
    whole = (await refusal(client, "SELECT * FROM users")).message
    assert "users.pin is left out" in whole
    assert "Name the columns" in whole
    assert "administrator" not in whole
    named = (await refusal(client, "SELECT pin FROM users")).message
    assert ("administrator" in named, "remit wrap" in named) == (True, False)


@on_all_databases
async def test_a_left_out_column_can_be_tested_for_null_and_for_nothing_else(db):
    db.sql(f"{USERS} INSERT INTO users VALUES (2, 'Bo', NULL); CREATE VIEW names AS SELECT id, name FROM users")
    client = db.connect(leave_out=[f"{db.schema}.users.pin"])
    for sql, rows in {
        "SELECT id FROM users WHERE pin IS NOT NULL": [["1"]],
        "SELECT u.name FROM users u WHERE u.pin is null AND id > 0;": [["Bo"]],
        "SELECT count(*), count(pin) FROM users": [["2", "1"]],
        "SELECT count(*) FROM users GROUP BY pin IS NULL": [["1"], ["1"]],
        "SELECT a.id FROM users a LEFT JOIN users b ON b.id = a.id + 1 WHERE b.pin IS NULL ORDER BY 1": [["1"], ["2"]],
    }.items():
        assert (await query(client, sql))["rows"] == rows, sql
    refused = [
        "SELECT pin FROM users WHERE pin IS NOT NULL",
        "SELECT * FROM users WHERE pin IS NOT NULL",
        "SELECT id FROM users WHERE pin IS NULL OR pin LIKE 'h%'",
        "SELECT id FROM users WHERE nullif(pin, 'hidden-value') IS NULL",
        "SELECT count(DISTINCT pin) FROM users",
        "SELECT id FROM users NATURAL JOIN (SELECT 'hidden-value' AS pin) AS a WHERE pin IS NOT NULL",
        "SELECT n.name FROM users u JOIN names n ON n.id = u.id WHERE pin IS NULL",
    ]
    if db.is_postgresql:
        refused += [
            "SELECT u FROM users u WHERE pin IS NOT NULL",
            "SELECT pin IS NULL OR EXISTS (SELECT FROM users u WHERE u::text LIKE '%h%') FROM users",
            "SELECT table_to_xml('users', true, true, '') FROM users WHERE pin IS NULL",
            "SELECT histogram_bounds::text FROM users, pg_stats WHERE pin IS NULL",
        ]
    for sql in refused:
        message = (await refusal(client, sql)).message
        assert "users.pin is left out" in message, sql
        assert "IS NULL" in message


@on_all_databases
async def test_a_table_with_a_mask_explains_and_tests_its_left_out_column(db, tmp_path):
    db.sql(USERS)
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, db, "--mask", "users.name", "--leave-out", "users.pin")
    client = client_of(desk, db)
    assert (await query(client, "SELECT id FROM users WHERE pin IS NOT NULL"))["rows"] == [["1"]]
    assert "users.pin is left out (chosen with --leave-out)" in (await refusal(client, "SELECT pin FROM users")).message
    await refusal(client, "SELECT name FROM users WHERE pin IS NOT NULL")
