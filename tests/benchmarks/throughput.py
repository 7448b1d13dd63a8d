"""Compares the throughput of five no-op steps on Remit and its peers.

Every run has a new process and a new database. The implementations take turns, and the median round is reported.

It checks that every step ran. On PostgreSQL, sagas that run at the same time share their round trips.
"""

import itertools
import json
import sys
import tempfile

from tests.benchmarks.baselines import (
    SCRIPTS,
    Unavailable,
    output_of,
    peers_python,
    print_ratio,
)
from tests.repo.tree import ROOT
from tests.system.e2e.world import environment
from tests.testbeds.postgres_cluster import private_postgres, program

CONCURRENCY = 32
ROUNDS = 3
SAGAS = 480
PEER_SAGAS = 256
PEERS = {"DBOS": "dbos", "DBOS (WAL)": "dbos-wal", "CTRLRun": "ctrlrun"}
SYNCHRONOUS = dict(enumerate(("OFF", "NORMAL", "FULL", "EXTRA")))


def on_sqlite(folder):
    print(f"five no-op steps, {CONCURRENCY} at once, SQLite")
    compare(folder, ("DBOS", "DBOS (WAL)", "CTRLRun"), lambda: "bench.db")


def on_postgresql(folder):
    print(f"five no-op steps, {CONCURRENCY} at once, PostgreSQL (the CPU time excludes the database server)")
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    numbers = itertools.count()
    with private_postgres(fsync="on") as server:
        compare(folder, ("DBOS",), lambda: server.create_database(f"bench{next(numbers)}"))


def compare(folder, baselines, new_database):
    runs = {name: [] for name in ("Remit", *baselines)}
    for _ in range(ROUNDS):
        for name in list(runs):
            try:
                runs[name].append(run_once(name, folder, new_database()))
            except Unavailable as error:
                if name == "Remit":
                    raise RuntimeError(f"Remit failed the benchmark: {error}") from None
                print(f"  {name:12}not measured: {error}")
                del runs[name]
    speeds = {name: _print_median(name, rounds) for name, rounds in runs.items()}
    for name in list(speeds)[1:]:
        print_ratio(name, speeds["Remit"] / speeds[name])


def run_once(name, folder, database):
    sagas = PEER_SAGAS if name in PEERS else SAGAS
    if name in PEERS:
        source, command = "", (peers_python(), SCRIPTS / "peer_steps.py", PEERS[name], database)
    else:
        source = ROOT
        command = (sys.executable, SCRIPTS / "remit_steps.py", database)
    with tempfile.TemporaryDirectory(dir=folder) as empty:
        output = output_of(*command, str(sagas), str(CONCURRENCY), cwd=empty, env=environment(PYTHONPATH=str(source)))
    return json.loads(output.splitlines()[-1])


def _print_median(name, rounds):
    rounds.sort(key=lambda run: run["per_second"])
    middle = rounds[len(rounds) // 2]
    spread = f"({rounds[0]['per_second']:.0f} to {rounds[-1]['per_second']:.0f})"
    durability = " ".join(f"{key}={SYNCHRONOUS.get(value, value)}" for key, value in middle["durability"].items())
    print(f"  {name:12}{middle['per_second']:6.1f}/s {spread:13} CPU {middle['cpu_ms']:5.2f} ms each  {durability}")
    return middle["per_second"]
