"""Setup judges columns by their values, keeps its decisions through renames, and can work from an allow list."""

import psycopg
import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import doctors_warnings, rows_as, section, wrap, wrapped
from tests.adapters.database.writing import Writer
from tests.support.database.reads import client_of, query, refusal, schema

HASH = "$2b$12$R9h/cIPz0gi.URNNX3kh2OPST9/PgBkqquzi.Ss7KIUgO2t0jWMUW"
KEY = "Zk8vQ2xT7pWm4RbN9sYd3HfJ6uLc1AeG5oXiKqV0"
PEM = f"-----BEGIN PRIVATE KEY-----\n{KEY}{KEY[::-1]}\n-----END PRIVATE KEY-----\n"


def names(desk, key="leave_out"):
    return {entry.partition(".")[2] for entry in section(desk).get(key, ())}


@on_all_databases
async def test_columns_are_left_out_by_their_values_and_no_value_is_kept(db, desk):
    blob = "bytea" if db.is_postgresql else "blob"
    empty_rows = ", ".join(f"({number}, 'Ann {number}')" for number in range(2, 300))
    db.sql(
        f"""
        CREATE TABLE member (id integer PRIMARY KEY, name text, proof text, code text, revision text);
        INSERT INTO member VALUES (1, 'Zoë', '{HASH}', '{KEY}', '3f786850e387550fdab836ed7e6dc881de23001b');
        INSERT INTO member (id, name) VALUES {empty_rows};
        CREATE TABLE cache (id integer, data {blob}); INSERT INTO cache VALUES (1, '{PEM}');
        CREATE TABLE feed (id integer, url text); INSERT INTO feed VALUES (1, 'https://ann:{KEY}@example.com/a');
        CREATE TABLE settings (name text, value text); INSERT INTO settings VALUES ('a', '{HASH}'), ('b', 'Shop');
        CREATE TABLE job (id integer, job_token text, use_totp integer);
        INSERT INTO job VALUES (1, '9b2f6c1d0e8a47b3a5c4d7e6f1a2b3c4', 1)"""
    )
    done = await wrap(desk, db, as_json=False)
    assert names(desk) == {"member.proof", "member.code", "cache.data"}
    printed = " ".join((done.stdout + done.stderr).split())
    left_out, _, unsure = printed.partition("Unsure")
    assert "member.proof: holds password hashes" in left_out
    assert "feed.url: " in unsure
    kept = printed.encode() + b"".join(path.read_bytes() for path in desk.home.rglob("*") if path.is_file())
    assert not any(secret.encode() in kept for secret in (HASH, KEY))
    if not db.is_sqlite:
        assert rows_as(desk, db, "reader", "SELECT proof FROM member") == "denied"
    message = (await refusal(client_of(desk, db), "SELECT proof FROM member")).message
    assert "member.proof is left out (holds password hashes)" in message
    assert "--include" not in message

    await wrapped(desk, db, "--include", "member.code", "--leave-out", "feed.url")
    await wrapped(desk, db)
    assert names(desk) == {"member.proof", "feed.url", "cache.data"}


@on_all_databases
async def test_doctor_samples_a_table_that_was_empty_at_setup(db, desk):
    db.sql("CREATE TABLE member (id integer PRIMARY KEY, proof text, password text)")
    await wrapped(desk, db)
    db.sql(f"INSERT INTO member VALUES (1, '{HASH}', 'a')")
    warnings = await doctors_warnings(desk)
    assert list(warnings) == ["secret_column_readable"]
    assert "member.proof (holds password hashes)" in warnings["secret_column_readable"]
    assert names(desk) == {"member.password"}
    await wrapped(desk, db)
    assert names(desk) == {"member.password", "member.proof"}


@pytest.mark.services
async def test_a_locked_table_is_named_and_the_others_are_sampled(pg, desk):
    pg.sql(f"CREATE TABLE a (proof text); CREATE TABLE b (proof text); INSERT INTO b VALUES ('{HASH}')")
    with psycopg.connect(pg.owner_url) as migration:
        migration.execute("LOCK a")
        notes = (await wrapped(desk, pg, "--print-sql"))["notes"]
    assert any(note.startswith("No sample could be read from public.a,") for note in notes)
    assert names(desk) == {"b.proof"}


