"""On PostgreSQL every query is a round trip, so a backlog of other work must not delay a fence."""

import asyncio
import threading

import pytest

from execution.store import executors, registry
from execution.store.locking import ADMISSION
from execution.store.opening import open_store
from execution.store.statements import fetch
from tests.unit.execution.store.building import accept, fenced

WAIT_S = 120


@pytest.fixture
async def store(postgres_url):
    opened = await asyncio.to_thread(open_store, postgres_url)
    yield opened
    await opened.close()


def attempts(conn):
    return len(registry.load_saga(conn, "cmd_1").attempts)


async def test_a_blocked_hot_read_delays_neither_a_fence_nor_its_reads(store):
    saga, finish = await accept(store, "cmd_1"), threading.Event()
    blocked = store.hot(lambda conn: (attempts(conn), finish.wait()))
    try:
        async with asyncio.timeout(WAIT_S):
            await store.commit(fenced(saga))
            assert await store.read_for_fence(attempts) == 1
        later = store.hot(attempts)
    finally:
        finish.set()
    await blocked
    assert await later == 1, "a hot read must not use a snapshot from before an acknowledged commit"


async def test_a_fence_overtakes_slow_admissions_which_keep_their_order(store, monkeypatch):
    monkeypatch.setattr(executors, "ADMISSION_BATCH_S", 0.0)
    saga = await accept(store, "cmd_1")

    def admit(conn):
        ((number,),) = fetch(conn, "UPDATE authority SET revision = revision + 1 RETURNING revision")
        return number, attempts(conn)

    admissions = [store.transact(admit, locks=ADMISSION) for _ in range(7)]
    await store.commit(fenced(saga))
    assert await asyncio.gather(*admissions) == [(1, 0), (2, 0), (3, 1), (4, 1), (5, 1), (6, 1), (7, 1)]


async def test_fast_admissions_share_a_transaction(store, monkeypatch):
    monkeypatch.setattr(executors, "ADMISSION_BATCH_S", 1e6)
    admissions = [
        store.transact(lambda conn: fetch(conn, "SELECT txid_current()")[0], locks=ADMISSION) for _ in range(9)
    ]
    assert len(set(await asyncio.gather(*admissions))) == 2
