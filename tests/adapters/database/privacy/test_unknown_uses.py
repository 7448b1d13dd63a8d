"""A use of a column is a probe unless it is shown to be plain, on a table of any size and behind any function."""

import pytest

from adapters.database.postgresql.secret_sources import READS_ANY_TABLE
from adapters.database.privacy.probes import rows as probe_rows
from remit import CREDENTIAL_MASK as MASK
from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import call, connected
from tests.support.database.reads import member, query, refusal

TOKEN = "they sent us the value sk_live_" + "HUSH7Lm2Xv9Rt4Bn8Kc3Wd6Z"
APP = """
CREATE TABLE app (id integer PRIMARY KEY, name varchar(200), config json, note text);
INSERT INTO app VALUES (1, 'Free', '{"host": "free.example", "ports": [1, 2]}', 'none'),
  (2, 'Pay', '{"host": "db.example", "password": "HUSH-1", "ports": [3]}', 'none');
"""


@on_all_databases
async def test_a_function_of_a_member_sees_the_mask_and_other_members_stay_readable(db):
    writer = Writer(db, APP, mask_credentials=True)
    password = member(db, "password")
    for sql, value in {
        f"SELECT lower({password}) FROM app WHERE id = 2": MASK,
        f"SELECT count(*) FROM (SELECT max({password}) AS x FROM app) t WHERE x LIKE 'HU%'": "0",
        f"SELECT upper({member(db, 'host')}) FROM app WHERE id = 2": "DB.EXAMPLE",
    }.items():
        assert (await query(db.connect(mask_credentials=True), sql))["rows"] == [[value]], sql
    for sql in (
        f"UPDATE app SET name = lower({password}) WHERE id = 2",
        f"UPDATE app SET name = {password} WHERE id = 2",
    ):
        assert (await writer.refused(writer.propose(sql))).code == "masked_value"
        if not db.is_sqlite:  # its plans evaluate nothing
            assert (await refusal(writer.client, f"EXPLAIN {sql}")).code == "masked_value"
    await writer.run(f"UPDATE app SET name = upper({member(db, 'host')}) WHERE id = 2")
    assert db.sql("SELECT name FROM app WHERE id = 2") == [("DB.EXAMPLE",)]


@on_all_databases
async def test_a_star_in_a_subquery_counts_only_for_the_columns_that_can_be_used(db):
    writer = Writer(db, f"{APP} CREATE TABLE memo (id integer PRIMARY KEY, body text)", mask_credentials=True)
    await writer.run("INSERT INTO memo SELECT id, upper(name) FROM (SELECT * FROM app) t WHERE id = 2")
    assert db.sql("SELECT body FROM memo") == [("PAY",)]
    uses = [f"lower({member(db, 'password')})"] + (["t::text", "t.to_json"] if db.is_postgresql else [])
    for use in uses:
        sql = f"INSERT INTO memo SELECT 3, {use} FROM (SELECT * FROM app) t WHERE id = 2"
        assert (await writer.refused(writer.propose(sql))).code == "masked_value", sql


async def test_an_arrow_inside_a_call_is_no_lambda(lite):
    lite.sql(APP)
    result = await query(
        lite.connect(mask_credentials=True), "SELECT id FROM app WHERE instr(config -> 'password', 'HU')"
    )
    assert result["rows"] == []


@pytest.mark.services
async def test_a_column_without_an_alias_and_functions_that_read_tables_reveal_nothing(pg):
    pg.sql(APP)
    pg.sql("""
        CREATE FUNCTION first_one(integer) RETURNS text LANGUAGE sql AS 'SELECT config::text FROM app WHERE id = $1';
        CREATE FUNCTION next_one(integer) RETURNS text LANGUAGE sql AS $$ SELECT first_one($1) $$; ANALYZE app
    """)
    client = pg.connect(mask_credentials=True)
    unnamed = "SELECT left(max, 4) FROM (SELECT max(config ->> 'password') FROM app) t"
    assert (await query(client, unnamed))["rows"] == [[MASK[:4]]]
    assert (await query(client, "SELECT id FROM (TABLE app) t WHERE config::text LIKE '%HUSH%'"))["rows"] == []
    commented = "SELECT id FROM -- the table\napp WHERE config::text LIKE '%HUSH%'"
    assert (await query(client, commented))["rows"] == []
    for sql in (
        "SELECT reverse(table_to_xml('app', true, true, '')::text)",
        "SELECT schema_to_xml(current_schema, true, true, '')",
        "VALUES (reverse(database_to_xml(true, true, '')::text))",
        "SELECT reverse(next_one(2))",
        "SELECT reverse((2).first_one)",
        "SELECT reverse(s::text) FROM pg_stats s",
    ):
        assert (await refusal(pg.connect(mask_credentials=True), sql)).code == "masked_value", sql


