"""Measures changes in batches that have a cascade or a trigger, and their undos, against the plain statement.

Remit runs as the guide sets it up. Its time runs from the proposal to the result, and includes the preview.
Each figure is one run on newly filled tables.
BENCH_SCALE=0.1 makes a quick trial, and BENCH_DATABASES selects databases.
BENCH_SCATTERED=1 changes an irregular third of a larger table instead of adjacent rows.

The plain statement is also the baseline of the undo. A deletion stores and compares checksums, so that it can skip
edited rows and name their edited columns. Batches grow during a run, to at most 50,000 rows. On SQLite, the times
include a pause of up to 0.12 s after each batch.
"""

import asyncio
import os
import time
from contextlib import contextmanager
from functools import partial

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.adapters.database.beds import MysqlBed, SqliteBed
from tests.adapters.database.laptop import Laptop, call, reach
from tests.adapters.database.writing import numbers
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import SCALE
from tests.benchmarks.database_batches import peak_mb
from tests.benchmarks.database_mysql import DURABLE
from tests.testbeds import mysql_server, postgres_cluster

MANY = int(200_000 * SCALE)
FEW = MANY // 10
WARM_UP_ROWS = 100
TARGETS = {"postgresql": 5, "sqlite": 8, "mariadb": 8, "mysql": 8}
TABLES = """
CREATE TABLE orders (id integer PRIMARY KEY, customer integer, status varchar(20), total integer, placed date);
CREATE INDEX orders_customer ON orders (customer);
CREATE TABLE line (id integer PRIMARY KEY, order_id integer REFERENCES orders ON DELETE CASCADE, quantity integer);
CREATE INDEX line_order ON line (order_id);
CREATE TABLE audit (order_id integer, old_status varchar(20), new_status varchar(20));
"""
AUDIT = "INSERT INTO audit VALUES (NEW.id, OLD.status, NEW.status)"
TRIGGER = "CREATE TRIGGER audited AFTER UPDATE ON orders FOR EACH ROW"
FILL = """
{numbers} INSERT INTO orders SELECT i, i % 5000, 'open', i % 997, '2020-01-01' FROM n;
INSERT INTO line SELECT id, id, 1 + id % 7 FROM orders
"""
IS_SCATTERED = bool(os.environ.get("BENCH_SCATTERED"))
SPREAD = 3 if IS_SCATTERED else 1
CHOSEN = "id <= 3 * {rows} AND id % 15 IN (0, 1, 4, 9, 11)" if IS_SCATTERED else "id <= {rows}"
STATEMENTS = {
    "cascade": f"DELETE FROM orders WHERE {CHOSEN}",
    "trigger": f"UPDATE orders SET status = 'closed' WHERE {CHOSEN}",
}
OPEN_LINES = (
    "SELECT count(*), sum(total + quantity) FROM orders JOIN line ON order_id = orders.id WHERE status = 'open'"
)


