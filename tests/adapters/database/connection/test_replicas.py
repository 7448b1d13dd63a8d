"""`remit wrap --read-url` and the measured lag, with real replicas."""

import asyncio
import json
import socket

import pytest
from pydantic import ValidationError

from adapters.database.connection.replica_lag import replica_lag_s
from adapters.database.settings import Settings
from adapters.database.setup import replica as replica_setup
from adapters.database.stale_reads import second_runs
from tests.adapters.database.conftest import MYSQL_PRODUCTS
from tests.adapters.database.replicas import replicated
from tests.adapters.database.wrapping import change, doctors_warnings, section, traces, wrap, wrapped
from tests.support.availability import require_service
from tests.support.connectors import connected
from tests.support.database.reads import client_of, query, refusal
from tests.testbeds import mysql_server, postgres_cluster

SHOP = """
CREATE TABLE users (id integer PRIMARY KEY, name varchar(20), email varchar(40), password_hash varchar(60));
INSERT INTO users VALUES (1, 'Ann', 'ann@example.com', 'hidden-value');
"""
RENAME = "UPDATE users SET name = 'Bea'"
NAME = "SELECT name FROM users"


@pytest.fixture(scope="module", params=[pytest.param("pg", marks=pytest.mark.services), *MYSQL_PRODUCTS])
def pair(request):
    require_service(
        request.param,
        postgres_cluster.program("initdb") if request.param == "pg" else mysql_server.program(request.param),
    )
    with replicated(request.param) as started:
        yield started


@pytest.fixture
async def bed(pair):
    bed = pair.new_bed()
    bed.sql(SHOP)
    bed.read_url = url_of(bed, pair.second.port)
    yield bed
    await bed.aclose()


