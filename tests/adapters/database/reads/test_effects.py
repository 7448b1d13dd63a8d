"""A read has no effect, and neither has the preview of a write."""

import asyncio
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

import psycopg
import pytest

from adapters.database.postgresql.effects import require_no_effects
from remit import Rejected
from tests.adapters.database.beds import PASSWORD
from tests.adapters.database.writing import Writer
from tests.support.database.reads import USERS, query, refusal

REFUSED = "unsafe_function"
ENDING = [
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE pid = {pid}",
    "SELECT (pid).pg_terminate_backend FROM pg_stat_activity WHERE pid = {pid}",
    "SELECT p.pg_terminate_backend FROM unnest(ARRAY[{pid}]) p",
    "SELECT 1 AS pg_terminate_backend, ({pid}).pg_terminate_backend",
    "SELECT * FROM pg_terminate_backend({pid})",
    "SELECT * FROM ROWS FROM (PG_CATALOG . Pg_Terminate_Backend /* why */ ({pid})) AS ended (done)",
    'SELECT {database}."pg_catalog"."pg_terminate_backend"({pid})',
    "SELECT 1 LIMIT pg_terminate_backend({pid})::int",
    "VALUES (true), (pg_terminate_backend({pid}))",
    "EXPLAIN ANALYZE SELECT pg_terminate_backend({pid})",
    "SELECT query_to_xml('SELECT pg_terminate_backend({pid})', true, true, '')",
    "SELECT query_to_xml('SELECT pg_termi' || 'nate_backend({pid})', true, true, '')",
    "SELECT query_to_xml('SELECT pg_termi'\n'nate_backend({pid})', true, true, '')",
    r"SELECT query_to_xml(E'SELECT \x70g_terminate_backend({pid})', true, true, '')",
    r"""SELECT query_to_xml('SELECT U&"\0070g_terminate_backend"({pid})', true, true, '')""",
    "SELECT ts_stat($a$SELECT query_to_xml('SELECT pg_termi' || 'nate_backend({pid})', true, true, '')$a$)",
    "SELECT ('SELECT pg_terminate_backend({pid})::text::tsvector'::text).ts_stat",
    "SELECT * FROM crosstab('SELECT 1, 2, PG_TERMINATE_BACKEND({pid})') AS t (a int, b bool)",
    "SELECT * FROM pivot('SELECT 1, 2, ({pid}).pg_terminate_backend') AS t (a int, b bool)",
]
DISGUISED = [
    r'SELECT U&"\0070g_terminate_backend"({pid})',
    "SELECT u&\"!0070g_terminate_backend\" UESCAPE '!' ({pid})",
    "SELECT 1 -- a comment\r, pg_terminate_backend({pid})",
    "SELECT E'a'\n'\\'', pg_terminate_backend({pid}) --'",
    "SELECT 1 AS a\u00a0$$, pg_terminate_backend({pid}) AS b\u00a0$$",
    "SELECT 1 /* /*/ */ ' */, pg_terminate_backend({pid}) --'",
    "/* /* */ show */ SELECT pg_terminate_backend({pid})",
    "--\rSELECT pg_terminate_backend({pid}) AS\nshow",
]
HARMLESS = [
    "SELECT pg_size_pretty(pg_total_relation_size('users')), pg_database_size(current_database())",
    "SELECT c.relname, pg_relation_size(c.oid), pg_indexes_size(c.oid), (c.oid).pg_table_size FROM pg_class c LIMIT 3",
    "SELECT a.pid, clock_timestamp() - a.query_start, pg_blocking_pids(a.pid) FROM pg_stat_activity a",
    "SELECT l.mode, count(*) FROM pg_locks l GROUP BY 1",
    "SELECT version(), current_setting('work_mem'), pg_is_in_recovery(), pg_current_wal_lsn(), txid_current()",
    "SELECT pg_last_xact_replay_timestamp(), (pg_control_system()).pg_control_version, pg_postmaster_start_time()",
    "SELECT name, setting FROM pg_settings WHERE name ~ '^max_' -- not set_config('a', 'b', true)",
    "SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%pg_terminate_backend(%' OR query ~ E'it\\'s setval\\\\('",
    "SELECT $$pg_notify('a', 'b')$$, $q$ $$ $q$, 'a'\n'b', U&'\\0061', B'01', x'1f', 1 & 3 /* a /* nested */ one */",
    "SELECT id, gen_random_uuid() FROM users TABLESAMPLE SYSTEM (100) ORDER /* any */ BY random()",
    "SELECT c.nextval, c.id FROM public.counter c",
    "SELECT own.set_config('a', 'b', true), ring()",
    "SELECT * FROM crosstab($$SELECT id, 'name'::text, name FROM users$$::text) AS crosstab (id int, name text)",
    "SELECT * FROM ts_stat('SELECT to_tsvector(name) FROM users')",
    "SELECT ts_rewrite(to_tsquery(name), 'a'::tsquery, 'b'::tsquery) FROM (VALUES ('a')) v (name)",
    "SELECT query_to_xml(query => 'SELECT count(*) FROM users', nulls => true, tableforest => true, targetns => '')",
    "/* settings */ SHOW work_mem",
]


