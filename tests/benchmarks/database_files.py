"""Compares loading 15,000 prices from a CSV file with loading 1,500, from the proposal to its result on PostgreSQL."""

import asyncio
from functools import partial

from capabilities.keys import load_operator_key
from server.app import open_installation
from server.configuration.loader import load_config
from server.operations.approvals import approvals
from tests.adapters.database.laptop import Laptop, call, reach
from tests.benchmarks.baselines import Unavailable, print_ratio
from tests.benchmarks.database import medians_ms
from tests.support.database.files import as_prices, loading, price_list
from tests.testbeds.postgres_cluster import private_postgres, program

FEW = 1_500
MANY = 15_000
ROUNDS = 3
SCHEMA = """
CREATE TABLE product (id integer PRIMARY KEY, sku text UNIQUE, price numeric(10, 2));
INSERT INTO product SELECT n, lpad(n::text, 6, '0'), 1 FROM generate_series(1, 20000) n;
ANALYZE
"""
UPDATE = "UPDATE product SET price = f.unit_price FROM f WHERE f.sku = product.sku"


def report(folder):
    if program("initdb") is None:
        raise Unavailable("PostgreSQL is not installed; run `make services`")
    print("median time from a proposal with a CSV file to its result (PostgreSQL on loopback)")
    with private_postgres() as server:
        url = server.create_database("shop")
        server.sql(SCHEMA, "shop")
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", url, "--yes")
        with laptop.up():
            asyncio.run(report_loads(laptop, folder / "prices.csv"))


async def report_loads(laptop, path):
    key = load_operator_key(laptop.operator_key)

    def given(rows, number):
        path.write_text(price_list(rows, f"{rows + number}.50"))
        return laptop.remit("give", str(path), "--operator-key", laptop.operator_key)["ref"]

    refs = {(rows, number): given(rows, number) for rows in (FEW, MANY) for number in range(ROUNDS + 1)}
    async with laptop.client() as client, open_installation(load_config(laptop.home)) as at:

        async def load(rows, number):
            arguments = loading(UPDATE, rows, as_prices(refs[rows, number]))
            status = await call(client, "propose_shop_sql", arguments=arguments, wait_seconds=20)
            status = await reach(client, status, "AWAITING_APPROVAL")
            shown = await approvals.load_pending_approval(at, status["command_id"])
            signature = approvals.sign_with_local_key(shown, key)
            await approvals.approve(at, shown, shown.approval.content_hash, key.name, signature)
            await reach(client, status, "SUCCESS")

        few, many = await medians_ms({f"load {rows:,} prices": partial(load, rows) for rows in (FEW, MANY)}, ROUNDS)
        print_ratio(f"{FEW:,} prices", many / few, at_most=15)