@pytest.fixture
def dead_socket():
    """It refuses connections. After `listen` it accepts them, and never responds."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield bound


def url_of(bed, port):
    return f"{bed.url.partition(':')[0]}://127.0.0.1:{port}/{bed.name}"


async def wait_for_lag(client, is_expected):
    async with asyncio.timeout(60):
        while (lag_s := await replica_lag_s(client)) is None or not is_expected(lag_s):  # noqa: ASYNC110 - servers send no event
            await asyncio.sleep(0.1)


async def test_the_lag_grows_while_a_replica_is_held_back_and_is_zero_once_it_has_caught_up(pair, bed):
    client = bed.connect(read_url=bed.read_url)
    pair.catch_up()
    if bed.is_mysql:
        assert await replica_lag_s(client) is None
        pair.show_lag_to(client.settings)
    with pair.held_back():
        bed.sql(RENAME)
        await wait_for_lag(client, lambda lag_s: lag_s >= 1)
    await wait_for_lag(client, lambda lag_s: lag_s == 0)


async def test_without_a_read_url_only_postgresqls_statistics_show_the_lag(pair, bed):
    client = bed.connect()
    assert await replica_lag_s(client) is None
    pair.show_lag_to(client.settings)
    if bed.is_mysql:
        assert await replica_lag_s(client) is None
        return
    with pair.held_back():
        bed.sql(RENAME)
        await wait_for_lag(client, lambda lag_s: lag_s >= 1)
    await wait_for_lag(client, lambda lag_s: lag_s == 0)


@pytest.mark.parametrize("state", ["delayed", "disconnected"])
async def test_a_replica_that_waiting_cannot_help_does_not_count(pair, bed, state):
    client = bed.connect(read_url=bed.read_url)
    pair.show_lag_to(client.settings)
    await wait_for_lag(client, lambda lag_s: lag_s == 0)
    with getattr(pair, state)():
        bed.sql(RENAME)
        assert await replica_lag_s(client) is None


async def test_an_unreachable_replica_has_no_lag_and_a_silent_one_is_left_alone(bed, dead_socket):
    client = bed.connect(read_url=url_of(bed, dead_socket.getsockname()[1]))
    assert await replica_lag_s(client) is None
    dead_socket.listen()
    dead_socket.setblocking(False)
    assert [await replica_lag_s(client) for _ in range(3)] == [None] * 3
    dead_socket.accept()[0].close()
    with pytest.raises(BlockingIOError):
        dead_socket.accept()


async def test_queries_use_the_replica_with_its_masks_and_changes_use_the_primary(pair, bed, desk):
    pasted = bed.read_url.replace("://", "://someone:pasted-p@ssword@")
    done = await wrapped(desk, bed, "--read-url", pasted, "--mask", "email")
    assert "pasted-p" not in json.dumps(done) + desk.settings.read_text()
    if bed.is_mysql:
        bed.sql((await doctors_warnings(desk))["replica_status_hidden"].partition("run: ")[2])
    await wrapped(desk, bed)
    pair.catch_up()
    assert await doctors_warnings(desk) == {}
    with pair.disconnected():
        bed.sql(RENAME)
        async with connected(desk) as agent:
            await agent.approve(await agent.propose("shop_sql", change("UPDATE users SET id = 2 WHERE name = 'Bea'")))
            read = str(await agent.read("shop_sql", sql="SELECT name, email FROM users"))
        assert bed.sql("SELECT id FROM users") == [(2,)]
        assert ("Ann" in read, "may lag" in read, "ann@example.com" in read) == (True, True, False)
        client = client_of(desk, bed)
        assert "left out" in (await refusal(client, "SELECT password_hash FROM users")).message
        assert (await query(client, f"{NAME} WHERE password_hash IS NOT NULL"))["rows"] == [["Bea"]]
        assert (await query(client, f"EXPLAIN {RENAME}"))["rows"]
        assert set(await doctors_warnings(desk)) == {"replica_stopped"}
        assert (await desk.asks("wrap", "shop", "--no-read-url")).code == 0
        direct = await query(client_of(desk, bed), NAME)
        assert (direct["rows"], "note" in direct, "read_url" in section(desk)) == ([["Bea"]], False, False)


async def test_a_lagging_replica_does_not_confirm_a_stale_read(pair, bed, desk, monkeypatch):
    monkeypatch.setattr(second_runs, "REPLICA_WAIT_S", 0.3)
    await wrapped(desk, bed, "--read-url", bed.read_url)
    pair.catch_up()
    read = "SELECT id, upper(name) FROM users"
    write = change("UPDATE users SET name = 'Anne' WHERE id = 1")
    async with connected(desk) as agent:
        with pair.disconnected():
            bed.sql(RENAME)
            assert "ANN" in str(await agent.read("shop_sql", sql=read))
            assert (await agent.propose("shop_sql", write))["error_code"] == "changed_since_read"
        pair.catch_up()
        assert "BEA" in str(await agent.read("shop_sql", sql=read))
        assert (await agent.propose("shop_sql", write))["state"] == "AWAITING_APPROVAL"


async def test_a_replica_is_not_read_until_it_hides_a_newly_left_out_column(pair, bed, desk):
    await wrapped(desk, bed)
    pair.catch_up()
    assert (await desk.asks("wrap", "shop", "--read-url", bed.read_url)).code == 0
    with pair.disconnected():
        await wrapped(desk, bed, "--leave-out", "users.name")
        client = client_of(desk, bed)
        assert (await refusal(client, NAME)).code == "replica_unusable"
        assert "users.name" in (await doctors_warnings(desk))["replica_unusable"]
    pair.catch_up()
    assert (await refusal(client, NAME)).code == "permission_denied"
    assert (await query(client, "SELECT id FROM users"))["rows"] == [["1"]]


async def test_setup_refuses_what_is_not_a_replica_of_this_database(pair, bed, desk, dead_socket, monkeypatch):
    monkeypatch.setattr(replica_setup, "_CATCH_UP_S", 0)
    assert (await wrap(desk, bed, "--read-url", bed.url)).error == "not_a_replica"
    assert (await wrap(desk, bed, "--read-url", url_of(bed, dead_socket.getsockname()[1]))).error == "replica_unusable"
    assert (await wrap(desk, bed, "--read-url", bed.read_url, "--read-only")).error == "usage"
    assert (traces(bed), section(desk)) == ([], None)
    await wrapped(desk, bed)
    other = url_of(pair.new_bed(), pair.second.port)
    pair.catch_up()
    assert (await wrap(desk, bed, "--read-url", other, "--leave-out", "users.name")).error == "not_a_replica"
    assert (await query(client_of(desk, bed), NAME))["rows"] == [["Ann"]]
    for invalid in ("shop.db", "redis://u:pasted@127.0.0.1/0", url_of(bed, "pasted")):
        failed = await desk.asks("wrap", "shop", "--read-url", invalid)
        assert (failed.error, "pasted" in failed.stdout) == ("invalid_url", False)


async def test_an_unreachable_replica_fails_queries_but_not_changes(bed, desk, dead_socket):
    await wrapped(desk, bed, "--read-url", bed.read_url)
    gone = url_of(bed, dead_socket.getsockname()[1])
    desk.settings.write_text(desk.settings.read_text().replace(section(desk)["read_url"], gone))
    async with connected(desk) as agent:
        assert "replica_unavailable" in str(await agent.send("query_shop_sql", {"arguments": {"sql": NAME}}))
        await agent.approve(await agent.propose("shop_sql", change(RENAME)))
    assert bed.sql(NAME) == [("Bea",)]
    assert "--no-read-url" in (await doctors_warnings(desk))["replica_unusable"]


async def test_sqlite_has_no_replica(lite, desk):
    lite.sql(SHOP)
    assert (await wrap(desk, lite, "--read-url", str(lite.path))).error == "usage"
    assert traces(lite) == []
    assert await replica_lag_s(lite.connect()) is None


@pytest.mark.parametrize("url", ["postgresql://{}/shop?sslmode=verify-full", "mysql://{}/shop?ssl-mode=VERIFY_CA"])
def test_the_replicas_url_gets_the_primarys_tls_and_holds_no_password(url):
    settings = Settings(url=url.format("primary"), reader="r", writer="w")
    pasted = url.format("owner:secret@replica").partition("?")[0]
    assert replica_setup.with_replica(settings, pasted).read_url == url.format("replica")
    with pytest.raises(ValidationError, match="must not contain a password"):
        Settings(**dict(settings, read_url=pasted))
