"""Measures the database connector's setup and schema read on PostgreSQL, with 100 and with 1,000 tables.

Both run in this process, so that the start of Python does not hide their growth.
"""

import asyncio
import statistics
import time
import uuid
from collections import defaultdict
from types import SimpleNamespace

from adapters.database.connection.client import Database
from adapters.database.reads.schema import SchemaQuery, read_schema
from adapters.database.setup import preparation
from adapters.database.setup.doctor import check
from adapters.database.setup.plan import Request
from adapters.database.setup.url import parse_target
from server.machine import new_secret
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.testbeds.postgres_cluster import private_postgres, program

FEW = 100
MANY = 1000
ROUNDS = 3
SHARED = """
CREATE SCHEMA util; CREATE TYPE util.state AS ENUM ('new', 'done');
CREATE FUNCTION util.clean(text) RETURNS text LANGUAGE sql AS 'SELECT trim($1)';
CREATE FUNCTION clean() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.name := util.clean(NEW.name); RETURN NEW; END';
"""
TABLE = """
CREATE TABLE t{number} (
  id serial PRIMARY KEY, parent integer REFERENCES t{parent} ON DELETE CASCADE, name varchar(80), state util.state,
  amount integer CHECK (amount > 0), created timestamptz DEFAULT now(), due date, is_open boolean, api_key varchar(40));
CREATE TRIGGER clean BEFORE INSERT ON t{number} FOR EACH ROW EXECUTE FUNCTION clean();
ALTER TABLE t{number} ENABLE ROW LEVEL SECURITY
"""


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print("median time (each table has a secret column, a foreign key, a trigger and row security)")
    times = defaultdict(lambda: defaultdict(list))
    with private_postgres() as server:
        urls = {count: create_tables(server, count) for count in (FEW, MANY)}
        for _ in range(ROUNDS):
            for count, url in urls.items():
                for job, seconds in measure(url, count).items():
                    times[job][count].append(seconds)
    for job, by_count in times.items():
        few, many = (statistics.median(by_count[count]) * 1000 for count in (FEW, MANY))
        print(f"  {job:20}{FEW} tables {few:8.1f} ms, {MANY:,} tables {many:8.1f} ms")
        print_ratio(f"{FEW} tables", many / few, at_most=15)


def create_tables(server, count):
    name = f"shop{count}"
    url = server.create_database(name)
    server.sql(SHARED, name)
    for first in range(0, count, FEW):
        tables = (TABLE.format(number=number, parent=number // 10) for number in range(first, first + FEW))
        server.sql(";".join(tables), name)
    server.sql("ANALYZE", name)
    return url


def measure(url, count):
    """Set the database up, read from it, and remove Remit again. Return the seconds of each job."""
    schema = f"remit_{uuid.uuid4().hex[:8]}"
    request = Request(
        saved=None, marker_schema=schema, new_password=new_secret, ask_password=lambda _: None, all_rows=True
    )
    began = time.perf_counter()
    with preparation.planned(parse_target(url), request) as plan:
        plan.run()
        seconds = {"setup": time.perf_counter() - began}
        assert len(plan.settings.leave_out) == count
        seconds |= asyncio.run(measure_reads(Database(plan.settings), count))
        plan.take_back()
    return seconds


async def measure_reads(client, count):
    async def read(tables):
        return await read_schema(SimpleNamespace(client=client, args=SchemaQuery(tables=tables)))

    jobs = {
        "list all tables": lambda: read(""),
        "describe one table": lambda: read("t7"),
        "check": lambda: check(client),
    }
    seconds = {}
    results = {}
    try:
        await read("t1")  # opens the connection
        for name, job in jobs.items():
            began = time.perf_counter()
            results[name] = await job()
            seconds[name] = time.perf_counter() - began
    finally:
        await client.aclose()
    listed = results["list all tables"]
    assert len(listed.get("tables") or listed["table_names"]) == count
    assert (len(results["describe one table"]["tables"]), results["check"]) == (1, [])
    return seconds
