"""Compares a read of 1,000 rows on PostgreSQL with that of the last release that masked secrets by name only.

Both versions run at once, with default settings on equal databases. Their stdio clients take turns.
"""

import asyncio
from contextlib import AsyncExitStack, ExitStack
from functools import partial

from tests.adapters.database.laptop import Laptop
from tests.benchmarks.baselines import Unavailable, print_ratio, release_source
from tests.benchmarks.database import READ_ROUNDS, medians_ms
from tests.repo.tree import ROOT
from tests.testbeds.postgres_cluster import private_postgres, program

BY_NAME_ONLY = "3df89e54"
ROWS = 1000
SCHEMA = """
CREATE TABLE customer (id integer PRIMARY KEY, name text, email text, credit numeric(10, 2), prefs jsonb);
INSERT INTO customer SELECT n, 'Customer ' || n, n || '@example.com', 0, jsonb_build_object('theme', n)
FROM generate_series(1, 5000) n;
CREATE TABLE settings (name text PRIMARY KEY, value text);
INSERT INTO settings SELECT 'label_' || n, 'Text ' || n FROM generate_series(1, 180) n;
INSERT INTO settings SELECT 'service_' || n || '_token', md5(n::text) FROM generate_series(1, 20) n;
ANALYZE
"""
READS = {
    "columns": "id, name, email",
    "expressions": "id, upper(name), lower(email)",
    "documents": "id, prefs",
    "parts of documents": "id, prefs ->> 'theme'",
}
FIRST_TOKEN = "c4ca4238a0b923820dcc509a6f75849b"


def compared_sources(folder):
    return {"released": release_source(folder, BY_NAME_ONLY), "current": ROOT}


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print(f"median wait for {ROWS:,} rows, beside a settings table with 20 secrets (PostgreSQL on loopback)")
    with private_postgres() as server, ExitStack() as running:
        laptops = {}
        for name, source in compared_sources(folder).items():
            url = server.create_database(name)
            server.sql(SCHEMA, name)
            (folder / name).mkdir()
            laptop = laptops[name] = Laptop(folder / name, PYTHONPATH=str(source), PYTHONSAFEPATH="1")
            laptop.remit("wrap", "shop", "--database", url, "--yes")
            running.enter_context(laptop.up())
        asyncio.run(report_reads(laptops))


async def report_reads(laptops):
    async with AsyncExitStack() as stack:
        clients = {name: await stack.enter_async_context(laptop.client()) for name, laptop in laptops.items()}
        is_readable = [FIRST_TOKEN in await query(client, "SELECT md5('1')") for client in clients.values()]
        assert is_readable == [True, False], "only the current version masks a secret by its value"
        for label, items in READS.items():
            jobs = {f"{label}, {name}": partial(read, client, items) for name, client in clients.items()}
            released, current = await medians_ms(jobs, READ_ROUNDS)
            print_ratio(BY_NAME_ONLY, current / released, at_most=1.2)


async def read(client, items, number):
    text = await query(client, f"SELECT {items} FROM customer WHERE id > {number} ORDER BY id LIMIT {ROWS}")
    assert f'"{number + ROWS}"' in text, text[-300:]


async def query(client, sql):
    result = await client.call_tool("query_shop_sql", {"arguments": {"sql": sql}})
    return result.content[0].text