@on_all_databases
async def test_decisions_follow_renamed_columns_and_tables(db, desk):
    db.sql(
        f"""
        CREATE TABLE users (id integer PRIMARY KEY, password_hash text, name text, ssn text, city text, proof text);
        CREATE TABLE salary (id integer, amount integer); CREATE TABLE twin (id integer, amount integer);
        CREATE TABLE card (id integer, holder text, api_key text);
        INSERT INTO users VALUES (1, 'short', 'Ann', '123', 'Oslo', '{HASH}')"""
    )
    choices = ("--leave-out", "ssn", "--leave-out", "salary", "--include", "users.proof", "--include", "card.api_key")
    await wrapped(desk, db, *choices)
    db.sql(
        """
        ALTER TABLE users RENAME COLUMN password_hash TO digest2; ALTER TABLE users RENAME COLUMN ssn TO number;
        ALTER TABLE users RENAME COLUMN proof TO sample; ALTER TABLE users RENAME TO people;
        ALTER TABLE salary RENAME TO pay;
        ALTER TABLE card DROP COLUMN api_key; ALTER TABLE card ADD password text"""
    )
    await wrapped(desk, db)
    assert names(desk) == {"people.digest2", "people.number", "pay", "card.password"}
    client = client_of(desk, db)
    assert "(named like a secret)" in (await refusal(client, "SELECT digest2 FROM people")).message
    assert (await query(client, "SELECT name, city FROM people WHERE sample <> ''"))["rows"] == [["Ann", "Oslo"]]


async def test_a_column_or_table_stays_out_when_a_replacement_takes_its_name(lite, desk):
    lite.sql("CREATE TABLE users (id integer, ssn text, city text); CREATE TABLE salary (amount integer)")
    await wrapped(desk, lite, "--leave-out", "ssn", "--leave-out", "salary")
    lite.sql(
        """
        ALTER TABLE users RENAME COLUMN ssn TO legacy; ALTER TABLE users ADD ssn text; ALTER TABLE users ADD zip text;
        ALTER TABLE salary RENAME TO salary_old; CREATE TABLE salary (cents integer)"""
    )
    await wrapped(desk, lite)
    assert names(desk) == {"users.ssn", "users.legacy", "salary", "salary_old"}


@on_all_databases
async def test_an_allow_list_admits_nothing_that_a_migration_adds(db, desk):
    db.sql(
        """
        CREATE TABLE orders (id integer PRIMARY KEY, total integer, api_key text); CREATE TABLE staff (id integer);
        CREATE TABLE users (id integer PRIMARY KEY, name text, city text); CREATE TABLE tags (id integer);
        INSERT INTO orders VALUES (1, 5, 'a'); INSERT INTO users VALUES (1, 'Ann', 'Oslo')"""
    )
    await wrapped(desk, db, "--only", "orders", "--only", "tags", "--only", "users.id", "--only", "users.name")
    db.sql("ALTER TABLE tags ADD note text; CREATE TABLE coupons (id integer)")
    for _ in ("before another setup", "after it"):
        client = client_of(desk, db)
        for sql in (
            "SELECT city FROM users",
            "SELECT id FROM users WHERE city IS NULL",
            "SELECT count(*) FROM staff",
            "SELECT * FROM tags",
            "SELECT id FROM coupons",
            "SELECT id FROM users JOIN (SELECT 'Oslo' AS city) AS guess USING (city)",
        ):
            assert "is not on the allow list" in (await refusal(client, sql)).message, sql
        assert "is left out" in (await refusal(client, "SELECT api_key FROM orders")).message
        joined = "WITH o AS (SELECT id FROM orders) SELECT name, (SELECT count(*) FROM o) FROM users"
        assert (await query(client, joined))["rows"] == [["Ann", "1"]]
        tables = {table["name"]: table.get("left_out") for table in (await schema(client))["tables"]}
        assert tables == {"orders": ["api_key"], "tags": ["note"], "users": ["city"]}
        await wrapped(desk, db, "--only", "tags", "--only", "users.*", "--only", "id", "--include", "tags")
    assert await doctors_warnings(desk) == {}
    await wrapped(desk, db, "--only", "tags.note")
    assert (await query(client_of(desk, db), "SELECT * FROM tags"))["columns"] == ["id", "note"]


@on_all_databases
async def test_a_write_and_its_undo_work_under_an_allow_list(db):
    tables = "CREATE TABLE users (id integer PRIMARY KEY, name text, city text); CREATE TABLE staff (id integer);"
    only = [f"{db.schema}.users.id", f"{db.schema}.users.name"]
    shop = Writer(db, f"{tables} INSERT INTO users VALUES (1, 'Ann', 'Oslo')", only=only)
    for sql in ("UPDATE users SET name = 'Bo'", "DELETE FROM users", "INSERT INTO users (id, name) VALUES (2, 'Cy')"):
        assert "Oslo" not in str((await shop.round_trip(sql)).shown)
    assert "not on the allow list" in (await shop.refused(shop.propose("DELETE FROM staff"))).message
