"""PostgreSQL and PgBouncer on another machine, with URLs that name no mode. `test_remote.py` runs this file."""

import os
import shutil

import psycopg
import pytest

from execution.store.sql.driver_errors import from_driver_error
from tests.adapters.database.beds import PostgresqlBed
from tests.adapters.database.connection.remote_servers import (
    NOTES,
    POOLER_PORT,
    Authority,
    inbox_items,
    password_logins,
    pooler,
    read_note,
    remote_postgres,
    serve_postgres,
)
from tests.adapters.database.wrapping import doctors_warnings, section, traces, wrap, wrapped
from tests.support.database.writes import change_and_undo
from tests.testbeds.own_network import ADDRESS

ROWS = [("old",)]


@pytest.fixture(scope="module")
def server():
    with remote_postgres() as server:
        yield server


@pytest.fixture
async def shop(server):
    bed = PostgresqlBed(server.url())
    bed.sql(NOTES)
    bed.remote_url = f"postgresql://{ADDRESS}:{server.port}/{bed.name}"
    yield bed
    await bed.aclose()


async def assert_impostors_get_no_password(server, home):
    for certificate in (Authority().issue(), None):
        serve_postgres(server, certificate, "password")
        before = password_logins(server)
        assert await read_note(home) == "changed"
        assert password_logins(server) == before


async def test_a_private_certificate_is_bound_to_the_login_and_may_be_renewed(server, shop, desk):
    serve_postgres(server, Authority().issue())
    await wrapped(desk, shop, url=shop.remote_url)
    assert set(section(desk)["url"].partition("?")[2].split("&")) == {"sslmode=require", "channel_binding=require"}
    assert await doctors_warnings(desk) == {}
    serve_postgres(server, Authority().issue())
    await change_and_undo(desk, shop)
    await assert_impostors_get_no_password(server, desk.home)


async def test_a_public_certificate_is_verified(server, shop, desk, tmp_path, monkeypatch):
    authority = Authority()
    authority.make_public(tmp_path, monkeypatch)
    serve_postgres(server, authority.issue(), "password")
    await wrapped(desk, shop, url=shop.remote_url)
    assert "sslmode=verify-full" in section(desk)["url"]
    serve_postgres(server, authority.issue())
    assert await read_note(desk.home) == ROWS
    await assert_impostors_get_no_password(server, desk.home)


async def test_setup_sends_no_password_to_an_unverified_server_until_the_url_allows_it(server, shop, desk):
    for certificate, method in ((Authority().issue(), "password"), (None, "password"), (None, "scram-sha-256")):
        serve_postgres(server, certificate, method)
        before = password_logins(server)
        assert (await wrap(desk, shop, url=shop.remote_url)).error == "server_unverified"
        assert (password_logins(server), traces(shop)) == (before, [])
    url = f"{shop.remote_url}?sslmode=disable&require_auth=scram-sha-256"
    await wrapped(desk, shop, url=url)
    assert "sslmode=disable" in section(desk)["url"]
    assert (await read_note(desk.home), inbox_items(desk.home)) == (ROWS, [])


async def test_a_pooler_must_use_scram_and_a_later_setup_accepts_no_less(server, shop, desk):
    url = f"postgresql://{ADDRESS}:{POOLER_PORT}/{shop.name}"
    serve_postgres(server, None)
    with pooler(server, Authority().issue()):
        await wrapped(desk, shop, url=url)
    assert set(section(desk)["url"].partition("?")[2].split("&")) == {"sslmode=require", "require_auth=scram-sha-256"}
    with pooler(server, Authority().issue()):
        assert await read_note(desk.home) == ROWS
    with pooler(server, Authority().issue(), "plain"):
        assert await read_note(desk.home) == "changed"
        assert "scram-sha-256" in (await wrap(desk, shop, url=url)).document["error"]["message"]


async def test_a_providers_url_gains_channel_binding(server, shop, desk):
    serve_postgres(server, Authority().issue())
    await wrapped(desk, shop, url=f"{shop.remote_url}?sslmode=require")
    assert "channel_binding=require" in section(desk)["url"]
    assert await read_note(desk.home) == ROWS


async def test_a_providers_url_of_a_pooler_does_not_come_to_require_scram(server, shop, desk):
    serve_postgres(server, None)
    with pooler(server, Authority().issue()):
        await wrapped(desk, shop, url=f"postgresql://{ADDRESS}:{POOLER_PORT}/{shop.name}?sslmode=require")
    assert section(desk)["url"].endswith("?sslmode=require")


async def test_the_authority_of_another_database_is_named(server, shop, desk, tmp_path, monkeypatch):
    serve_postgres(server, Authority().issue())
    await wrapped(desk, shop, url=shop.remote_url)
    Authority().make_public(tmp_path, monkeypatch)
    other = tmp_path / ".postgresql/root.crt"
    other.parent.mkdir()
    shutil.copy(os.environ["SSL_CERT_FILE"], other)
    monkeypatch.setenv("HOME", str(tmp_path))
    await desk.asks("ls")  # creates the journal
    (problem,) = [each for each in (await desk.asks("doctor")).document["symptoms"] if each["severity"] == "problem"]
    assert "root.crt" in problem["fix"], problem["detail"]
    for query in ("", "?sslmode=require"):
        assert "root.crt" in (await wrap(desk, shop, url=shop.remote_url + query)).document["error"]["fix"]
    with pytest.raises(psycopg.Error) as refused:
        psycopg.connect(f"{shop.remote_url}?sslmode=require")
    assert "root.crt" in from_driver_error(refused.value, "the journal").fix


async def test_a_saved_url_without_a_mode_only_ever_gains_protection(server, shop, desk):
    await wrapped(desk, shop)
    desk.rewrite(section(desk)["url"], shop.remote_url)
    serve_postgres(server, None, "password")
    assert await read_note(desk.home) == ROWS
    serve_postgres(server, None)
    assert await read_note(desk.home) == ROWS
    assert "remit wrap shop --database" in inbox_items(desk.home)[0].step
    await assert_impostors_get_no_password(server, desk.home)
    serve_postgres(server, Authority().issue())
    assert (await read_note(desk.home), inbox_items(desk.home)) == (ROWS, [])
    serve_postgres(server, None)
    assert await read_note(desk.home) == "changed"


async def test_several_hosts_and_a_replica_get_inbox_items_and_no_memory(server, shop, desk):
    serve_postgres(server, Authority().issue())
    await wrapped(desk, shop)
    several = f"postgresql:///{shop.name}?host={ADDRESS},{ADDRESS}&port={server.port}"
    desk.rewrite(f'"{section(desk)["url"]}"', f'"{several}"\nread_url = "{shop.remote_url}"')
    await desk.asks("doctor")
    assert await read_note(desk.home) == ROWS
    assert ["--read-url" in item.step for item in inbox_items(desk.home)] == [False, True]
    assert list(desk.home.glob("*.tls")) == []


async def test_a_new_remote_replica_of_a_local_database_is_protected_too(server, shop, desk):
    serve_postgres(server, None)
    options = ("--read-url", shop.remote_url, "--print-sql")
    assert (await wrap(desk, shop, *options)).error == "server_unverified"
    serve_postgres(server, Authority().issue())
    await wrapped(desk, shop, *options)
    assert "channel_binding=require" in section(desk)["read_url"]
