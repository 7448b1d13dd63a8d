"""Compares the setup of 1,000 filled tables on PostgreSQL with that of the last release that sampled no values."""

import json
import os
import statistics
import sys
from pathlib import Path

from tests.benchmarks.baselines import SCRIPTS, Unavailable, output_of, print_ratio
from tests.benchmarks.database_masking import BY_NAME_ONLY, compared_sources
from tests.benchmarks.database_setup import MANY, ROUNDS, create_tables
from tests.testbeds.postgres_cluster import private_postgres, program

ROWS = 200
FILL = """
INSERT INTO t{number} (name, state, amount, api_key)
SELECT 'Order ' || n || ' of shop {number}', 'new', n, md5(n || '-{number}') FROM generate_series(1, {rows}) n
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print(f"median time to set up {MANY:,} tables of {ROWS} rows, in turns on the same database")
    sources = compared_sources(folder)
    times = {name: [] for name in sources}
    with private_postgres() as server:
        url = create_tables(server, MANY)
        fills = (FILL.format(number=number, rows=ROWS) for number in range(MANY))
        server.sql(";".join(fills), f"shop{MANY}")
        server.sql("VACUUM ANALYZE", f"shop{MANY}")
        for _ in range(ROUNDS):
            for name, source in sources.items():
                times[name].append(setup_s(source, url))
    for name, taken in times.items():
        print(f"  {name:36}{statistics.median(taken):9.2f} s ({min(taken):.2f} to {max(taken):.2f})")
    released, current = map(statistics.median, times.values())
    print_ratio(BY_NAME_ONLY, current / released, at_most=2)


def setup_s(source, url):
    variables = os.environ | {"PYTHONPATH": str(source)}
    found = json.loads(output_of(sys.executable, SCRIPTS / "time_setup.py", url, env=variables))
    assert Path(found["code"]).is_relative_to(source), found
    assert found["left_out"] == MANY, found
    return found["seconds"]