@pytest.fixture
def pivots(pg):
    renamed = "CREATE FUNCTION pivot(text) RETURNS SETOF record STABLE LANGUAGE c AS '$libdir/tablefunc', 'crosstab'"
    pg.sql(f"CREATE EXTENSION tablefunc; {renamed}", as_superuser=True)
    pg.sql(USERS)


def readers_session(pg, client):
    return psycopg.connect(pg.owner_url, user=client.settings.reader, password=PASSWORD, autocommit=True)


async def test_a_read_cannot_end_another_session(pg, pivots):
    client = pg.connect()
    with readers_session(pg, client) as colleague:
        for sql in ENDING + DISGUISED:
            error = await refusal(client, sql.format(pid=colleague.info.backend_pid, database=pg.name))
            assert error.code == REFUSED or sql in DISGUISED, (sql, error.message)
            assert colleague.execute("SELECT 1").fetchall() == [(1,)], sql


async def test_a_preview_cannot_end_another_session(pg, pivots):
    writer = Writer(pg)
    with readers_session(pg, writer.client) as colleague:
        for sql in ENDING + DISGUISED:
            if not sql.startswith(("EXPLAIN", "/*", "--")):
                source = sql.format(pid=colleague.info.backend_pid, database=pg.name)
                change = f"UPDATE users SET name = (SELECT max(q::text) FROM ({source}\n) q) WHERE id = 1"
                error = await writer.refused(writer.propose(change))
                assert error.code == REFUSED or sql in DISGUISED, (sql, error.message)
                assert colleague.execute("SELECT 1").fetchall() == [(1,)], sql


async def test_a_read_cannot_choose_another_tenant(pg):
    pg.sql("""CREATE TABLE bill (tenant integer); INSERT INTO bill VALUES (7), (8);
        ALTER TABLE bill ENABLE ROW LEVEL SECURITY;
        CREATE POLICY own ON bill USING (tenant = current_setting('app.tenant')::int)""")
    client = pg.connect(policy_settings=("app.tenant=7",))
    other = "SELECT set_config('app.tenant', '8', true) UNION ALL SELECT tenant::text FROM bill"
    assert (await refusal(client, other)).code == REFUSED
    assert (await query(client, "SELECT tenant FROM bill"))["rows"] == [["7"]]


async def test_harmless_queries_and_the_applications_functions_still_run(pg, pivots):
    pg.sql("""CREATE TABLE counter (id integer, nextval integer); INSERT INTO counter VALUES (1, 2);
        CREATE SCHEMA own; GRANT USAGE ON SCHEMA own TO PUBLIC;
        CREATE FUNCTION own.set_config(text, text, boolean) RETURNS text LANGUAGE sql AS 'SELECT $1';
        CREATE FUNCTION ring() RETURNS text LANGUAGE sql AS $$ SELECT pg_notify('a', 'b')::text $$""")
    client = pg.connect()
    for sql in HARMLESS:
        assert (await query(client, sql))["rows"], sql


