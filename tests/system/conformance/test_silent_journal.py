"""One process's connection to a PostgreSQL journal goes silent inside a request. The others go on."""

import asyncio
import itertools
from contextlib import suppress

import psycopg

from execution.store.drivers import postgresql
from execution.store.errors import StoreUnavailable, UnknownCommit
from execution.store.opening import open_store
from execution.store.sql.statements import fetch
from tests.adapters.database.distance import relayed
from tests.support.sampling import IS_FULL
from tests.testbeds.delay_proxy import Cut

KEEPALIVE_SOURCE = "SELECT source FROM pg_settings WHERE name = 'tcp_keepalives_idle'"


def increment(conn):
    fetch(conn, "UPDATE authority SET revision = revision + 1 RETURNING revision")
    return fetch(conn, "SELECT revision FROM authority")[0][0]


async def incremented(store):
    async with asyncio.timeout(120):
        while True:
            with suppress(StoreUnavailable):
                return await store.transact(increment)


async def test_silence_in_any_request_leaves_no_lock(postgres_url, monkeypatch):
    with relayed(postgres_url) as (relay, url), psycopg.connect(postgres_url, autocommit=True) as admin:
        if not IS_FULL:
            monkeypatch.setattr(postgresql, "LOCK_TIMEOUT_MS", 2_000)
        other = await asyncio.to_thread(open_store, postgres_url)
        distant = await asyncio.to_thread(open_store, f"{url}&user={admin.info.user}")
        try:
            keepalive = await distant.hot(lambda conn: fetch(conn, KEEPALIVE_SOURCE))
            assert keepalive == [("session",)]
            for number in itertools.count():
                before = await incremented(distant)
                numbers = itertools.count(-number)
                # Only the final Sync is lost, so the statement runs and its backend stays active.
                relay.cut = Cut(lambda _, left=numbers: next(left) == 0, lambda size: size - 5, resets_client=True)
                with suppress(StoreUnavailable, UnknownCommit):
                    await distant.transact(increment)
                assert await incremented(other) - before in (1, 2)
                admin.execute("SELECT FROM authority FOR UPDATE NOWAIT")
                if not relay.cut.has_happened:
                    break
            assert number > 1
        finally:
            relay.cut = None
            await distant.close()
            await other.close()
