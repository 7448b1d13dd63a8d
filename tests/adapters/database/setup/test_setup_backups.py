"""Dumps, restores and replicas of a PostgreSQL or SQLite database work after setup, with the real programs."""

import re
import shutil
import subprocess

import pytest
from psycopg.conninfo import make_conninfo

from tests.adapters.database.beds import OWNER_PASSWORD, PASSWORD, PostgresqlBed, verifier
from tests.adapters.database.wrapping import doctors_warnings, section, target, traces, unwrap, wrapped
from tests.support.database.reads import client_of, query
from tests.support.database.schemas import NOTES
from tests.support.database.writes import change_and_undo
from tests.testbeds.postgres_cluster import private_postgres, program


@pytest.fixture(scope="module")
def other_server(postgres):
    with private_postgres(wal_level="logical") as server:
        yield server


def new_login(pg, suffix, options="", *, reads="ALL TABLES IN SCHEMA public"):
    name = f"{pg.name}_{suffix}"
    pg.sql(f"CREATE ROLE {name} LOGIN PASSWORD '{verifier(PASSWORD)}' {options}", as_superuser=True)
    if reads:
        pg.sql(f"GRANT SELECT ON {reads} TO {name}")
    return name


def dump(pg, login, *options):
    """Return the dump, or None if the login lacks a right."""
    url = make_conninfo(pg.url, user=login, password=OWNER_PASSWORD if login == pg.owner else PASSWORD)
    done = subprocess.run([program("pg_dump"), *options, url], capture_output=True)
    assert done.returncode == 0 or re.search(b"permission denied|row-level security", done.stderr), done.stderr
    return None if done.returncode else done.stdout


def restore(url, archive, *options):
    command = [program("pg_restore"), "--single-transaction", f"--dbname={url}", *options]
    return subprocess.run(command, input=archive, capture_output=True).stderr.decode()


def reads_marker(pg, desk, role):
    marker = f"{section(desk)['marker_schema']}.remit_writes"
    return pg.sql(f"SELECT has_table_privilege('{role}', '{marker}', 'SELECT')", as_superuser=True) == [(True,)]


async def test_logins_that_could_dump_still_can_and_no_other_gets_the_saved_rows(pg, desk):
    pg.sql(NOTES + "CREATE TABLE pay (id serial)")
    backup = new_login(pg, "backup")
    group = new_login(pg, "group")
    member = new_login(pg, "member", f"IN ROLE {group}", reads=None)
    partial = new_login(pg, "partial", reads="note")
    pg.sql(f"GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO {backup}, {group}")
    notes = "\n".join((await wrapped(desk, pg, "--mask", "email"))["notes"])
    assert backup in notes
    for login in (backup, member, pg.owner):
        assert b"remit_writes" in dump(pg, login)
    assert not reads_marker(pg, desk, partial)
    assert "Rails" not in notes
    option = re.search(rf"{partial}.* (--exclude-schema=\S+)", notes)[1]
    assert dump(pg, partial, "--exclude-table=pay*", option)
    assert b"remit_" not in dump(pg, pg.owner, "--schema-only", "--no-privileges", "--no-owner", option)
    assert await doctors_warnings(desk) == {}
    pg.sql(f"REVOKE {group} FROM {member}", as_superuser=True)
    assert not reads_marker(pg, desk, member)
    await unwrap(desk, pg)
    assert traces(pg) == []


async def test_the_option_for_a_schema_file_is_printed_only_with_a_tool_that_writes_one(pg, desk):
    pg.sql(NOTES + "CREATE TABLE alembic_version (version_num text)")
    assert "--exclude-schema" not in str((await wrapped(desk, pg))["notes"])
    pg.sql("CREATE TABLE ar_internal_metadata (key text); CREATE TABLE schema_migrations (version text)")
    (note,) = (note for note in (await wrapped(desk, pg))["notes"] if "--exclude-schema" in note)
    assert "structure_dump_flags" in note


async def test_a_login_that_row_security_limits_does_not_get_the_saved_rows(pg, desk):
    pg.sql(NOTES + "ALTER TABLE note ENABLE ROW LEVEL SECURITY")
    tenant = new_login(pg, "tenant")
    backup = new_login(pg, "backup", f"BYPASSRLS IN ROLE {tenant}", reads=None)
    await wrapped(desk, pg, "--all-rows")
    assert dump(pg, backup)
    assert not reads_marker(pg, desk, tenant)


async def test_the_readers_own_group_does_not_get_the_saved_rows(pg, desk, monkeypatch):
    pg.sql(NOTES)
    group = new_login(pg, "group")
    reader, backup = (new_login(pg, name, f"IN ROLE {group}", reads=None) for name in ("r", "backup"))
    monkeypatch.setenv("PW", PASSWORD)
    await wrapped(desk, pg, "--reader", f"{reader}=PW", "--writer", f"{new_login(pg, 'w')}=PW")
    assert dump(pg, backup)
    assert not reads_marker(pg, desk, reader)
    assert (await desk.asks("wrap", "second", "--yes", "--database", target(pg))).code == 0
    assert dump(pg, backup)
    assert "backups_affected" not in await doctors_warnings(desk)


