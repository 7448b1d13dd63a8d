"""A shop with a database, refunds and email. Pat only approves, and Olivia has every role."""

import contextlib
import sqlite3
from dataclasses import dataclass

import tomlkit

from server.console.app import console_app
from tests.repo.tree import ROOT
from tests.server.console.visitor import ADDRESS
from tests.server.setup.wrapping.console import Operator
from tests.support.connectors import ConnectorAgent, connector_home
from tests.support.mail_relay import running
from tests.testbeds.vendors.base import Vendor

REFUND = {"charge": "ch_1", "cents": 4900}


class Payments(Vendor):
    def respond(self, request):
        return 200, {"captured": True, "amount": 4900, "amount_refunded": 0, "currency": "eur", "customer": "cus_1"}


@dataclass
class RefundShop:
    agent: ConnectorAgent
    database: sqlite3.Connection

    def sql(self, statement):
        return self.database.execute(statement).fetchall()

    async def propose_sql(self, sql, **options):
        return await self.agent.propose(
            "shop_sql", {"statements": [{"sql": sql, "rows": 1}], "title": "Correct a customer"}, **options
        )

    async def credit(self, customer, **options):
        return await self.propose_sql(f"UPDATE customer SET credit = credit + 5 WHERE id = {customer}", **options)

    async def refund(self):
        return await self.agent.settled(await self.agent.send("propose_refund", REFUND))

    @contextlib.asynccontextmanager
    async def console(self, name):
        """It shares the worker's installation, so that a page's request for a comparison wakes that at once."""
        operator = Operator(console_app(self.agent.installation), ADDRESS)
        assert (await operator.logs_in(name)).status_code == 200
        yield operator


@contextlib.asynccontextmanager
async def refund_shop(folder):
    with (
        Payments() as payments,
        running() as relay,
        contextlib.closing(sqlite3.connect(folder / "shop.db", isolation_level=None)) as database,
    ):
        database.execute("CREATE TABLE customer (id INTEGER PRIMARY KEY, name TEXT, credit INTEGER)")
        database.executemany("INSERT INTO customer VALUES (?, 'Ann', 0)", [(number,) for number in range(1, 9)])
        desk = connector_home(folder / "home", {"stripe.key": "sk_test_5Fq0sWm2Lb2N"})
        wrapped = await desk.asks("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")
        assert wrapped.code == 0, wrapped.stdout
        (desk.home / "refund.toml").write_text((ROOT / "examples/stripe/refund.toml").read_text())
        settings = tomlkit.parse(desk.settings.read_text())
        settings["intent"]["refund"] = {"file": "refund.toml", "url": payments.url, "api_key_file": "stripe.key"}
        settings["intent"]["mail"] = {"recipients": ["@example.com"]}
        settings["mail"] = {"host": "127.0.0.1", "port": relay.port, "sender": "shop@example.net"}
        settings["operator"]["pat"] = {"key": desk.staffed("pat"), "roles": ["approve"]}
        desk.settings.write_text(tomlkit.dumps(settings))
        (desk.home / "operators/pat.pem").unlink()
        async with desk.serving("--uses", "50", "--operator", "olivia") as served:
            yield RefundShop(ConnectorAgent(desk, served.send, served.tools, served.installation), database)
