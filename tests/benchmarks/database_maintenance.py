"""Compares an index that an agent creates and undoes on PostgreSQL with the plain statements, which are concurrent too.

Remit's time runs from the proposal to the result. BENCH_SCALE=0.1 makes a quick trial.
"""

import asyncio
from functools import partial

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from tests.adapters.database.laptop import Laptop
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import SCALE, medians_ms
from tests.benchmarks.database_cleanups import run_command
from tests.testbeds.postgres_cluster import private_postgres, program

ROWS = {"few": 1_000, "many": int(1_000_000 * SCALE)}
ROUNDS = 3
TABLE = """
CREATE TABLE {table} (id integer PRIMARY KEY, email text);
INSERT INTO {table} SELECT n, md5(n::text) || '@example.com' FROM generate_series(1, {rows}) n;
ALTER TABLE {table} OWNER TO migrator;
ANALYZE
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print("median time to create and drop an index (PostgreSQL on loopback)")
    with private_postgres(fsync="on") as server:
        url = server.create_database("shop")
        sql = partial(server.sql, database="shop")
        sql("CREATE ROLE migrator LOGIN PASSWORD 'secret'; GRANT CREATE ON SCHEMA public TO migrator")
        for table, rows in ROWS.items():
            sql(TABLE.format(table=table, rows=rows))
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", url, "--maintainer", "migrator=PASSWORD", "--yes", PASSWORD="secret")
        with laptop.up():
            asyncio.run(report_indexes(laptop, sql))


async def report_indexes(laptop, sql):
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as installation:
        run = partial(run_command, client, installation, load_operator_key(laptop.operator_key))

        async def plain(table, _):
            sql(f"CREATE INDEX CONCURRENTLY plain ON {table} (email)")
            sql("DROP INDEX CONCURRENTLY plain")

        async def governed(table, _):
            arguments = {"table": table, "columns": [{"name": "email"}]}
            command_id, _ = await run("propose_shop_maintainer_create_index", arguments=arguments)
            await run("propose_undo", command_id=command_id)

        for table, rows in ROWS.items():
            jobs = {f"{rows:,} rows, plain SQL": partial(plain, table), "with Remit": partial(governed, table)}
            plain_ms, remit_ms = await medians_ms(jobs, ROUNDS)
            print_ratio("plain SQL", remit_ms / plain_ms)
