"""Setup with providers' URLs, against imitations of their restrictions, and without harm to the server."""

import io
import re
from urllib.parse import quote

import pytest

from adapters.database.postgresql.setup.url import stored_url
from adapters.database.setup.plan import SetupError
from execution.intents.model import Rejected, Unavailable
from tests.adapters.database.beds import OWNER_PASSWORD, PASSWORD, PostgresqlBed, verifier
from tests.adapters.database.providers import Gateway, managed_server
from tests.adapters.database.wrapping import (
    doctors_warnings,
    parameters_of,
    section,
    target,
    traces,
    unwrap,
    wrap,
    wrapped,
)
from tests.support.database.writes import change_and_undo
from tests.testbeds.pgbouncer import pgbouncer

NOTES = "CREATE TABLE note (id integer PRIMARY KEY, body text); INSERT INTO note VALUES (1, 'old');"
ESCAPED = quote(OWNER_PASSWORD, safe="")


@pytest.fixture(scope="module")
def server(postgres):
    with managed_server() as server:
        yield server


@pytest.fixture
async def managed(server):
    bed = PostgresqlBed(server.url())
    bed.sql(NOTES)
    yield bed
    await bed.aclose()
    bed.drop()


async def set_up(desk, url, *options):
    return (await desk.asks("wrap", "shop", "--yes", "--database", url, *options)).document


async def test_supabases_pooler_gets_the_project_after_each_login(server, managed, desk, monkeypatch):
    managed.sql("ALTER TABLE note ENABLE ROW LEVEL SECURITY")
    monkeypatch.setenv("PGPASSWORD", OWNER_PASSWORD)
    with Gateway(server, suffix=".project").running() as port:
        url = f"postgresql://{managed.owner}.project:[YOUR-PASSWORD]@127.0.0.1:{port}/{managed.name}?pgbouncer=true"
        assert "error" not in await set_up(desk, url, "--all-rows")
        monkeypatch.delenv("PGPASSWORD")
        await change_and_undo(desk, managed)
        assert await doctors_warnings(desk) == {}
    await wrapped(desk, managed)
    assert "login_suffix" not in section(desk)


