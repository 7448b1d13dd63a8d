"""Runs five no-op steps on Remit and prints the result as JSON. Arguments: DATABASE COUNT CONCURRENCY."""

import asyncio
import gc
import json
import sys

import server.cli.main as cli
from tests.benchmarks import engine
from tests.benchmarks.measure import STEPS, WARM_UP_SAGAS

SETTINGS = {
    "sqlite": ("PRAGMA journal_mode", "PRAGMA synchronous"),
    "postgresql": ("SHOW fsync", "SHOW synchronous_commit"),
}
SUCCEEDED = "SELECT count(*) FROM commands WHERE state = 'SUCCESS'"


def durability(conn):
    return {query.split()[1]: conn.exec_driver_sql(query).scalar() for query in SETTINGS[conn.dialect.name]}


async def main(database, count, concurrency):
    async with engine.opened(database) as (store, catalog, ids):
        measured = await engine._run(store, catalog, ids, sagas=count, concurrency=concurrency)
        succeeded = await store.hot(lambda conn: conn.exec_driver_sql(SUCCEEDED).scalar())
        assert succeeded == (WARM_UP_SAGAS + count) * (1 + STEPS), succeeded
        settings = await store.transact(durability)
    print(json.dumps({"per_second": measured.per_second, "cpu_ms": measured.cpu_ms, "durability": settings}))


gc.set_threshold(*cli.GC_THRESHOLDS)  # as in Remit's own processes
asyncio.run(main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3])))
