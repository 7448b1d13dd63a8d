"""Several processes share a role with a small connection limit, as on a managed plan."""

import asyncio
import threading
from contextlib import AsyncExitStack

import psycopg
import pytest

from execution.store.access import authority
from execution.store.drivers import pool
from execution.store.errors import StoreUnavailable
from execution.store.opening import open_store
from tests.execution.store.building import NOW, WAIT_S, accept
from tests.support.services import wait_until
from tests.testbeds.postgres_cluster import private_postgres

pytestmark = pytest.mark.xdist_group("connection limits")
LIMITS = {
    "role": "ALTER ROLE small CONNECTION LIMIT {}",
    "database": "ALTER DATABASE small CONNECTION LIMIT {}",
}


@pytest.fixture(scope="module")
def server(postgres):
    with private_postgres() as running:
        yield running


@pytest.fixture
def url(server):
    server.sql("CREATE ROLE small LOGIN")
    server.sql("CREATE DATABASE small OWNER small")
    yield server.url("small").replace("remit@", "small@")
    server.sql("DROP DATABASE small WITH (FORCE)")
    server.sql("DROP ROLE small")


@pytest.fixture
async def new_store(url):
    async with AsyncExitStack() as stack:

        async def opened(**options):
            store = await asyncio.to_thread(open_store, url, **options)
            stack.push_async_callback(store.close)
            return store

        yield opened


def connections(server):
    return server.sql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'small'")[0][0]


async def burst(store, name):
    """Commit and read enough at once to use every connection that the store may open."""
    reads = [store.read(lambda conn: conn.exec_driver_sql("SELECT pg_sleep(0.05)").all()) for _ in range(8)]
    await asyncio.gather(
        *reads, *(accept(store, f"cmd_{name}_{n}") for n in range(8)), store.hot(authority.restrictions_revision)
    )


@pytest.mark.parametrize("limit", LIMITS)
async def test_busy_processes_leave_a_connection_for_the_emergency_stop(server, url, new_store, limit):
    server.sql(LIMITS[limit].format(9))
    stores = [await new_store() for _ in range(4)]
    await asyncio.gather(*(burst(store, number) for number, store in enumerate(stores)))
    assert server.sql("SELECT count(*) FROM commands WHERE parent_id IS NULL", "small") == [(32,)]
    await asyncio.to_thread(wait_until, lambda: connections(server) <= 9 - pool.SPARE, timeout_s=WAIT_S)
    operator = await new_store()
    assert await operator.transact(lambda conn: authority.restrict(conn, "freeze:all", reason="", by="o", now_ms=NOW))


async def test_a_process_that_cannot_open_another_connection_waits_for_its_own(server, new_store):
    server.sql(LIMITS["role"].format(1))
    await burst(await new_store(), "a")
    assert server.sql("SELECT count(*) FROM commands WHERE parent_id IS NULL", "small") == [(8,)]


@pytest.mark.parametrize("size", [1, 2])
async def test_pool_size_limits_the_connections(server, new_store, size):
    await burst(await new_store(pool_size=size), "a")
    assert 1 <= connections(server) <= size


async def test_idle_connections_are_closed_except_for_one(server, new_store, monkeypatch):
    monkeypatch.setattr(pool, "IDLE_MAX_S", 0.2)
    store, together = await new_store(), threading.Barrier(3)

    def meet(conn):
        together.wait(WAIT_S)
        return connections(server), together.wait(WAIT_S)

    assert {count for count, _ in await asyncio.gather(*(store.read(meet) for _ in range(3)))} == {3}
    await asyncio.to_thread(wait_until, lambda: connections(server) == 1, timeout_s=WAIT_S)
    assert await store.read(authority.restrictions_revision) == 0


async def test_the_first_connection_waits_until_the_server_has_room(server, url, new_store):
    server.sql(LIMITS["role"].format(1))
    log = server.folder / "postgres.log"
    refusals = log.read_text().count("too many connections")
    with psycopg.connect(url):
        opening = asyncio.create_task(new_store())
        await asyncio.to_thread(
            wait_until, lambda: log.read_text().count("too many connections") > refusals, timeout_s=WAIT_S
        )
    assert await (await opening).read(authority.restrictions_revision) == 0


async def test_a_server_that_stays_full_gives_an_error_that_names_the_setting(server, new_store, monkeypatch):
    monkeypatch.setattr(pool, "WAIT_MAX_S", 0.3)
    server.sql(LIMITS["role"].format(0))
    with pytest.raises(StoreUnavailable, match=r"no free connection.*pool_size"):
        await new_store()
