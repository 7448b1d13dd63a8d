"""Measures what the masking of secrets adds to a read of 1,000 rows, as a stdio client waits for it on PostgreSQL."""

import asyncio

from tests.adapters.database.laptop import Laptop
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import READ_ROUNDS, medians_ms
from tests.testbeds.postgres_cluster import private_postgres, program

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
    "columns": ("id, name, email", 1.2),
    "expressions": ("id, upper(name), lower(email)", None),
    "documents": ("id, prefs", None),
    "parts of documents": ("id, prefs ->> 'theme'", None),
}


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print(f"median wait for {ROWS:,} rows, beside a settings table with 20 secrets (PostgreSQL on loopback)")
    with private_postgres() as server:
        laptop = Laptop(folder)
        for name in ("unmasked", "masked"):
            url = server.create_database(name)
            server.sql(SCHEMA, name)
            laptop.remit("wrap", name, "--database", url, "--yes")
            if name == "unmasked":
                path = laptop.home / "remit.toml"
                path.write_text(path.read_text().replace("mask_credentials = true", "mask_credentials = false"))
        with laptop.up():
            asyncio.run(report_reads(laptop))


async def report_reads(laptop):
    async with laptop.client() as client:

        def read(name, items):
            async def run(number):
                sql = f"SELECT {items} FROM customer WHERE id > {number} ORDER BY id LIMIT {ROWS}"
                result = await client.call_tool(f"query_{name}_sql", {"arguments": {"sql": sql}})
                assert f'"{number + ROWS}"' in result.content[0].text, result.content[0].text[-300:]

            return run

        for label, (items, limit) in READS.items():
            jobs = {f"{label}, {name}": read(name, items) for name in ("unmasked", "masked")}
            unmasked, masked = await medians_ms(jobs, READ_ROUNDS)
            print_ratio("unmasked", masked / unmasked, at_most=limit)
