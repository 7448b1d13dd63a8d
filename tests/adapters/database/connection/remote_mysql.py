"""MySQL and MariaDB on another machine, with URLs that name no mode. `test_remote.py` runs this file."""

import io
import re

import pytest

from tests.adapters.database.beds import MysqlBed
from tests.adapters.database.connection.remote_servers import (
    NOTES,
    Authority,
    inbox_items,
    mysql_logins,
    read_note,
    remote_mysql,
    serve_mysql,
)
from tests.adapters.database.wrapping import doctors_warnings, section, target, wrap, wrapped
from tests.support.database.writes import change_and_undo
from tests.testbeds.own_network import ADDRESS

ROWS = [("old",)]


@pytest.fixture(scope="module")
def server():
    with remote_mysql("mysql") as server:
        yield server


def new_shop(server):
    bed = MysqlBed(server)
    bed.sql(NOTES)
    bed.remote_url = f"mysql://{ADDRESS}:{server.port}/{bed.name}"
    return bed


@pytest.fixture
async def shop(server):
    bed = new_shop(server)
    yield bed
    await bed.aclose()


async def assert_impostors_get_no_password(server, home, *certificates):
    for certificate in certificates:
        serve_mysql(server, certificate)
        before = mysql_logins(server)
        assert await read_note(home) == "changed"
        assert mysql_logins(server) == before


async def test_the_authority_that_mysql_generates_is_pinned(server, shop, desk):
    await wrapped(desk, shop, url=shop.remote_url)
    assert re.search(r"ssl-mode=VERIFY_CA&ssl-pin=[0-9a-f]{64}", section(desk)["url"])
    assert "certificate_unchecked" not in await doctors_warnings(desk)
    await change_and_undo(desk, shop)
    copied_authority = Authority().issue(with_chain=False) + (server.folder / "data/ca.pem").read_bytes()
    await assert_impostors_get_no_password(server, desk.home, Authority().issue(), None, copied_authority)


async def test_a_renewed_certificate_works_and_another_authority_needs_its_pin(server, shop, desk):
    authority = Authority()
    serve_mysql(server, authority.issue())
    await wrapped(desk, shop, url=shop.remote_url)
    serve_mysql(server, authority.issue())
    assert await read_note(desk.home) == ROWS
    await assert_impostors_get_no_password(server, desk.home, authority.issue("192.0.2.11"))
    serve_mysql(server, Authority().issue())
    error = (await wrap(desk, shop, url=shop.remote_url)).document["error"]
    await wrapped(desk, shop, url=f"{shop.remote_url}?{re.search(r'ssl-pin=[0-9a-f]+', error['message'])[0]}")
    assert await read_note(desk.home) == ROWS


async def test_a_providers_url_gains_a_check_only_with_a_public_authority(server, shop, desk, tmp_path, monkeypatch):
    authority = Authority()
    serve_mysql(server, authority.issue())
    await wrapped(desk, shop, url=f"{shop.remote_url}?ssl-mode=REQUIRED")
    assert "ssl-mode=REQUIRED" in section(desk)["url"]
    authority.make_public(tmp_path, monkeypatch)
    await wrapped(desk, shop, url=f"{shop.remote_url}?ssl-mode=REQUIRED")
    assert "ssl-mode=VERIFY_IDENTITY" in section(desk)["url"]


async def test_a_public_authority_is_never_pinned(server, shop, desk, tmp_path, monkeypatch):
    authority = Authority()
    authority.make_public(tmp_path, monkeypatch)
    serve_mysql(server, authority.issue("192.0.2.11"))
    assert (await wrap(desk, shop, url=shop.remote_url)).error == "server_unverified"
    serve_mysql(server, authority.issue())
    await wrapped(desk, shop, url=shop.remote_url)
    assert "ssl-mode=VERIFY_IDENTITY" in section(desk)["url"]
    assert "ssl-pin" not in section(desk)["url"]


async def test_a_terminal_is_asked_before_a_password_goes_to_an_unknown_authority(server, shop, desk, monkeypatch):
    serve_mysql(server, Authority().issue())
    monkeypatch.setattr("sys.stdin", type("Terminal", (io.StringIO,), {"isatty": lambda _: True})("n\n"))
    before = mysql_logins(server)
    assert (await desk.asks("wrap", "shop", "--database", target(shop, shop.remote_url))).error == "not_confirmed"
    assert mysql_logins(server) == before


async def test_a_saved_url_without_a_mode_remembers_only_an_authority(server, shop, desk):
    await wrapped(desk, shop, url=f"{shop.remote_url}?ssl-mode=PREFERRED")
    desk.rewrite("ssl-mode=PREFERRED&", "")
    authority = Authority()
    for certificate in (None, authority.issue(with_chain=False)):
        serve_mysql(server, certificate)
        assert (await read_note(desk.home), len(inbox_items(desk.home))) == (ROWS, 1)
    for _ in range(2):
        serve_mysql(server, authority.issue())
        assert (await read_note(desk.home), inbox_items(desk.home)) == (ROWS, [])
    await assert_impostors_get_no_password(server, desk.home, Authority().issue())


async def test_mariadb_without_tls_or_a_lasting_certificate_needs_a_mode_in_the_url(desk):
    with remote_mysql("mariadb") as server:
        shop = new_shop(server)
        assert (await wrap(desk, shop, url=shop.remote_url)).error == "server_unverified"
        await wrapped(desk, shop, url=f"{shop.remote_url}?ssl-mode=PREFERRED")
        assert await read_note(desk.home) == ROWS
        serve_mysql(server, Authority().like_mariadbs_own())
        assert "at each start" in (await wrap(desk, shop, url=shop.remote_url)).document["error"]["message"]
        serve_mysql(server, Authority().issue())
        await wrapped(desk, shop, url=shop.remote_url)
        assert "ssl-pin=" in section(desk)["url"]
        assert await read_note(desk.home) == ROWS
