"""Runs five no-op steps on a peer and prints the result as JSON. Arguments: PEER DATABASE COUNT CONCURRENCY.

It runs in the peers' environment, in an empty folder. Each peer has its default settings, and one thread per caller.
"""

import json
import sqlite3
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path

STEPS = 5
WARM_UP = 20
SETTINGS = {
    "sqlite": ("PRAGMA journal_mode", "PRAGMA synchronous"),
    "postgresql": ("SHOW fsync", "SHOW synchronous_commit"),
}
POLICY = "schema: ctrlrun.policy/v2\nactions:\n  bench.noop:\n    decision: allow\n"
executed = []


def nothing(number, position):
    executed.append((number, position))
    return {"resource_id": "7", "version": "1", "reference": "https://example.invalid/7", "data": {"status": "done"}}


def durability(execute, dialect):
    return {query.split()[1]: execute(query).fetchone()[0] for query in SETTINGS[dialect]}


@contextmanager
def dbos(database):
    from dbos import DBOS, SetWorkflowID

    url = database if "://" in database else f"sqlite:///{database}"
    instance = DBOS(config={"name": "bench", "system_database_url": url, "log_level": "ERROR"})
    step = DBOS.step()(nothing)

    @DBOS.workflow()
    def workflow(number):
        for position in range(STEPS):
            step(number, position)

    def run(number):
        with SetWorkflowID(f"article-{number}"):
            workflow(number)

    DBOS.launch()
    try:
        with instance._sys_db.engine.connect() as conn:
            settings = durability(conn.exec_driver_sql, conn.dialect.name)
        yield run, settings
    finally:
        DBOS.destroy()


def dbos_wal(database):
    """DBOS keeps the file's journal mode, so this gives it the one that Remit uses."""
    with closing(sqlite3.connect(database)) as conn:
        conn.execute("PRAGMA journal_mode=WAL")
    return dbos(database)


@contextmanager
def ctrlrun(_):
    from ctrlrun import Control, context, protect

    Path("ctrlrun.yaml").write_text(POLICY)
    control = Control.from_file("ctrlrun.yaml")
    step = protect("bench.noop", effect="noop:{number}:{position}", control=control)(nothing)

    def run(number):
        with context(agent="bench"):
            for position in range(STEPS):
                step(number, position)

    yield run, durability(control.store._connection().execute, "sqlite")


def main(peer, database, count, concurrency):
    with peer(database) as (run, settings), ThreadPoolExecutor(concurrency) as callers:
        list(callers.map(run, range(WARM_UP)))
        wall_s, cpu_s = time.perf_counter(), time.process_time()
        list(callers.map(run, range(WARM_UP, WARM_UP + count)))
        wall_s, cpu_s = time.perf_counter() - wall_s, time.process_time() - cpu_s
    assert len(executed) == len(set(executed)) == (WARM_UP + count) * STEPS
    print(json.dumps({"per_second": count / wall_s, "cpu_ms": cpu_s / count * 1000, "durability": settings}))


PEERS = {"dbos": dbos, "dbos-wal": dbos_wal, "ctrlrun": ctrlrun}
main(PEERS[sys.argv[1]], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))
