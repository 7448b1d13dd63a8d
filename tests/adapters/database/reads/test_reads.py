"""`query_NAME_sql` and `query_NAME_schema`: exact, bounded, and unable to write."""

import asyncio
import json

import psycopg
import pytest

from adapters.database.reads.results import RESULT_BYTES_MAX
from tests.adapters.database.conftest import on_all_databases
from tests.support.database.reads import COUNTING, USERS, endless, query, refusal, schema
from tests.support.sampling import sampled

SESSION_FUNCTIONS = """
CREATE FUNCTION choose(text, text) RETURNS text LANGUAGE sql AS 'SELECT set_config($1, $2, false)';
CREATE FUNCTION hold(bigint) RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock($1)';
"""


@on_all_databases
async def test_queries_are_sent_as_people_write_them(db):
    db.sql(USERS)
    client = db.connect()
    for ending in ("", ";", " ; -- done; really", " -- a comment", ";\r\n/* ; */\n"):
        result = await query(
            client, f"SELECT id, name, NULL AS id, ';--:x ?' FROM users WHERE name LIKE '100%'{ending}"
        )
        assert result["columns"][:3] == ["id", "name", "id"]
        assert result["rows"] == [["1", "100% Ann", None, ";--:x ?"]]
    assert await query(client, "SELECT id FROM users WHERE id = 2") == {"columns": ["id"], "rows": []}
    ordered = await query(client, COUNTING.format("WHERE i < 300") + "SELECT i FROM n ORDER BY i DESC")
    assert ordered["rows"] == [[str(number)] for number in range(300, 0, -1)]


@on_all_databases
async def test_a_read_cannot_write(db, tmp_path):
    db.sql(USERS)
    client = db.connect()
    for sql in (
        "COMMIT; DELETE FROM users",
        "SELECT 1; DELETE FROM users",
        "DELETE FROM users RETURNING id",
        "WITH gone AS (DELETE FROM users RETURNING id) SELECT * FROM gone",
        "SELECT * INTO copied FROM users",
        "CREATE TEMP TABLE copied AS SELECT 1",
        f"VACUUM INTO '{tmp_path}/copy.db'",
        f"ATTACH '{tmp_path}/copy.db' AS copy",
        f"COPY users TO '{tmp_path}/copy.db'",
        "PRAGMA user_version = 7",
        "-- nothing",
    ):
        assert (await refusal(client, sql)).message, sql
    assert db.sql("SELECT count(*) FROM users") == [(1,)]
    assert not (tmp_path / "copy.db").exists()
    assert "propose" in (await refusal(client, "UPDATE users SET name = 'x'")).message


async def test_a_function_with_its_owners_rights_cannot_write_in_a_read(pg):
    pg.sql(USERS + SESSION_FUNCTIONS)
    pg.sql("CREATE FUNCTION wipe() RETURNS void LANGUAGE sql SECURITY DEFINER AS 'DELETE FROM users'")
    client = pg.connect()
    assert (await refusal(client, "SELECT wipe()")).code == "read_only"
    await refusal(client, "SELECT choose('transaction_read_only', 'off'), wipe()")
    assert pg.sql("SELECT count(*) FROM users") == [(1,)]


@on_all_databases
async def test_left_out_columns_cannot_be_read_or_compared(db):
    db.sql(USERS)
    client = db.connect(leave_out=[f"{db.schema}.users.pin"])
    users = "`users`" if db.is_mysql else '"users"'
    for sql in (
        "SELECT * FROM users",
        "SELECT id FROM users WHERE PIN LIKE 'h%'",
        f"SELECT pin FROM (SELECT '' AS pin) AS a {'RIGHT' if db.is_mysql else 'FULL'} JOIN users USING (pin)",
        f"SELECT id FROM {users} NATURAL JOIN (SELECT 'hidden-value' AS pin) AS a",
    ):
        error = await refusal(client, sql)
        assert error.code == "permission_denied", sql
        assert "users.pin is left out" in error.message, sql
    assert "Name the columns" in (await refusal(client, "SELECT * FROM users")).message
    assert (await query(client, "SELECT a.name FROM users a JOIN users b USING (id)"))["rows"] == [["100% Ann"]]


