"""The forms of a read, EXPLAIN and SHOW, and what a read says about row security."""

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import wrapped
from tests.support.connectors import connected, connector_home
from tests.support.database.reads import USERS, query, refusal


async def test_a_read_takes_its_arguments_with_or_without_the_wrapper(lite, tmp_path):
    lite.sql(USERS)
    desk = connector_home(tmp_path / "home")
    await wrapped(desk, lite)
    async with connected(desk) as agent:
        own = {"sql": "SELECT name FROM users"}
        for given in (own, {"arguments": own}):
            assert "100% Ann" in str(await agent.send("query_shop_sql", given))
        assert "CREATE TABLE users" in str(await agent.send("query_shop_schema", {}))
        for given in ({"query": "SELECT 1"}, {"arguments": own, **own}):
            assert "invalid_argument" in str(await agent.send("query_shop_sql", given))


@on_all_databases
async def test_explain_gives_the_plan_of_any_statement_and_writes_nothing(db):
    db.sql(USERS)
    client = db.connect(leave_out=[f"{db.schema}.users.pin"])
    with_query = "EXPLAIN WITH one AS (SELECT 1) DELETE FROM users WHERE id IN (SELECT * FROM one)"
    own_forms = {
        "postgresql": [with_query, "EXPLAIN (FORMAT JSON) (SELECT id FROM users)"],
        "sqlite": [with_query, "EXPLAIN QUERY PLAN SELECT name FROM users"],
        "mysql": ["EXPLAIN FORMAT=JSON SELECT id FROM users", "EXPLAIN ANALYZE SELECT name FROM users"],
    }
    for sql in (
        "EXPLAIN SELECT name FROM users WHERE id = 1;",
        "-- why slow?\nexplain /* this */ UPDATE users SET name = 'x' WHERE id = 1",
        "EXPLAIN INSERT INTO users (id, name) SELECT id + 1, name FROM users",
        *own_forms[client.settings.kind],
    ):
        assert "users" in str((await query(client, sql))["rows"]), sql
    for sql in (
        "EXPLAIN ANALYZE DELETE FROM users",
        "EXPLAIN (VERBOSE, ANALYSE true) UPDATE users SET name = 'x'",
        'EXPLAIN ("analyze") DELETE FROM users',
        "EXPLAIN /* /* */ */ ANALYZE DELETE FROM users",
        "EXPLAIN ANALYZE WITH gone AS (DELETE FROM users RETURNING id) SELECT * FROM gone",
        "EXPLAIN ANALYZE CREATE TEMP TABLE copied AS SELECT 1",
        "EXPLAIN ANALYZE SELECT 1 INTO TEMP copied",
        "EXPLAIN SELECT 1; DELETE FROM users",
        "EXPLAIN DELETE FROM users; DELETE FROM users",
        "EXPLAIN SELECT id FROM users WHERE pin = 'hidden-value'",
        "EXPLAIN DELETE FROM users WHERE pin = 'hidden-value'",
        "EXPLAIN DELETE FROM users WHERE id = query_to_xml('SELECT pin FROM users', true, true, '')::text::int",
        "EXPLAIN",
    ):
        assert "hidden-value" not in (await refusal(client, sql)).message, sql
    assert db.sql("SELECT id, name FROM users") == [(1, "100% Ann")]
    if db.is_postgresql:
        assert "actual" in str(await query(client, "EXPLAIN (ANALYZE, BUFFERS) SELECT name FROM users"))


async def test_show_tells_remits_own_settings_from_the_servers(pg, lite):
    pg.sql(f"ALTER DATABASE {pg.name} SET statement_timeout = '90s'")
    client = pg.connect()
    assert await query(client, "show work_mem;") == {"columns": ["work_mem"], "rows": [["4MB"]]}
    assert "statement_timeout is 90000ms" in (await query(client, "SHOW statement_timeout"))["note"]
    assert len((await query(client, "SHOW ALL"))["rows"]) > 100
    assert (await refusal(client, "SHOW app.jwt_secret")).code == "left_out"
    assert (await refusal(client, "SHOW work_mem; SELECT 1")).code == "invalid_sql"
    assert "schema tool" in (await refusal(lite.connect(), "SHOW TABLES")).message


async def test_a_read_names_the_policies_that_narrow_it_or_fail(pg):
    tables = ("todo", "closed", "open", "firm", "own")
    pg.sql(
        "".join(
            f"CREATE TABLE {name} AS SELECT generate_series(1, 3) AS id; ALTER TABLE {name} ENABLE ROW LEVEL SECURITY;"
            for name in tables
        )
        + """
        CREATE TABLE plain (id int); CREATE VIEW firms WITH (security_invoker) AS TABLE firm;
        CREATE FUNCTION me() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN 1; END';
        CREATE POLICY first ON todo USING (id = 1); CREATE POLICY everyone ON open USING (true);
        CREATE POLICY tenant ON firm USING (id = current_setting('app.firm')::int)"""
    )
    client = pg.connect()
    pg.sql("REVOKE EXECUTE ON FUNCTION me FROM PUBLIC; CREATE POLICY mine ON own USING (id = me())")
    narrowed = await query(client, "SELECT (SELECT count(*) FROM todo), (SELECT count(*) FROM closed)")
    assert narrowed["rows"] == [["1", "0"]]
    assert "rows of closed, todo" in narrowed["note"]
    assert "note" not in await query(client, "SELECT * FROM open, plain")
    for table, policy in {"firm": "tenant on firm", "firms": "tenant on firm", "own": "mine on own"}.items():
        error = await refusal(client, f"SELECT id FROM {table}")
        assert error.code == "policy_failed"
        assert policy in error.message
        assert "operator" in error.message
    assert (await refusal(client, "SELECT nmae FROM firm")).code == "invalid_sql"
    assert (await refusal(client, "SELECT 1 / (id - 1) FROM todo")).code == "invalid_value"