async def test_the_application_can_dump_after_an_administrator_ran_the_sql(pg, desk):
    pg.sql(NOTES)
    pg.sql(";".join((await wrapped(desk, pg, "--print-sql"))["sql"]), as_superuser=True)
    assert dump(pg, pg.owner)
    backup = new_login(pg, "backup")
    (note,) = (note for note in (await wrapped(desk, pg))["notes"] if backup in note)
    pg.sql(note.partition("run: ")[2], as_superuser=True)
    assert dump(pg, backup)


async def test_doctor_names_a_login_whose_dump_fails_or_that_sees_too_much(pg, desk):
    pg.sql(NOTES)
    await wrapped(desk, pg)
    backup = new_login(pg, "backup")
    assert dump(pg, backup) is None
    warning = (await doctors_warnings(desk))["backups_affected"]
    assert backup in warning
    pg.sql(re.search("GRANT .*;", warning)[0])
    assert dump(pg, backup)
    pg.sql("CREATE TABLE pay (id int)")
    pg.sql(re.search("REVOKE .*;", (await doctors_warnings(desk))["marker_exposed"])[0])
    assert not reads_marker(pg, desk, backup)
    pg.sql(f"GRANT SELECT ON pay TO {backup}")
    await wrapped(desk, pg)
    assert dump(pg, backup)
    assert await doctors_warnings(desk) == {}


async def test_a_dump_is_restored_on_another_server_with_the_printed_sql(pg, desk, other_server):
    pg.sql(NOTES + "ALTER TABLE note ENABLE ROW LEVEL SECURITY")
    notes = (await wrapped(desk, pg, "--all-rows", "--mask", "email"))["notes"]
    pseudonyms = await query(client_of(desk, pg), "SELECT email FROM note")
    archive = dump(pg, pg.owner, "--format=custom")
    copy = PostgresqlBed(other_server.url())
    assert "does not exist" in restore(copy.owner_url, archive, "--no-owner")
    copy.sql(re.search("CREATE ROLE .*;", "\n".join(notes))[0])
    assert restore(copy.owner_url, archive, "--no-owner") == ""
    await wrapped(desk, copy)
    assert await query(client_of(desk, copy), "SELECT email FROM note") == pseudonyms
    await change_and_undo(desk, copy)
    await copy.aclose()


async def test_setup_repairs_a_restore_without_privileges(pg, desk):
    pg.sql(NOTES)
    await wrapped(desk, pg)
    assert restore(pg.owner_url, dump(pg, pg.owner, "--format=custom"), "--clean", "--no-privileges") == ""
    assert "remit wrap" in str(await doctors_warnings(desk))
    await wrapped(desk, pg)
    assert await doctors_warnings(desk) == {}


async def test_a_subscriber_to_some_tables_needs_nothing(desk, other_server):
    primary, replica = PostgresqlBed(other_server.url()), PostgresqlBed(other_server.url())
    primary.sql(NOTES + "CREATE PUBLICATION notes FOR TABLE note")
    replica.sql(NOTES)
    primary.sql("SELECT pg_create_logical_replication_slot('copy', 'pgoutput')", as_superuser=True)
    subscription = f"CONNECTION '{primary.superuser_url}' PUBLICATION notes WITH (create_slot = off, copy_data = off)"
    replica.sql(f"CREATE SUBSCRIPTION copy {subscription}", as_superuser=True)
    await wrapped(desk, primary, "--mask", "email")
    await change_and_undo(desk, primary)
    primary.sql("INSERT INTO note VALUES (2, 'later')")
    other_server.process.wait_for(lambda: replica.sql("SELECT count(*) FROM note") == [(2,)])
    assert replica.sql("SELECT id, body FROM note ORDER BY id") == [(1, "old"), (2, "later")]


@pytest.mark.services
async def test_sqlites_dump_and_backup_hold_all_that_remit_needs(lite, desk, tmp_path):
    def shell(path, script):
        return subprocess.run(["sqlite3", "-bail", *path], input=script, capture_output=True, check=True).stdout

    lite.sql(NOTES)
    await wrapped(desk, lite, "--mask", "email")
    await change_and_undo(desk, lite)
    markers = lite.sql("SELECT * FROM remit_writes")
    source = ["-readonly", lite.path]
    shell([tmp_path / "dumped.db"], shell(source, b".dump"))
    shell(source, f".backup {tmp_path / 'copied.db'}".encode())
    for name in ("copied.db", "dumped.db"):
        shutil.move(tmp_path / name, lite.path)
        assert lite.sql("SELECT * FROM remit_writes") == markers
    await change_and_undo(desk, lite)