class Shop:
    """The application's database. `sql` runs a script as its owner."""

    def __init__(self, product, url, sql):
        self.product = product
        self.url = url
        self.sql = sql
        trigger = f"{TRIGGER} BEGIN {AUDIT}; END"
        if product == "postgresql":
            function = f"CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN {AUDIT}; RETURN NULL; END'"
            trigger = f"{function}; {TRIGGER} EXECUTE FUNCTION audit()"
        sql(TABLES + trigger)

    def fill(self, rows):
        """Some rows follow the last one that the statements change."""
        fill = FILL.format(numbers=numbers(SPREAD * rows + rows // 10))
        if self.product == "postgresql":
            self.sql(f"TRUNCATE orders, line, audit; {fill}; ANALYZE orders, line; CHECKPOINT")
        elif self.product == "sqlite":
            self.sql(f"DELETE FROM line; DELETE FROM orders; DELETE FROM audit; {fill}; ANALYZE")
        else:
            empty = "SET foreign_key_checks = 0; TRUNCATE orders; TRUNCATE line; TRUNCATE audit"
            self.sql(f"{empty}; {fill}; ANALYZE TABLE orders, line")


@contextmanager
def open_shop(product, folder):
    if product == "sqlite":
        bed = SqliteBed(folder)
        yield Shop(product, bed.path, lambda script: bed.sql(f"PRAGMA synchronous = FULL; {script}"))
    elif product == "postgresql" and postgres_cluster.program("initdb"):
        with postgres_cluster.private_postgres(fsync="on") as server:
            yield Shop(product, server.create_database("shop"), partial(server.sql, database="shop"))
    elif product != "postgresql" and mysql_server.program(product):
        with mysql_server.private_server(product, *DURABLE) as server:
            bed = MysqlBed(server, is_portable=True)
            yield Shop(product, bed.owner_url, bed.sql)
    else:
        raise Unavailable(f"{product} is not installed; run `make services`")


def report(folder):
    for product in os.environ.get("BENCH_DATABASES", "").split() or TARGETS:
        print(f"{product} (on this machine, SQLite journal)")
        (folder / product).mkdir()
        with open_shop(product, folder / product) as shop:
            laptop = Laptop(folder / product)
            laptop.remit("wrap", "shop", "--database", shop.url, "--yes")
            with laptop.up():
                asyncio.run(measure(laptop, shop))


async def measure(laptop, shop):
    times_s = {}
    peaks_mb = {}
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as installation:
        run = partial(run_command, client, installation, load_operator_key(laptop.operator_key))
        await change_and_undo(run, shop, "cascade", WARM_UP_ROWS)
        for rows in (FEW, MANY):
            for name in STATEMENTS:
                times_s[name, rows] = await change_and_undo(run, shop, name, rows)
                steps = ", ".join(f"{step} {seconds:.2f} s" for step, seconds in times_s[name, rows].items())
                print(f"  {rows:,} rows with a {name}: {steps}")
            peaks_mb[rows] = peak_mb()
    for name in STATEMENTS:
        many = times_s[name, MANY]
        few = times_s[name, FEW]
        for step in ("change", "undo"):
            print(f"  the {step} with a {name}")
            target = None if (name, step) == ("cascade", "change") else TARGETS[shop.product]
            print_ratio("plain SQL", many[step] / many["plain"], at_most=target)
            print_ratio(f"{FEW:,} rows", many[step] / few[step], at_most=12)
    print(
        f"  peak memory of the largest process: {peaks_mb[FEW]} MB after {FEW:,} rows, {peaks_mb[MANY]} after {MANY:,}"
    )


async def change_and_undo(run, shop, name, rows):
    """Return the times in seconds. The change must have the plain statement's result, and the undo must reverse it."""
    sql = STATEMENTS[name].format(rows=rows)
    shop.fill(rows)
    original = shop.sql(OPEN_LINES)
    began_s = time.perf_counter()
    shop.sql(sql)
    plain_s = time.perf_counter() - began_s
    expected = shop.sql(OPEN_LINES)
    shop.fill(rows)
    arguments = {"title": "Clean up", "statements": [{"sql": sql, "rows": rows}], "in_batches": True}
    command_id, change_s = await run("propose_shop_sql", arguments=arguments)
    assert shop.sql(OPEN_LINES) == expected != original
    _, undo_s = await run("propose_undo", command_id=command_id)
    assert shop.sql(OPEN_LINES) == original
    return {"plain": plain_s, "change": change_s, "undo": undo_s}


async def run_command(client, installation, key, tool, **arguments):
    began_s = time.perf_counter()
    status = await reach(client, await call(client, tool, wait_seconds=20, **arguments), "AWAITING_APPROVAL")
    pending = await approvals.load_pending_approval(installation, status["command_id"])
    signature = approvals.sign_with_local_key(pending, key)
    await approvals.approve(installation, pending, pending.approval.content_hash, key.name, signature)
    await reach(client, status, "SUCCESS")
    return status["command_id"], time.perf_counter() - began_s