async def test_cleanup_names_the_owner_because_current_user_crashes_older_supabase(server, managed, desk, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(
            "adapters.database.postgresql.setup.scripts.login_statement",
            lambda login, *_, **__: f"CREATE ROLE {login}",
        )
        assert (await wrap(desk, managed)).document["error"]["code"] == "login_refused"
    await wrapped(desk, managed)
    await unwrap(desk, managed)
    assert traces(managed) == []
    log = server.process.log.read_text()
    assert log.count("DROP OWNED") >= 2
    assert not re.search(r"TO (CURRENT_USER|CURRENT_ROLE|SESSION_USER)", log, re.IGNORECASE)


async def test_neon_gets_plain_passwords_but_only_over_tls(server, managed, desk):
    server.sql(f"CREATE ROLE without_tls ROLE {managed.owner}")
    with Gateway(server, refuses_hashes=True).running() as port:
        url = f"postgresql://{managed.owner}:{ESCAPED}@127.0.0.1:{port}/{managed.name}"
        assert "sslmode=require" in (await set_up(desk, f"{url}?sslmode=disable"))["error"]["fix"]
        assert traces(managed) == []
        done = await set_up(desk, f"psql '{url}?sslmode=require&channel_binding=require&options=endpoint%3Dep-1'")
        assert (desk.home / "secrets/shop.writer_password").read_text().strip() not in str(done)
        assert "channel_binding=require" in section(desk)["url"]
        await change_and_undo(desk, managed)


async def test_the_sql_for_neons_administrator_has_no_hashes(server, managed, desk):
    server.sql("CREATE ROLE neon_superuser")
    try:
        done = await wrapped(desk, managed, "--print-sql")
    finally:
        server.sql("DROP ROLE neon_superuser")
    assert "SCRAM" not in str(done["sql"])
    assert any("contains the passwords" in note for note in done["notes"])
    managed.sql(";".join(done["sql"]))
    assert await doctors_warnings(desk) == {}


@pytest.mark.parametrize(
    "pasted",
    [
        pytest.param(
            "host=127.0.0.1 port={port} dbname={name} user={user} sslmode=verify-full sslrootcert={trusted}", id="rds"
        ),
        pytest.param("postgresql+pg8000://{user}@127.0.0.1:{port}/{name}?sslmode=require", id="cloud-sql"),
        pytest.param(
            "jdbc:postgresql://127.0.0.1:{port}/{name}?user={user}&password={{your_password}}&sslmode=require",
            id="azure",
        ),
    ],
)
async def test_an_administrator_without_superuser_rights_is_told_how_to_reach_the_tables(
    server, managed, desk, monkeypatch, pasted
):
    """On these services the administrator creates roles, and the application's own login owns the tables."""
    user = f"{managed.name}_admin"
    server.sql(f"CREATE ROLE {user} LOGIN CREATEROLE CREATEDB PASSWORD '{verifier(PASSWORD)}'")
    server.sql(f"ALTER ROLE {managed.owner} NOCREATEROLE")
    monkeypatch.setenv("PGPASSWORD", PASSWORD)
    url = pasted.format(port=server.port, name=managed.name, user=user, trusted=server.trusted)
    error = (await set_up(desk, url))["error"]
    assert error["code"] == "no_tables"
    server.sql(error["fix"].partition("run: ")[2])
    assert "error" not in await set_up(desk, url)
    monkeypatch.delenv("PGPASSWORD")
    await change_and_undo(desk, managed)


async def test_heroku_is_told_to_use_credentials_from_its_dashboard_and_which_grants_they_need(
    server, managed, desk, monkeypatch
):
    server.sql(f"ALTER ROLE {managed.owner} NOCREATEROLE")
    managed.sql("REVOKE ALL ON SCHEMA public FROM PUBLIC", as_superuser=True)
    url = f"postgres://{managed.owner}:{ESCAPED}@127.0.0.1:{server.port}/{managed.name}?sslmode=no-verify"
    fix = (await set_up(desk, url))["error"]["fix"]
    assert all(words in fix for words in ("--reader", "--writer", "Essential"))
    logins = []
    for option in ("reader", "writer"):
        server.sql(f"CREATE ROLE {managed.name}_{option} LOGIN PASSWORD '{verifier(PASSWORD)}'")
        logins += [f"--{option}", f"{managed.name}_{option}=PW"]
    monkeypatch.setenv("PW", PASSWORD)
    managed.sql((await set_up(desk, url, *logins))["error"]["fix"].partition("run: ")[2])
    assert "error" not in await set_up(desk, url, *logins)
    await change_and_undo(desk, managed)


async def test_a_pool_with_a_fixed_user_is_refused_by_setup_and_by_every_read(pg, desk):
    pg.sql(NOTES)
    with pgbouncer(pg.url) as url:
        assert (await wrap(desk, pg, url=url)).document["error"]["code"] == "login_replaced"
        assert pg.sql("SELECT nspname FROM pg_namespace WHERE nspname LIKE 'remit%'") == []
        with pytest.raises(Rejected) as caught:
            async with pg.connect(url=url).reading():
                pass
        assert caught.value.code == "login_replaced"


async def test_the_marker_table_does_not_stop_a_subscriber(server, managed, desk, monkeypatch):
    replica = PostgresqlBed(server.url())
    replica.sql(NOTES)
    managed.sql("CREATE PUBLICATION everything FOR ALL TABLES", as_superuser=True)
    managed.sql("SELECT pg_create_logical_replication_slot('copy', 'pgoutput')", as_superuser=True)
    subscription = f"CONNECTION '{managed.superuser_url}' PUBLICATION everything"
    replica.sql(f"CREATE SUBSCRIPTION copy {subscription} WITH (create_slot = off, copy_data = off)", as_superuser=True)
    try:
        monkeypatch.setattr("sys.stdin", io.StringIO("\n"))
        asked = await desk.asks("wrap", "shop", "--database", target(managed))
        assert asked.document["error"]["code"] == "marker_published"
        error = (await wrap(desk, managed)).document["error"]
        assert traces(managed) == []
        replica.sql(error["message"].partition("run: ")[2])
        await wrapped(desk, managed, *error["fix"].removesuffix(".").split()[-2:])
        await change_and_undo(desk, managed)
        managed.sql("INSERT INTO note VALUES (2, 'later')")
        server.process.wait_for(lambda: replica.read("SELECT count(*) FROM note") == [(2,)])
    finally:
        replica.sql("DROP SUBSCRIPTION copy", as_superuser=True)
        await replica.aclose()
    assert await doctors_warnings(desk) == {}
    managed.sql("CREATE PUBLICATION later FOR ALL TABLES", as_superuser=True)
    assert "CREATE TABLE" in (await doctors_warnings(desk))["marker_published"]
    monkeypatch.setattr("sys.stdin", io.StringIO("y\ny\n"))
    assert (await desk.asks("wrap", "shop", "--database", target(managed))).code == 0
    assert await doctors_warnings(desk) == {}


async def test_a_write_that_reaches_a_standby_can_be_retried(server, managed):
    settings = managed.settings()
    standby = server.standby()
    client = managed.connect(url=settings.url.replace(f"port={server.port}", f"port={standby.port}"))
    with pytest.raises(Unavailable):
        async with client.writing():
            pass
    standby.promote()
    async with client.writing() as session:
        await session.run("UPDATE note SET body = 'new'")
        await session.commit()
    assert standby.sql("SELECT body FROM note", managed.name) == [("new",)]


@pytest.mark.parametrize(
    ("pasted", "stored"),
    [
        (
            "POSTGRES_URL_NON_POOLING=postgres://o:pw@db/shop?sslmode=require&supa=base-pooler.x&workaround=vercel",
            "postgresql://db/shop?sslmode=require",
        ),
        ("postgresql://o:pw@db/shop?sslaccept=strict", "postgresql://db/shop?sslmode=verify-full"),
        (
            "jdbc:postgresql://db/shop?user=o&password=pw&channelBinding=require",
            "postgresql://db/shop?channel_binding=require",
        ),
        (
            "postgresql+pg8000://o:pw@/shop?unix_sock=/cloudsql/a:b:c/.s.PGSQL.5432",
            "postgresql:///shop?host=/cloudsql/a%3Ab%3Ac",
        ),
    ],
)
def test_other_drivers_parameters_are_translated(pasted, stored):
    assert parameters_of(pasted)["password"] == "pw"
    assert stored_url(parameters_of(pasted)) == stored


def test_a_url_for_cloud_sqls_java_connector_points_to_the_proxy():
    with pytest.raises(SetupError) as caught:
        parameters_of("jdbc:postgresql:///shop?cloudSqlInstance=a:b:c&socketFactory=com.google.Factory")
    assert "Auth Proxy" in caught.value.fix