@pytest.mark.services
async def test_the_statistics_of_a_large_table_can_be_probed_only_if_it_has_no_secret(pg):
    pg.sql("""CREATE TABLE event (id integer PRIMARY KEY, config jsonb); CREATE TABLE city (name text);
        INSERT INTO event SELECT i, jsonb_build_object('host', i) FROM generate_series(1, 2500) i;
        INSERT INTO event VALUES (2501, '{"host": 1, "password": "HUSH-1"}');
        INSERT INTO city VALUES ('Oslo'), ('Oslo'); ANALYZE event, city""")
    sql = "SELECT upper(coalesce(most_common_vals::text, histogram_bounds::text)) FROM pg_stats WHERE tablename {}"
    for test in ("= 'event'", "LIKE 'even%'"):
        assert (await refusal(pg.connect(mask_credentials=True), sql.format(test))).code == "masked_value"
    assert (await query(pg.connect(mask_credentials=True), sql.format("= 'city'")))["rows"] == [["{OSLO}"]]


@pytest.mark.services
async def test_the_catalog_names_every_built_in_function_that_reads_a_table_for_its_caller(pg):
    found = {name for (name,) in pg.sql(f"SELECT proname FROM pg_proc WHERE {READS_ANY_TABLE}")}
    by_source = pg.sql("SELECT proname FROM pg_proc WHERE prosrc ~ '_to_xml|^ts_stat|^tsquery_rewrite_query$'")
    assert {name for (name,) in by_source} <= found
    assert not {name for name in found if name.startswith(("pg_get_viewdef", "json", "regexp", "to_"))}


@pytest.mark.services
async def test_json_table_returns_the_harmless_members_of_a_masked_column(my):
    my.sql(APP)
    for source, column, rows in (
        ("'$'", "host varchar(50) PATH '$.host'", [["db.example"], ["free.example"]]),
        ("'$.ports[*]'", "port integer PATH '$'", [["1"], ["2"], ["3"]]),
        ("'$'", "word varchar(50) PATH '$.password'", [[None], [MASK]]),
    ):
        sql = f"SELECT j.* FROM app, JSON_TABLE(app.config, {source} COLUMNS ({column})) j ORDER BY 1"
        assert (await query(my.connect(mask_credentials=True), sql))["rows"] == rows


@on_all_databases
async def test_a_secret_of_any_form_is_found_after_the_rows_that_are_read_first(db, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 2)
    headers = '[{"name": "X-Api-Key", "value": "HUSH-2"}]'
    rows = f"(3, 'A', '{{}}', 'none'), (4, 'B', '{headers}', 'none'), (5, 'C', '{{}}', '{TOKEN} by mail')"
    writer = Writer(
        db,
        f"{APP.replace('password', 'colour').replace('HUSH', 'red')} INSERT INTO app VALUES {rows}",
        mask_credentials=True,
    )
    text = f"CAST(config AS {'char' if db.is_mysql else 'text'})"
    for column in (text, "note"):
        assert (await query(writer.client, f"SELECT id FROM app WHERE {column} LIKE '%HUSH%'"))["rows"] == []
        error = await writer.refused(writer.propose(f"DELETE FROM app WHERE {column} LIKE '%HUSH%'"))
        assert error.code == "masked_value"
    assert (await query(writer.client, "SELECT count(*) FROM app WHERE note LIKE 'no%'"))["rows"] == [["4"]]


@on_all_databases
async def test_a_query_is_refused_if_more_rows_have_secrets_than_can_be_masked(db, monkeypatch):
    monkeypatch.setattr(probe_rows, "ROWS_MAX", 2)
    rows = ", ".join(f"({number}, 'A', '{{}}', '{TOKEN}{number} by mail')" for number in range(3, 9))
    db.sql(f"{APP} INSERT INTO app VALUES {rows}")
    client = db.connect(mask_credentials=True)
    assert (await refusal(client, "SELECT substr(note, 32, 4) FROM app")).code == "masked_value"
    assert (await query(client, "SELECT substr(note, 24, 4) FROM app WHERE id = 8"))["rows"] == [[MASK[:4]]]


