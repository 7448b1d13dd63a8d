"""Dumps, restores and replicas of a MySQL or MariaDB database work after setup, with the real programs."""

import re
import subprocess
from contextlib import ExitStack

import pytest

from tests.adapters.database.beds import OWNER_PASSWORD, PASSWORD, MysqlBed
from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.migrating import running
from tests.adapters.database.wrapping import doctors_warnings, section, traces, unwrap, wrap, wrapped
from tests.support.database.mysql_backups import FILTERS, MANAGED_RIGHTS, Pair, dump, load
from tests.support.database.reads import client_of, query
from tests.support.database.schemas import NOTES
from tests.support.database.writes import change_and_undo
from tests.testbeds.mysql_server import HOST, private_server


@pytest.fixture(scope="module", params=MYSQL_PRODUCTS)
def servers(request, mysql_servers):
    primary = mysql_servers(request.param)
    with ExitStack() as cleanup:
        if request.param == "mariadb":  # it writes no binary log by default
            primary = cleanup.enter_context(private_server("mariadb", "--log-bin=log"))
        yield Pair(primary, cleanup.enter_context(private_server(request.param, "--server-id=2")))


@pytest.fixture
async def bed(servers):
    """A database whose owner has the rights of a managed service's administrator, and logins that dump and restore."""
    bed = MysqlBed(servers.primary)
    bed.sql(NOTES + f"GRANT {MANAGED_RIGHTS} ON *.* TO {bed.owner} WITH GRANT OPTION")
    for login, rights in {"backup": "SELECT, SHOW VIEW, TRIGGER, LOCK TABLES", "app": "ALL"}.items():
        bed.sql(f"CREATE USER {bed.name}_{login} IDENTIFIED BY '{OWNER_PASSWORD}'")
        bed.sql(f"GRANT {rights} ON {bed.name}.* TO {bed.name}_{login}")
    yield bed
    servers.second.sql("STOP REPLICA; RESET REPLICA ALL")
    await bed.aclose()
    bed.drop()


@pytest.mark.parametrize("kind", FILTERS)
async def test_a_filtered_replica_keeps_running_and_backups_keep_working(servers, bed, desk, kind):
    servers.replicate(bed, kind)
    await wrapped(desk, bed, "--mask", "email")
    assert await doctors_warnings(desk) == {}
    for user in (f"{bed.name}_backup", f"{bed.name}_app"):
        assert b"DEFINER" not in dump(bed, user, "--routines")
    await change_and_undo(desk, bed)
    servers.catch_up()
    markers = f"SELECT * FROM {section(desk)['marker_schema']}_writes"
    assert servers.second.sql(markers, bed.name) == bed.sql(markers)
    await unwrap(desk, bed)
    servers.catch_up()
    for server in (servers.primary, servers.second):
        assert server.sql(f"SHOW DATABASES LIKE '{bed.name}%'") == [(bed.name,)]


@pytest.mark.parametrize("kind", FILTERS)
async def test_a_replica_without_remits_logins_and_database_survives_later_runs(servers, bed, desk, kind):
    await wrapped(desk, bed, "--mask", "email")
    servers.replicate(bed, kind)
    assert [sql for sql in (await wrapped(desk, bed))["sql"] if sql.startswith("GRANT")] == []
    bed.sql("CREATE TABLE later (id int PRIMARY KEY, phone text)")
    await wrapped(desk, bed, "--mask", "phone", "--leave-out", "note.body")
    await unwrap(desk, bed)
    servers.catch_up()
    assert servers.second.sql("SHOW TABLES", bed.name) == [("later",), ("note",)]


@pytest.mark.parametrize(("kind", "is_separate"), [("do_db", True), ("do_db", False), ("wild_do_table", True)])
async def test_following_a_migration_stops_no_replica_that_lacks_the_logins(servers, bed, desk, kind, is_separate):
    await wrapped(desk, bed, url=bed.url if is_separate else f"{bed.url}?remit-database={bed.name}")
    servers.replicate(bed, kind)
    bed.sql("CREATE TABLE later (id int PRIMARY KEY); ALTER TABLE note ADD api_token text")
    async with running(desk) as agent:
        assert await agent.follow() == ""
        assert await agent.rows("SELECT later.id, body FROM later, note") == []
        assert await agent.rows("SELECT api_token FROM note") == "permission_denied"
    servers.catch_up()