@on_all_databases
async def test_bad_sql_gets_the_databases_message(db):
    db.sql(USERS)
    error = await refusal(db.connect(), "SELECT nmae FROM users")
    assert error.code == "invalid_sql"
    assert "nmae" in error.message


async def test_postgresql_values_are_exact_whatever_the_databases_formats(pg):
    pg.sql(f"ALTER DATABASE {pg.name} SET DateStyle = 'German'; ALTER DATABASE {pg.name} SET extra_float_digits = -9")
    values = {
        "9007199254740993::bigint": "9007199254740993",
        "123456789012345678.901230": "123456789012345678.901230",
        "'2024-02-29 23:59:59.000001'::timestamp": "2024-02-29 23:59:59.000001",
        "'infinity'::date": "infinity",
        "0.1::float8 + 0.2": "0.30000000000000004",
        "'[0:1]={1,NULL}'::int[]": "[0:1]={1,NULL}",
        "'\\x00ff'::bytea": "\\x00ff",
        "ROW(NULL, NULL)": "(,)",
        "'a'::char(3)": "a  ",
        "$$;é🙂$$": ";é🙂",
        "''": "",
    }
    assert (await query(pg.connect(), f"SELECT {', '.join(values)};"))["rows"] == [list(values.values())]


async def test_sqlite_values_are_exact(lite):
    result = await query(
        lite.connect(), "SELECT 9007199254740993, 0.1 + 0.2, x'00ff', CAST(x'e9' AS text), '0.10', 9e999"
    )
    assert result["rows"] == [["9007199254740993", "0.30000000000000004", "X'00FF'", "X'E9'", "0.10", "9e999"]]


@on_all_databases
async def test_a_long_result_is_cut_and_says_so(db):
    client = db.connect()
    many = await query(client, endless(db) + "SELECT i FROM n")
    assert len(many["rows"]) == 1000
    assert "first 1000 rows" in many["truncated"]
    assert "truncated" not in await query(client, COUNTING.format("WHERE i < 1000") + "SELECT i FROM n")
    text = "replace(hex(zeroblob({0})), '00', '🙂')" if db.is_sqlite else "repeat('🙂', {0})"
    wide = await query(client, f"SELECT {text.format(1_000_000)}, {text.format(20_000)}")
    assert all(value.endswith("🙂[cut]") for value in wide["rows"][0])
    assert "incomplete" in wide["truncated"]
    heavy = await query(client, endless(db) + f"SELECT {text.format(500)} FROM n")
    assert "first" in heavy["truncated"]
    for result in (wide, heavy):
        assert len(json.dumps(result, ensure_ascii=False).encode()) < RESULT_BYTES_MAX + 1000


@on_all_databases
async def test_an_endless_query_is_stopped(db):
    client = db.connect(read_timeout_s=0.3)
    assert (await refusal(client, endless(db) + "SELECT sum(i) FROM n")).code == "timeout"
    if db.is_postgresql:
        db.sql(SESSION_FUNCTIONS)
        lifted = "SELECT choose('statement_timeout', '0'), pg_sleep(600)"
        assert (await refusal(client, lifted)).code == "timeout"
        assert running_queries(db) == 0


def running_queries(pg):
    sql = f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{pg.name}' AND wait_event = 'PgSleep'"
    return pg.sql(sql, as_superuser=True)[0][0]


async def test_a_pooled_session_keeps_nothing_of_a_read(pg):
    pg.sql(USERS + SESSION_FUNCTIONS)
    with pg.pooled() as url:
        client = pg.connect(url=url)
        await query(client, "SELECT hold(1), choose('work_mem', '77MB')")
        await refusal(client, "SELECT hold(2), 1 / (id - 1) FROM users")
        sleeping = asyncio.create_task(query(client, "SELECT hold(3), pg_sleep(600)"))
        while not await asyncio.to_thread(running_queries, pg):
            assert not sleeping.done()
        sleeping.cancel()
        await asyncio.wait([sleeping])
        results = await asyncio.gather(*(query(client, "SELECT current_setting('work_mem')") for _ in range(12)))
        assert [result["rows"] for result in results] == [[["4MB"]]] * 12
        assert running_queries(pg) == 0
        assert pg.sql("SELECT objid FROM pg_locks WHERE locktype = 'advisory'") == []
        await client.aclose()