async def test_the_check_takes_no_round_trip(pg, sent):
    pg.sql(USERS)
    client = pg.connect()
    trips = []
    for sql in ("SELECT 1", "SELECT id FROM users", "SELECT u.id, lower(u.name), random() FROM users u"):
        sent.clear()
        await query(client, sql)
        trips.append(len(sent))
    assert "pg_proc" in " ".join(sent)
    assert trips[2] == trips[1]


_CATALOG = """
SELECT proname, oid::regproc::text, provolatile = 'v', proparallel = 'u' AND pronamespace = 'pg_catalog'::regnamespace,
  ARRAY(SELECT format_type(type, NULL) FROM unnest(proargtypes) type)
FROM pg_proc WHERE prokind = 'f' AND NOT 'internal'::regtype = ANY (proargtypes)
  AND prorettype <> ALL ('{trigger, event_trigger, internal, language_handler, fdw_handler}'::regtype[])
"""
_STATE = """
SELECT txid_current_if_assigned(),
  (SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()),
  ARRAY(SELECT name || setting FROM pg_settings WHERE source = 'session'), ARRAY(SELECT name FROM pg_cursors)
"""
_LOCKING = "pg_advisory_lock(1)::text"
_WITH_EFFECTS = {
    *("pg_terminate_backend", "pg_cancel_backend", "set_config", "setseed", "set_limit", "pg_notify", "setval"),
    *("pg_advisory_lock", "pg_try_advisory_xact_lock_shared", "pg_advisory_unlock_all", "pg_logical_emit_message"),
    *("pg_create_physical_replication_slot", "pg_logical_slot_get_changes", "pg_stat_reset", "pg_switch_wal"),
    *("pg_stat_statements_reset", "pg_reload_conf", "pg_wal_replay_pause", "lo_unlink", "lo_export", "dblink_exec"),
    *("pg_prewarm", "brin_summarize_range", "pg_export_snapshot", "pg_backup_start", "pg_promote", "cursor_to_xml"),
}
_ASSIGNING_IDS = {"txid_current", "pg_current_xact_id"}
"""They use up a transaction ID, and administrators call them to see how far a wraparound is."""


def sample_calls(name, types):
    """Return calls in which each text is a query, or a part of one, that takes a lock."""
    values = {"boolean": "true", "regclass": "'users'", "tsquery": "'a'", "name": "'users'"}
    for texts in ([f"SELECT {_LOCKING}"] * 9, ["users", _LOCKING, "name", "1"] * 3, [_LOCKING, "name", "users"] * 3):
        arguments = [
            f"'{text}'" if type_name == "text" else f"{values.get(type_name, "'0'")}::{type_name}"
            for type_name, text in zip(types, texts * 3, strict=False)
        ]
        call = f"{name}({', '.join(arguments)})"
        yield f"SELECT {call}"
        if "text" not in types:
            return
        yield f"SELECT * FROM {call} AS t (a text, b text, c integer)"


def has_effect(connection, sql):
    """Run a query as the superuser, and return whether the session is another afterwards."""
    connection.execute("SELECT pg_advisory_unlock_all()")
    with connection.transaction(force_rollback=True):
        connection.execute("SET TRANSACTION READ ONLY")
        before = connection.execute(_STATE).fetchall()
        with suppress(psycopg.Error), connection.transaction():
            connection.execute(sql)
        return connection.execute(_STATE).fetchall() != before


async def is_refused(session, sql):
    try:
        await require_no_effects(session, sql)
    except Rejected:
        return True
    return False


