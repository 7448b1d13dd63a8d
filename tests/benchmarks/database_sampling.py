"""Compares the setup of 1,000 and of 100 filled tables on PostgreSQL, whose values Remit samples for secrets."""

import statistics

from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database_setup import FEW, MANY, ROUNDS, create_tables, measure
from tests.testbeds.postgres_cluster import private_postgres, program

ROWS = 200
FILL = """
INSERT INTO t{number} (name, state, amount, api_key)
SELECT 'Order ' || n || ' of shop {number}', 'new', n, md5(n || '-{number}') FROM generate_series(1, {rows}) n
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print(f"median time to set up tables of {ROWS} rows")
    times = {FEW: [], MANY: []}
    with private_postgres() as server:
        urls = {count: filled_tables(server, count) for count in times}
        for _ in range(ROUNDS):
            for count, url in urls.items():
                times[count].append(measure(url, count)["setup"])
    for count, taken in times.items():
        print(f"  {count:5,} tables {statistics.median(taken):9.2f} s ({min(taken):.2f} to {max(taken):.2f})")
    few_s, many_s = map(statistics.median, times.values())
    print_ratio(f"{FEW} tables", many_s / few_s, at_most=15)


def filled_tables(server, count):
    url = create_tables(server, count)
    fills = (FILL.format(number=number, rows=ROWS) for number in range(count))
    server.sql(";".join(fills), f"shop{count}")
    server.sql("VACUUM ANALYZE", f"shop{count}")
    return url