async def test_a_read_works_after_the_server_closed_its_connections(pg):
    client = pg.connect()
    ((pid,),) = (await query(client, "SELECT pg_backend_pid()"))["rows"]
    pg.sql(f"SELECT pg_terminate_backend({pid}, 60000)", as_superuser=True)
    assert (await query(client, "SELECT 1"))["rows"] == [["1"]]


async def test_the_postgresql_schema_has_keys_and_comments(pg):
    pg.sql(
        USERS
        + """
        CREATE TYPE mood AS ENUM ('open', 'closed');
        CREATE TABLE "Ticket" (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, state mood DEFAULT 'open',
          owner int REFERENCES users ON DELETE CASCADE);
        CREATE UNIQUE INDEX ON users (lower(name));
        COMMENT ON TABLE users IS 'People'; COMMENT ON COLUMN users.name IS 'As printed';
        CREATE TABLE audit (id int)"""
    )
    ticket, users = (await schema(pg.connect(leave_out=["public.users.pin", "public.audit"])))["tables"]
    assert users == {
        "name": "users",
        "comment": "People",
        "estimated_rows": 1,
        "columns": ["id integer NOT NULL", "name text NOT NULL -- As printed"],
        "left_out": ["pin"],
        "constraints": ["PRIMARY KEY (id)"],
        "unique_indexes": ["(lower(name))"],
    }
    assert ticket["name"] == '"Ticket"'
    assert ticket["columns"][1] == "state mood ('open', 'closed') DEFAULT 'open'::mood"
    assert ticket["constraints"][1] == "FOREIGN KEY (owner) REFERENCES users(id) ON DELETE CASCADE"


async def test_the_schema_leaves_out_a_unique_index_whose_build_failed(pg):
    pg.sql("CREATE TABLE buyer (id int PRIMARY KEY, email text); INSERT INTO buyer VALUES (1, 'a'), (2, 'A')")
    with pytest.raises(psycopg.errors.UniqueViolation):
        pg.sql("CREATE UNIQUE INDEX CONCURRENTLY ON buyer (lower(email))")
    (buyer,) = (await schema(pg.connect()))["tables"]
    assert "unique_indexes" not in buyer


async def test_the_sqlite_schema_has_keys_and_comments(lite):
    lite.sql(USERS + "CREATE TABLE ticket (owner int REFERENCES users /* who asked */); CREATE TABLE audit (id)")
    ticket, users = (await schema(lite.connect(leave_out=["main.users.pin", "main.audit"])))["tables"]
    assert "REFERENCES users /* who asked */" in ticket["definition"]
    assert users["left_out"] == ["pin"]


@on_all_databases
async def test_a_schema_of_a_thousand_tables_is_named_and_can_be_filtered(db):
    count = sampled(120, full=1000) if db.is_mysql else 1000
    numbers = [7, 99, *range(1002 - count, 1000)] if count < 1000 else range(1000)
    db.sql("BEGIN;" + "".join(f"CREATE TABLE t{number} (id integer);" for number in numbers) + "COMMIT")
    client = db.connect()
    assert len((await schema(client))["table_names"]) == count
    assert [table["name"] for table in (await schema(client, "T7, t99*"))["tables"]][:3] == ["t7", "t99", "t990"]
    assert "No table matches" in (await schema(client, "orders"))["note"]


async def test_the_schema_lists_other_indexes_unless_they_use_a_left_out_column(any_db):
    any_db.sql(
        f"""CREATE TABLE visit (id integer PRIMARY KEY, city varchar(20), age integer, illness varchar(20));
        CREATE INDEX by_place ON visit (city, age);
        CREATE INDEX rare ON visit {"(illness)" if any_db.is_mysql else "(age) WHERE illness = 'gout'"}"""
    )
    (table,) = (await schema(any_db.connect(leave_out=[f"{any_db.schema}.visit.illness"])))["tables"]
    assert [index.removeprefix("CREATE INDEX by_place ON visit ") for index in table["indexes"]] == ["(city, age)"]
    assert "gout" not in str(table)