@pytest.mark.services
async def test_every_function_in_postgresqls_catalog_is_refused_or_has_no_effect(pg):
    """Try each that is volatile, unsafe in parallel queries, or can take a query, with all bundled extensions."""
    pg.sql(USERS)
    client = pg.connect()
    refused = set()
    with psycopg.connect(pg.superuser_url, autocommit=True, prepare_threshold=None) as connection:
        for (extension,) in connection.execute("SELECT name FROM pg_available_extensions").fetchall():
            connection.execute(f'CREATE EXTENSION IF NOT EXISTS "{extension}" CASCADE')
        volatile_operators = "SELECT oprname FROM pg_operator JOIN pg_proc p ON p.oid = oprcode WHERE provolatile = 'v'"
        assert connection.execute(volatile_operators).fetchall() == []
        stable_names = "SELECT proname FROM pg_proc WHERE provolatile = 's'"
        stable = {name for (name,) in connection.execute(stable_names)}
        for name, qualified, is_volatile, is_unsafe, types in connection.execute(_CATALOG).fetchall():
            if not (is_volatile or is_unsafe or (name in stable and "text" in types)):
                continue
            async with client.reading() as session:
                for sql in sample_calls(qualified, types):
                    if await is_refused(session, sql):
                        refused.add(name)
                    elif name not in _ASSIGNING_IDS:
                        assert not has_effect(connection, sql), sql
        assert has_effect(connection, f"SELECT * FROM crosstab('SELECT {_LOCKING}') AS t (a text, b text)")
    assert refused >= _WITH_EFFECTS | {"crosstab", "connectby", "query_to_xml", "ts_stat", "ts_rewrite"}


async def test_a_read_cannot_take_one_of_mysqls_named_locks(my):
    writer = Writer(my, USERS)
    calls = {
        "GET_LOCK('job', 0)": REFUSED,
        "`get_lock` /* now */ ('job', 0)": REFUSED,
        "Get_Lock 1.e('job', 0)": "invalid_sql",
        "`get_lock`1.5E('job', 0)": "invalid_sql",
        "`get_lock`.5e('job', 0)": "invalid_sql",
    }
    for call, code in calls.items():
        for sql in (f"SELECT {call}", f"SHOW TABLES WHERE {call}", f"EXPLAIN SELECT 1 FROM (SELECT {call}) t"):
            assert (await refusal(writer.client, sql)).code == code, sql
        assert (await writer.refused(writer.propose(f"UPDATE users SET name = {call}"))).code == code, call
    numbers = "SELECT 1.e1, .5e-1, t1.email, t1.1east FROM (SELECT 'a' AS email, 'b' AS 1east) t1"
    assert (await query(writer.client, numbers))["rows"] == [["10", "0.05", "a", "b"]]
    harmless = "SELECT IS_FREE_LOCK('job'), IS_USED_LOCK('job'), 'get_lock(' AS budget_lock"
    assert (await query(writer.client, harmless))["rows"] == [["1", None, "get_lock("]]


@pytest.mark.services
async def test_a_read_cannot_advance_one_of_mariadbs_sequences(new_mysql_bed):
    db = new_mysql_bed("mariadb")
    db.sql("CREATE SEQUENCE numbers")
    client = db.connect()
    db.sql(f"GRANT SELECT, INSERT ON numbers TO '{client.settings.reader}'")
    for sql in ("SELECT NEXTVAL(numbers)", "SELECT NEXT VALUE FOR numbers", "SELECT SETVAL(numbers, 50)"):
        await refusal(client, sql)
    assert db.sql("SELECT NEXTVAL(numbers)") == [(1,)]


async def test_none_of_sqlites_functions_changes_the_file(lite):
    direct_only = 0x80000
    lite.sql(f"{USERS} CREATE INDEX by_name ON users (name); CREATE VIRTUAL TABLE notes USING fts4 (body)")
    lite.sql("INSERT INTO notes VALUES ('a')")
    lite.sql("INSERT INTO notes VALUES ('b')")
    client = lite.connect()
    path = Path(client.settings.path)
    with closing(sqlite3.connect(":memory:")) as connection:
        flagged = f"SELECT DISTINCT name, narg FROM pragma_function_list WHERE flags & {direct_only}"
        functions = connection.execute(flagged).fetchall()
    assert "load_extension" in dict(functions)
    before = await asyncio.to_thread(path.read_bytes)
    for name, count in functions:
        error = await refusal(client, f"SELECT {name}({', '.join(["'simple'"] * count)})")
        assert "not authorized" in error.message, name
    for sql in ("SELECT optimize(notes) FROM notes LIMIT 1", "SELECT * FROM pragma_optimize(65535)"):
        await refusal(client, sql)
    assert await asyncio.to_thread(path.read_bytes) == before