@on_all_databases
async def test_a_condition_that_can_fail_is_checked_on_the_rows_that_other_conditions_exclude(db):
    writer = Writer(db, APP, mask_credentials=True)
    test = f"abs(length(replace({member(db, 'password')}, 'HU', ''))) = 4"
    error = await writer.refused(writer.propose(f"UPDATE app SET note = 'x' WHERE id = 1 AND {test}"))
    assert error.code == "masked_value"
    await writer.run(f"UPDATE app SET note = upper({member(db, 'password')}) WHERE id = 1")


@on_all_databases
async def test_a_write_cannot_store_a_secret_without_the_name_that_masks_it(db):
    writer = Writer(db, APP, mask_credentials=True)
    text, cast = ("config::text", "::json") if db.is_postgresql else ("config", "")
    db.sql('UPDATE app SET config = \'{"host": "db.example", "password": "HUSH-example-1"}\' WHERE id = 2')
    for old, new in (("password", "word"), ("example", "test"), ("d", "b")):
        sql = f"UPDATE app SET config = replace({text}, '{old}', '{new}'){cast} WHERE id = 2"
        assert (await writer.refused(writer.propose(sql))).code == "masked_value", sql
    await writer.run("INSERT INTO app (id, name, config) SELECT 3, 'Copy', config FROM app WHERE id = 2")
    assert MASK in (await query(db.connect(mask_credentials=True), "SELECT config FROM app WHERE id = 3"))["rows"][0][0]


async def test_a_setting_is_not_copied_to_a_column_of_the_same_name_through_a_join(db):
    schema = """CREATE TABLE settings (id integer PRIMARY KEY, name text, value text);
        CREATE TABLE memo (id integer PRIMARY KEY, value text); INSERT INTO memo VALUES (1, '');
        INSERT INTO settings VALUES (1, 'smtp_password', 'HUSH'), (2, 'title', 'Shop')"""
    writer = Writer(db, schema, mask_credentials=True)
    sql = "UPDATE memo SET value = s.value FROM memo m JOIN settings s ON s.id = {} WHERE memo.id = m.id"
    assert (await writer.refused(writer.propose(sql.format(1)))).code == "masked_value"
    await writer.run(sql.format(2))
    assert db.sql("SELECT value FROM memo") == [("Shop",)]


async def test_a_member_is_copied_unless_it_has_a_secret_of_its_own(db):
    config = '{"project": "support-13", "credentials": {"project": "support-13"}, "login": {"password": "HUSH-5"}}'
    schema = f"{APP} INSERT INTO app VALUES (3, 'Bot', '{config}', ''); CREATE VIEW v AS "
    writer = Writer(db, f"{schema} SELECT id, {member(db, 'password')} AS shown FROM app", mask_credentials=True)
    for sql in (
        f"UPDATE app SET name = {member(db, 'login')} WHERE id = 3",
        "INSERT INTO app (id, name) SELECT 4, shown FROM v WHERE id = 2",
    ):
        assert (await writer.refused(writer.propose(sql))).code == "masked_value", sql
    await writer.run(f"UPDATE app SET name = {member(db, 'project')} WHERE id = 3")
    assert db.sql("SELECT name FROM app WHERE id = 3") == [("support-13",)]


async def test_a_view_is_not_sorted_by_a_secret_among_the_agents_values(db):
    db.sql(f"""CREATE TABLE t (id integer PRIMARY KEY, note text); CREATE VIEW v AS SELECT id, note FROM t;
        INSERT INTO t VALUES (1, '{TOKEN} by mail'), (2, NULL), (3, 'a'), (4, 'b'), (5, 'c')""")
    start = TOKEN.partition("HUSH")[0]
    sql = "SELECT id FROM v WHERE id < 3 ORDER BY coalesce(note, '{}')"
    first, second = [await query(db.connect(mask_credentials=True), sql.format(start + guess)) for guess in "GI"]
    assert first == second


async def test_a_plan_cannot_move_a_secret_into_the_rows_that_its_next_call_cuts(lite, desk):
    lite.sql(APP)
    await wrapped(desk, lite)
    statements = (
        "INSERT INTO app (id, name, config) SELECT 3, 'Copy', config FROM app WHERE id = 2",
        "UPDATE app SET note = hex(config) WHERE id = 3",
    )
    async with connected(desk) as agent:
        told = await agent.plan(*(call("shop_sql", **change(sql)) for sql in statements))
    assert "masked_value" in str(told)
    assert b"HUSH".hex().upper() not in str(told)
