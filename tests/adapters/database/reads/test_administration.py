"""What an agent is told when it looks into the server itself, or tries to administer it."""

import asyncio

import pytest

from tests.adapters.database.conftest import on_all_databases
from tests.adapters.database.wrapping import change, doctors_warnings, wrapped
from tests.adapters.database.writing import Writer
from tests.support.connectors import call, connected
from tests.support.database.reads import client_of, query, refusal
from tests.support.database.writes import TOOL, home_for

JOBS = "CREATE TABLE job (id serial PRIMARY KEY, state text); INSERT INTO job (state) VALUES ('new');"
FOR_A_PERSON = "Give the SQL to a person"


@pytest.mark.services
async def test_a_read_says_that_postgresql_hides_other_sessions_and_sequences(pg, desk):
    pg.sql(f"{JOBS} CREATE VIEW waiting AS SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'")
    await wrapped(desk, pg)
    client = client_of(desk, pg)
    for source in ("pg_stat_activity WHERE wait_event_type = 'Lock'", "waiting"):
        said = str(await query(client, f"SELECT pid FROM {source}"))
        assert "may look idle" in said
        assert "pg_read_all_stats" not in said
    assert "last_value is null" in str(await query(client, "SELECT last_value FROM pg_sequences"))
    assert "Tell the user" not in str(await query(client, "SELECT id FROM job"))
    assert (await query(client, "SELECT pid, pg_blocking_pids(pid) FROM pg_locks WHERE NOT granted"))["columns"]
    assert "reachable_by_reads" not in await doctors_warnings(desk)

    pg.sql(f'GRANT pg_monitor TO "{client.settings.reader}"', as_superuser=True)
    assert "may look idle" not in str(await query(client, "SELECT pid FROM pg_stat_activity"))
    assert "pg_read_all_stats" in (await doctors_warnings(desk))["reachable_by_reads"]


@on_all_databases
async def test_both_tools_leave_administration_to_a_person(db):
    writer = Writer(db, "CREATE TABLE job (id integer PRIMARY KEY, runs integer)")
    statements = ["CREATE INDEX by_runs ON job (runs)", "VACUUM", "PRAGMA optimize", "CHECK TABLE job"]
    statements += ["SET GLOBAL max_connections = 151", "ROLLBACK PREPARED 'old'", "STOP REPLICA"]
    if db.is_postgresql:
        db.sql("CREATE SEQUENCE numbers")
        superusers = "FROM pg_stat_activity WHERE usename NOT LIKE '%reader%' AND datname = current_database()"
        statements += ["SELECT setval('numbers', 9)", f"SELECT pg_terminate_backend(pid) {superusers}"]
    for sql in statements:
        for error in (await writer.refused(writer.propose(sql)), await refusal(writer.client, sql)):
            assert FOR_A_PERSON in error.message, sql
            assert "query tool" not in error.message
            assert "propose tool" not in error.message
    assert "to a person" in (await writer.refused(writer.propose("LISTEN jobs"))).message
    assert "query tool" in (await writer.refused(writer.propose("SELECT count(*) FROM job"))).message
    assert "propose tool" in (await refusal(writer.client, "DELETE FROM job")).message


@pytest.mark.services
async def test_a_left_out_column_is_not_blamed_for_a_refused_function(pg):
    pg.sql(JOBS)
    client = pg.connect(leave_out=[f"{pg.schema}.job.state"])
    said = (await refusal(client, "SELECT setval('job_id_seq', max(id)) FROM job")).message
    assert FOR_A_PERSON in said
    assert "left out" not in said
    assert "left out" in (await refusal(client, "SELECT *, pg_relation_size('job') FROM job")).message


@pytest.mark.services
async def test_a_read_says_that_mysql_hides_other_sessions(my):
    client = my.connect()
    for table in ("information_schema.processlist", "INFORMATION_SCHEMA.`PROCESSLIST`"):
        assert "may look idle" in (await query(client, f"SELECT count(*) FROM {table}"))["note"]
    assert "note" not in await query(client, "SELECT 1 AS processlist")


@pytest.mark.slow
async def test_the_status_does_not_ask_to_correct_such_a_statement(lite, tmp_path):
    lite.sql("CREATE TABLE job (id integer PRIMARY KEY, runs integer)")
    async with connected(await asyncio.to_thread(home_for, lite, tmp_path)) as agent:
        refused = await agent.propose(TOOL, change("VACUUM"))
        fill = call(TOOL, **change("INSERT INTO job VALUES (1, 0)"))
        plan = await agent.plan(fill, call(TOOL, **change("CREATE INDEX by_runs ON job (runs)")))
    assert refused["next_action"] == "stop"
    assert FOR_A_PERSON in refused["fix"]
    assert FOR_A_PERSON in plan["fix"]
    assert "Correct" not in plan["fix"]
