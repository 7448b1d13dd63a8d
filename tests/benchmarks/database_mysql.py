"""Measures the cost of a change on MySQL and MariaDB, with the method of the `database` section."""

import asyncio

from tests.adapters.database.beds import MysqlBed
from tests.adapters.database.laptop import Laptop
from tests.adapters.database.writing import numbers
from tests.benchmarks.baselines import Unavailable
from tests.benchmarks.database import EXPECTED_CREDITS, TABLES, report_changes
from tests.testbeds.mysql_server import private_server, program

DURABLE = ("--innodb-flush-log-at-trx-commit=1", "--innodb-flush-method=fsync", "--sync-binlog=1")
TABLE = """
CREATE TABLE {name} (id integer PRIMARY KEY, name text, email text, credit numeric(10, 2), joined timestamp);
INSERT INTO {name} {numbers} SELECT i, CONCAT('Customer ', i), CONCAT(i, '@example.com'), 0, now() FROM n;
ANALYZE TABLE {name}
"""


def report(product, folder):
    if program(product) is None:
        raise Unavailable(f"{product} is not installed; run `make services`")
    with private_server(product, *DURABLE) as server:
        print(f"median wait of a stdio client ({server.sql('SELECT VERSION()')[0][0]} on loopback, SQLite journal)")
        bed = MysqlBed(server)
        for name, rows in TABLES.items():
            bed.sql(TABLE.format(name=name, numbers=numbers(rows)))
        laptop = Laptop(folder)
        laptop.remit("wrap", "shop", "--database", bed.owner_url, "--yes")
        with laptop.up():
            asyncio.run(report_changes(laptop))
        assert [bed.sql(f"SELECT sum(credit) FROM {name}")[0] for name in TABLES] == EXPECTED_CREDITS