async def test_the_printed_fix_restarts_a_replica_that_copies_only_some_tables(servers, bed, desk):
    servers.replicate(bed, "wild_do_table", f"{bed.name}.no%")
    notes = (await wrapped(desk, bed, "--mask", "email"))["notes"]
    with pytest.raises(AssertionError, match="1049"):  # unknown database
        servers.catch_up()
    servers.second.sql(re.search("CREATE DATABASE .*;", "\n".join(notes))[0])
    await unwrap(desk, bed)
    servers.catch_up()


async def test_the_printed_sql_gives_a_filtered_replica_the_marker_table(servers, bed, desk):
    servers.replicate(bed, "do_db")
    load(bed.server, "root", (await wrap(desk, bed, "--print-sql", as_json=False)).stdout.encode())
    await change_and_undo(desk, bed)
    servers.catch_up()
    assert dump(bed, f"{bed.name}_app", "--routines")


async def test_another_login_restores_a_dump_on_an_empty_server(servers, bed, desk):
    await wrapped(desk, bed, "--mask", "email")
    pseudonyms = await query(client_of(desk, bed), "SELECT email FROM note")
    owner = f"{bed.owner} IDENTIFIED BY '{OWNER_PASSWORD}'"
    servers.second.sql(f"CREATE USER {owner}; GRANT {MANAGED_RIGHTS} ON *.* TO {bed.owner} WITH GRANT OPTION")
    servers.second.sql(
        f"CREATE USER {owner.replace('owner', 'other', 1)}; GRANT ALL ON {bed.name}.* TO {bed.name}_other"
    )
    load(servers.second, f"{bed.name}_other", dump(bed, f"{bed.name}_backup", "--routines", "--databases"))
    await wrapped(desk, bed, url=f"mysql://{HOST}:{servers.second.port}/{bed.name}")
    assert await query(client_of(desk, bed), "SELECT email FROM note") == pseudonyms
    assert await doctors_warnings(desk) == {}


async def test_the_doctors_fix_moves_the_procedure_without_stopping_a_replica(servers, bed, desk):
    servers.replicate(bed, "wild_do_table")
    bed.sql(f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {bed.owner}; GRANT CREATE USER ON *.* TO {bed.owner}")
    bed.sql(f"GRANT ALL ON {bed.name}.* TO {bed.owner} WITH GRANT OPTION")
    await wrapped(desk, bed, "--mask", "email")
    with pytest.raises(subprocess.CalledProcessError):
        dump(bed, f"{bed.name}_app", "--routines")
    warning = (await doctors_warnings(desk))["backups_affected"]
    assert bed.owner in warning
    bed.sql(re.search("GRANT ALL .*;", warning)[0])
    await wrapped(desk, bed, url=bed.url + re.search(r"\?remit-database=\S+", warning)[0])
    assert b"DEFINER" not in dump(bed, f"{bed.name}_app", "--routines")
    assert await doctors_warnings(desk) == {}
    servers.catch_up()


async def test_a_shared_hosts_account_needs_no_grant_option_if_the_logins_have_their_rights(my, desk, monkeypatch):
    reader, writer = f"{my.name}_r", f"{my.name}_w"
    my.sql(NOTES + "".join(f"CREATE USER {each} IDENTIFIED BY '{PASSWORD}';" for each in (reader, writer)))
    my.sql(f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {my.owner}; GRANT ALL ON {my.name}.* TO {my.owner}")
    my.sql(f"GRANT SELECT ON note TO {reader}; GRANT SELECT, INSERT, UPDATE, DELETE ON {my.name}.* TO {writer}")
    monkeypatch.setenv("PW", PASSWORD)
    logins = ("--reader", f"{reader}=PW", "--writer", f"{writer}=PW")
    assert f"EXECUTE on {my.name}.*" in (await wrap(desk, my, *logins)).document["error"]["message"]
    assert traces(my) == []
    my.sql(f"GRANT EXECUTE ON {my.name}.* TO {reader}, {writer}")
    await wrapped(desk, my, *logins)
    await change_and_undo(desk, my)
    await wrapped(desk, my, url=f"{my.url}?remit-database={my.name}")
    assert await doctors_warnings(desk) == {}


@pytest.mark.parametrize("my", ["mysql"], indirect=True)
@pytest.mark.services
async def test_a_server_whose_storage_is_read_only_is_refused(my, desk):
    with private_server("mysql", "--innodb-read-only", "--skip-log-bin") as server:
        done = await desk.asks("wrap", "shop", "--yes", "--database", f"mysql://root@{HOST}:{server.port}/sys")
    assert "primary" in done.document["error"]["fix"]
