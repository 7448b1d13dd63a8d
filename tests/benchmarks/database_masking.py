"""Compares reads of 1,000 and of 100 rows on PostgreSQL, in which Remit looks for the values of known secrets.

Each read runs beside a table with 20 secrets. The documents do not change between the reads. After a change of a
table's first 2,000 rows, the next extraction would fetch them again.

It also reads a harmless member of documents that each have a password, and searches a large table of documents.
"""

import asyncio
from functools import partial

from tests.adapters.database.laptop import Laptop
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import READ_ROUNDS, medians_ms
from tests.testbeds.postgres_cluster import private_postgres, program

FEW = 100
MANY = 1000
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
DOCUMENTS = """
CREATE TABLE {name} (id integer PRIMARY KEY, prefs jsonb);
INSERT INTO {name} SELECT n, jsonb_build_object('theme', 'dark', 'address', n || ' High Street', 'tags', ARRAY['news'])
  || CASE n % {every} WHEN 0 THEN jsonb_build_object('password', left(md5('{name}' || n), 14)) ELSE '{{}}' END
FROM generate_series(1, {rows}) n;
ANALYZE {name}
"""
PASSWORDS = (200, 2000)
FIRST_READ_ROUNDS = 3
SEARCHED = (6000, 60_000)
SEARCH_ROUNDS = 3
SEARCHES = {"member": "lower(prefs ->> 'theme') LIKE 'da%'", "document": "prefs::text LIKE '%High%'"}
FIRST_TOKEN = "c4ca4238a0b923820dcc509a6f75849b"


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print("median wait for a read, beside a settings table with 20 secrets (PostgreSQL on loopback)")
    with private_postgres() as server:
        url = server.create_database("shop")
        server.sql(SCHEMA, "shop")
        for rows in PASSWORDS:
            for number in range(FIRST_READ_ROUNDS + 1):
                server.sql(DOCUMENTS.format(name=f"account_{rows}_{number}", rows=rows, every=1), "shop")
        for rows in SEARCHED:
            server.sql(DOCUMENTS.format(name=f"profile_{rows}", rows=rows, every=1000), "shop")
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", url, "--yes")
        with laptop.up():
            asyncio.run(report_reads(laptop))


async def report_reads(laptop):
    async with laptop.client() as client:
        assert FIRST_TOKEN not in await query(client, "SELECT md5('1')"), "a secret is not masked by its value"
        for label, items in READS.items():
            jobs = {f"{label}, {rows:,} rows": partial(read, client, items, rows) for rows in (FEW, MANY)}
            few_ms, many_ms = await medians_ms(jobs, READ_ROUNDS)
            print_ratio(f"{FEW} rows", many_ms / few_ms, at_most=12)
        for label in ("first", "second"):
            jobs = {f"{label} read, {rows:,} passwords": partial(read_member, client, rows) for rows in PASSWORDS}
            few_ms, many_ms = await medians_ms(jobs, FIRST_READ_ROUNDS)
            print_ratio(f"{PASSWORDS[0]} passwords", many_ms / few_ms, at_most=15)
        for label, condition in SEARCHES.items():
            jobs = {f"search a {label}, {rows:,} rows": partial(search, client, condition, rows) for rows in SEARCHED}
            few_ms, many_ms = await medians_ms(jobs, SEARCH_ROUNDS)
            print_ratio(f"{SEARCHED[0]:,} rows", many_ms / few_ms, at_most=15)


async def read_member(client, rows, number):
    text = await query(client, f"SELECT prefs ->> 'theme' FROM account_{rows}_{number} LIMIT 20")
    assert "dark" in text, text


async def search(client, condition, rows, _):
    text = await query(client, f"SELECT count(*) FROM profile_{rows} WHERE {condition}")
    assert f'"{rows}"' in text, text


async def read(client, items, rows, number):
    text = await query(client, f"SELECT {items} FROM customer WHERE id > {number} ORDER BY id LIMIT {rows}")
    assert f'"{number + rows}"' in text, text[-300:]


async def query(client, sql):
    result = await client.call_tool("query_shop_sql", {"arguments": {"sql": sql}})
    return result.content[0].text
